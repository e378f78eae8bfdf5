package config

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "write docs/configuration.md anew")

const docsPage = "../../../docs/configuration.md"

// The documentation page is generated from the table of directives, so it describes what
// the code does.
func TestDocumentationIsTheTable(t *testing.T) {
	want := docsText()
	if *update {
		require.NoError(t, os.WriteFile(docsPage, []byte(want), 0o644))
	}
	got, err := os.ReadFile(docsPage)
	require.NoError(t, err)
	gotLines, wantLines := strings.Split(string(got), "\n"), strings.Split(want, "\n")
	for i := range min(len(gotLines), len(wantLines)) {
		require.Equal(t, wantLines[i], gotLines[i], "line %d; run: go test ./internal/server/config -run Documentation -update", i+1)
	}
	require.Len(t, gotLines, len(wantLines))
}

func TestEveryLiveDirectiveIsExplained(t *testing.T) {
	for _, d := range directives {
		require.Equal(t, d.doc == "", d.group.idle, "%s: live directives have a text, idle groups none", d.name)
	}
}

// docsHead is the part of the page that is not in the table. ~ stands for a backquote.
const docsHead = `# Configuration

<!-- Made from the table in internal/server/config: go test ./internal/server/config -run Documentation -update -->

Hapax uses the names of Redis's directives. To begin, set ~dir~ and ~maxmemory~. If clients
connect from other machines, also set ~bind~ and ~requirepass~.

You can set a directive in four places. A later place wins over an earlier one:

1. the defaults in the tables below
2. a configuration file, as the first argument: ~hapax-server /etc/hapax.conf~. ~-~ reads
   standard input
3. environment variables: ~HAPAX_MAXMEMORY_POLICY~ sets ~maxmemory-policy~
4. flags: ~--maxmemory 64mb~, ~--maxmemory=64mb~, ~--save 60 1 --save ""~

**Check your configuration before you start the server**: add ~--check-config~ to the same
arguments. It prints what is wrong and ends with exit code 0 (good) or 1.

While the server runs, ~CONFIG SET~ changes the directives that have *yes* in the column
~CONFIG SET~ below. It changes several at once, all or none. ~CONFIG GET~ shows every directive.
~CONFIG REWRITE~ writes the current values to the file and keeps its comments.

## The file

The syntax is that of ~redis.conf~: one directive on each line, with the same quotes, escapes and units, and ~rename-command~.

- The file is UTF-8 or UTF-16, with any line ends. ~CONFIG REWRITE~ writes UTF-8. A no-break space or a curly quote
  counts as a part of its word, with a warning. If you mean it, write it with ~\xHH~.
- If a directive is repeated, the last line counts. There are two exceptions. The lines of
  ~save~ add up, and ~save ""~ removes the lines before it. ~client-output-buffer-limit~ changes
  only the classes that the line names.
- ~include path~ reads another file. The path is relative to the file with the ~include~, or
  else to the working directory. It can be a pattern (~conf.d/*.conf~), which may match no file.
  Files can include each other up to 16 levels deep.

## Files of Redis and Valkey

Hapax reads the stock files of Redis 6.2 to 8 and of Valkey. **They turn the log off**, so set ~appendonly yes~.

- **Warning**: a directive that has no effect in Hapax and is not at its default, a renamed
  command or a bundled module that Hapax does not have.
- **Error**: an unknown name. The error suggests the name that you probably meant.
- **Error**: a directive that is dangerous to ignore, which is ~replicaof~ or ~loadmodule~.
- ~user~ lines and ~aclfile~ work as in Redis, see [Users and permissions](commands/acl.md).

## Environment variables

- An empty variable counts as not set. To set an empty value, use ~'""'~: ~HAPAX_SAVE='""'~
  means ~save ""~.
- Variables that begin with ~HAPAX_~ but name no directive are ignored. If the name looks like a
  typing mistake, there is a warning.
- ~HAPAX_PORT=tcp://…~ is ignored, with a warning. Kubernetes sets it if a service is named
  hapax.
- ~include~, ~rename-command~ and ~user~ also work as variables and flags:
  ~HAPAX_RENAME_COMMAND='CONFIG "" KEYS ""'~, ~--rename-command CONFIG ""~.
`

func docsText() string {
	var b strings.Builder
	b.WriteString(strings.ReplaceAll(docsHead, "~", "`"))
	for _, s := range Describe() {
		if !s.Idle {
			writeSection(&b, s)
		}
	}
	b.WriteString("\n## Accepted without effect\n\nThese directives of Redis and Valkey have no effect. Their values are checked, and `CONFIG GET` shows them.\n")
	for _, s := range Describe() {
		if s.Idle {
			fmt.Fprintf(&b, "\n%s: %s.\n", s.Title, idleNames(s.Rows))
		}
	}
	return b.String()
}

func writeSection(b *strings.Builder, s Section) {
	fmt.Fprintf(b, "\n## %s\n\n", s.Title)
	if s.Intro != "" {
		fmt.Fprintf(b, "%s\n\n", s.Intro)
	}
	b.WriteString("| directive | default | values | `CONFIG SET` | meaning |\n|---|---|---|---|---|\n")
	for _, r := range s.Rows {
		runtime := "no"
		if r.Runtime {
			runtime = "yes"
		}
		fmt.Fprintf(b, "| `%s` | `%s` | %s | %s | %s |\n", r.Name, r.Default, r.Values, runtime, r.Doc)
	}
}

func idleNames(rows []Row) string {
	var out []string
	for _, r := range rows {
		name := "`" + r.Name + "`"
		if r.Alias != "" {
			name += " (`" + r.Alias + "`)"
		}
		out = append(out, name)
	}
	return strings.Join(out, ", ")
}
