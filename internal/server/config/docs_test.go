package config

import (
	"flag"
	"fmt"
	"os"
	"slices"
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

// The page says that every directive without a row has no effect, except those that it names as errors.
func TestPageNamesTheRefusedDirectives(t *testing.T) {
	_, errorsText, _ := strings.Cut(docsHead, "**Errors**")
	errorsText, _, _ = strings.Cut(errorsText, "\n- ")
	for _, d := range directives {
		if d.refuse != "" {
			require.Contains(t, errorsText, "~"+d.name+"~")
		}
	}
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
connect from other machines, also set ~bind~ and ~requirepass~. Settings come from three sources, and a later one overrides an earlier one:

1. a file in the syntax of ~redis.conf~, as the first argument: ~hapax server /etc/hapax.conf~. ~-~ reads standard input
2. environment variables: ~HAPAX_MAXMEMORY_POLICY~ sets ~maxmemory-policy~. An empty variable counts as not set, so write ~save ""~ as ~HAPAX_SAVE='""'~.
   Secrets can also come [from files](operating/deploy.md#secrets-in-files)
3. flags: ~--maxmemory 64mb~, ~--maxmemory=64mb~, ~--save 60 1 --save ""~

**Check your configuration before you start the server**: add ~--check-config~ to the same arguments. It prints what is wrong, and exits with 0 (good) or 1.
~CONFIG SET~ changes the directives that are marked ✓ below. ~CONFIG REWRITE~ writes the current values to the file, and keeps its comments.

- If a directive is repeated, the last line counts. But the lines of ~save~ add up, and each line of ~client-output-buffer-limit~ sets only its classes.
- ~include~, ~rename-command~ and [~user~](commands/acl.md) work as in Redis, and also as variables and flags. The path of ~include~ is relative
  to its file, or else to the working directory. It can be a pattern, such as ~conf.d/*.conf~.

## Files of Redis and Valkey

Hapax reads the stock files of Redis 6.2 to 8 and of Valkey. **They turn the log off**, so set ~appendonly yes~.

- **Errors** are an unknown name, and a line that would be dangerous to ignore: ~replicaof~ with an address, ~preload-file~, and ~loadmodule~.
  A module that comes with Redis 8 only gets a warning. For replicas, see [High availability](operating/replication.md).
- **All other directives of Redis and Valkey that are not on this page have no effect**, such as ~io-threads~, ~masterauth~ and ~maxmemory-clients~.
  ~CONFIG GET~ shows them. The server warns of each one that is not at its default.
`

func docsText() string {
	var b strings.Builder
	b.WriteString(strings.ReplaceAll(docsHead, "~", "`"))
	for _, s := range Describe() {
		if !s.Idle {
			writeSection(&b, s)
		}
	}
	return b.String()
}

// obviousValues are left off the page, because the default and the meaning already show them.
var obviousValues = []string{"text", "words", "yes, no", "from 0", "from 0 bytes"}

func writeSection(b *strings.Builder, s Section) {
	fmt.Fprintf(b, "\n## %s\n\n", s.Title)
	if s.Intro != "" {
		fmt.Fprintf(b, "%s\n\n", s.Intro)
	}
	b.WriteString("| directive | default | values | `CONFIG SET` | meaning |\n|---|---|---|---|---|\n")
	for _, r := range s.Rows {
		runtime, values := "", r.Values
		if r.Runtime {
			runtime = "✓"
		}
		if slices.Contains(obviousValues, values) {
			values = ""
		}
		fmt.Fprintf(b, "| `%s` | `%s` | %s | %s | %s |\n", r.Name, r.Default, values, runtime, r.Doc)
	}
}
