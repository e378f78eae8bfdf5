package cli

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/url"
	"strconv"
	"strings"

	"github.com/hapaxkv/hapax/internal/server/health"
)

const help = `Usage: %s [FLAG...] [COMMAND [ARGUMENT...]]

Runs one command, or else each line of standard input. It has only these flags of redis-cli:

  -h HOST, -p PORT         the server (default 127.0.0.1 and 6379)
  -s SOCKET                a Unix socket instead
  -u URL                   redis://USER:PASSWORD@HOST:PORT/DATABASE, or rediss:// for TLS
  -n DATABASE              the number of the database
  -c                       follow MOVED to another node
  -2, -3                   the version of the protocol (default 2)
  --user USER              the user (default: default)
  -a, --pass PASSWORD      the password. REDISCLI_AUTH and REDISCLI_AUTH_FILE are safer
  --askpass                ask for the password
  --no-auth-warning        do not warn about a password in a flag
  --tls                    use TLS
  --cacert FILE            trust these certificate authorities
  --cacertdir DIRECTORY    trust those in this directory
  --cert FILE, --key FILE  the client's certificate
  --sni NAME               the server name to ask for
  --insecure               do not verify the server's certificate
  -x                       read the last argument from standard input
  -e                       exit with 1 if COMMAND gets an error reply
  --raw, --no-raw          print bare values, or types and quotes (default: bare without a terminal)
  -v, --version, --help
`

// options are the command line.
type options struct {
	host, socket   string
	port, database int
	tls            health.TLS
	resp3          bool
	followsMoved   bool

	user, password              string
	asksPassword, noAuthWarning bool

	raw, failsOnError, printsVersion bool

	command       []string
	lastFromInput bool
}

func parseOptions(args []string, rawByDefault bool) (options, error) {
	o := options{raw: rawByDefault}
	if len(args) == 1 && args[0] == "-h" {
		return o, flag.ErrHelp
	}
	var urlErr error // package flag would quote the URL, with its password
	flags := o.flags()
	flags.Func("u", "", func(text string) error {
		urlErr = cmp.Or(urlErr, o.useURL(text))
		return nil
	})
	err := flags.Parse(args)
	o.command = flags.Args()
	switch {
	case err != nil:
		return o, explainFlag(err)
	case o.port < 1 || o.port > 65535:
		return o, fmt.Errorf("the port must be from 1 to 65535, not %d", o.port)
	case o.lastFromInput && len(o.command) == 0:
		return o, errors.New("-x needs a command")
	}
	return o, urlErr
}

func (o *options) flags() *flag.FlagSet {
	flags := flag.NewFlagSet("", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.StringVar(&o.host, "h", "127.0.0.1", "")
	flags.IntVar(&o.port, "p", 6379, "")
	flags.IntVar(&o.database, "n", 0, "")
	for name, field := range map[string]*string{
		"s": &o.socket, "user": &o.user, "a": &o.password, "pass": &o.password, "sni": &o.tls.ServerName,
		"cacert": &o.tls.Authority, "cacertdir": &o.tls.AuthorityDir, "cert": &o.tls.Certificate, "key": &o.tls.Key,
	} {
		flags.StringVar(field, name, "", "")
	}
	for name, field := range map[string]*bool{
		"c": &o.followsMoved, "3": &o.resp3, "askpass": &o.asksPassword, "no-auth-warning": &o.noAuthWarning,
		"tls": &o.tls.On, "insecure": &o.tls.Insecure, "x": &o.lastFromInput, "e": &o.failsOnError, "raw": &o.raw,
		"v": &o.printsVersion, "version": &o.printsVersion,
	} {
		flags.BoolVar(field, name, *field, "")
	}
	for name, field := range map[string]*bool{"no-raw": &o.raw, "2": &o.resp3} {
		flags.BoolFunc(name, "", func(string) error {
			*field = false
			return nil
		})
	}
	return flags
}

// explainFlag tells a user who expects all of redis-cli why a flag is missing.
func explainFlag(err error) error {
	name, unknown := strings.CutPrefix(err.Error(), "flag provided but not defined: -")
	if !unknown {
		return err
	}
	if len(name) > 1 {
		name = "-" + name
	}
	return fmt.Errorf("this small client of Hapax has no flag -%s. The redis-cli of Redis works with Hapax too", name)
}

var errURL = errors.New("-u needs a URL such as redis://USER:PASSWORD@HOST:PORT/0. In a password, write / as %2F, ? as %3F and # as %23")

func (o *options) useURL(text string) error {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "redis" && u.Scheme != "rediss" || u.Opaque+u.RawQuery+u.Fragment != "" {
		return errURL
	}
	o.tls.On = o.tls.On || u.Scheme == "rediss"
	o.host = cmp.Or(u.Hostname(), o.host)
	password, hasColon := u.User.Password()
	if hasColon {
		o.user, o.password = u.User.Username(), password
	} else if u.User != nil {
		o.password = u.User.Username() // redis-cli takes a single word for the password
	}
	for field, digits := range map[*int]string{&o.port: u.Port(), &o.database: strings.TrimPrefix(u.Path, "/")} {
		if digits == "" {
			continue
		}
		*field, err = strconv.Atoi(digits)
		if err != nil {
			return errURL
		}
	}
	return nil
}

func (o *options) address() string {
	return cmp.Or(o.socket, net.JoinHostPort(o.host, strconv.Itoa(o.port)))
}
