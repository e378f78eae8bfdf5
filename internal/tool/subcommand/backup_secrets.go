package subcommand

import (
	"io"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// A remote of rclone can carry its credentials, as in :s3,secret_access_key=…:bucket. Our messages name the remote, and
// those of rclone quote it. So they are hidden where the text leaves the process, and not in each message.

const hidden = "***"

var (
	remoteOption = regexp.MustCompile(`,([\w-]+)=((?:'[^']*')+|(?:"[^"]*")+|[^,:]*)`)
	// publicOption names the options that help to recognize a remote. Any other one may be a secret of some backend.
	publicOption   = regexp.MustCompile(`^(type|provider|vendor|region|endpoint|url|host|port|user|env_auth|remote)$`)
	secretVariable = regexp.MustCompile(`^(RCLONE|AWS|AZURE)_(\w+_)?(SECRET|PASS|PASSWORD2?|KEY|TOKEN|CREDENTIALS|PEM|SAS_URL)$`)
	urlLogin       = regexp.MustCompile(`(\w://?)[^\s'"]+@`)
	urlQuery       = regexp.MustCompile(`(https?://?[^\s'"?]*\?)[^\s'"]+`)
)

// secretFilter needs each message in one Write.
type secretFilter struct {
	to      io.Writer
	secrets *strings.Replacer
}

// withoutSecrets returns a writer that hides the credentials of the remotes in these arguments and variables.
func withoutSecrets(w io.Writer, args, env []string) io.Writer {
	// A shorter value is hidden only after its name, because it would also match parts of ordinary words.
	const minAloneBytes = 8
	var pairs [][2]string
	hide := func(prefix, value string) {
		if prefix == "" && len(value) < minAloneBytes {
			return
		}
		quoted := strconv.Quote(value)
		for _, form := range []string{value, quoted[1 : len(quoted)-1], path.Clean(value)} {
			pairs = append(pairs, [2]string{prefix + form, prefix + hidden})
		}
	}
	texts := slices.Clone(args)
	for _, variable := range env {
		name, value, _ := strings.Cut(variable, "=")
		if secretVariable.MatchString(name) {
			hide("", value)
		} else if strings.HasPrefix(name, "RCLONE_") {
			texts = append(texts, value)
		}
	}
	for i := 0; i < len(texts); i++ {
		for _, option := range remoteOption.FindAllStringSubmatch(texts[i], -1) {
			name, value := option[1], option[2]
			if publicOption.MatchString(name) && !strings.Contains(value, ",") {
				continue
			}
			hide(name+"=", value)
			hide("", unquoteOption(value))
			texts = append(texts, unquoteOption(value)) // a remote can wrap another one
		}
	}
	slices.SortFunc(pairs, func(a, b [2]string) int { return len(b[0]) - len(a[0]) }) // one secret may begin with another
	var flat []string
	for _, pair := range pairs {
		flat = append(flat, pair[:]...)
	}
	return secretFilter{w, strings.NewReplacer(flat...)}
}

// unquoteOption removes the quotes of a value. Inside them, rclone takes a doubled quote for one.
func unquoteOption(value string) string {
	if len(value) < 2 || value[0] != '\'' && value[0] != '"' {
		return value
	}
	quote := value[:1]
	return strings.ReplaceAll(strings.TrimSuffix(value[1:], quote), quote+quote, quote)
}

func (f secretFilter) Write(b []byte) (int, error) {
	text := f.secrets.Replace(string(b))
	text = urlLogin.ReplaceAllString(text, "${1}"+hidden+"@")
	text = urlQuery.ReplaceAllString(text, "${1}"+hidden)
	if _, err := io.WriteString(f.to, text); err != nil {
		return 0, err
	}
	return len(b), nil
}
