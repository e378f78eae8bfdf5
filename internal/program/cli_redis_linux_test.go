//go:build integration

package program

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/hapaxkv/hapax/internal/resp"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// openTerminal returns the side of a terminal that a person has, and that of the program.
func openTerminal(t *testing.T) (person, program *os.File) {
	person, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	require.NoError(t, err)
	require.NoError(t, unix.IoctlSetPointerInt(int(person.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(int(person.Fd()), unix.TIOCGPTN)
	require.NoError(t, err)
	program, err = os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	require.NoError(t, err)
	return person, program
}

func openPipe(t *testing.T) (reader, writer *os.File) {
	reader, writer, err := os.Pipe()
	require.NoError(t, err)
	return reader, writer
}

// runRedisCLI is process.main for the real client.
func runRedisCLI(p *process) int {
	cmd := exec.Command(p.args[0], p.args[1:]...)
	cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr = p.env, p.stdin, p.stdout, p.stderr
	err := cmd.Run()
	if cmd.ProcessState == nil {
		fmt.Fprintln(p.stderr, err)
	}
	return cmd.ProcessState.ExitCode()
}

const cliScript = `IDEM order:7 BEGIN pay-5-eur attempt-1 86400000
IDEM order:7 COMPLETE pay-5-eur attempt-1 receipt-42
IDEM order:7 BEGIN pay-5-eur attempt-2 86400000

set a "x\ny\x00\xff\"é\\"
mget a missing
set 'b c' ""
get "b c"
get "open
incr a
rpush list 1 2 3 4 5 6 7 8 9 10 11
lrange missing 0 -1
hset hash a 1 b 2
hgetall hash
hgetall missing
sadd set 1 2
smembers set
smembers missing
zadd sorted 1.5 a
zrange sorted 0 -1 withscores
xadd stream 1-1 a b
xrange stream - +
xread streams stream 0
command docs get
acl getuser shop
eval "redis.setresp(3); return {true, false, {}}" 0
multi
lrange list 0 -1
incr a
get missing
exec
select 2
get a
quit
ping`

func TestCLIPrintsAsRedisCLI(t *testing.T) {
	t.Parallel()
	dir, tlsPort := t.TempDir(), testserver.FreePort(t)
	issue(t, dir, "server", "client")
	server := serve(t, nil, "--idem-protect", "no", "--requirepass", "secret", "--user", "shop on >a/b +@all ~*", "--unixsocket", filepath.Join(dir, "s"),
		"--tls-port", tlsPort, "--tls-cert-file", dir+"/server.crt", "--tls-key-file", dir+"/server.key", "--tls-ca-cert-file", dir+"/ca.crt")
	admin := server.dial()
	admin.do("AUTH", "secret")
	certificate := fmt.Sprintf(" --cert %[1]s/client.crt --key %[1]s/client.key ", dir)
	for _, c := range []struct{ args, input string }{
		{"", cliScript}, {"-3", cliScript}, {"--raw", cliScript}, {"--no-raw", cliScript}, {"-e", cliScript}, {"", "ping\r\necho a"},
		{"ping", ""}, {"nothing", ""}, {"-e nothing", ""}, {"-e get a", ""}, {"echo -n", ""}, {"-x echo", "a\nb\n"}, {"quit", ""},
		{"info cluster", ""}, {"-3 info cluster", ""}, {"info nothing", ""}, {"unsubscribe", ""}, {"-c get a", ""},
		{"-n 3", "set a 1\nmove a 3"}, {"-a secret ping", ""}, {"--user shop --pass a/b --no-auth-warning acl whoami", ""},
		{"-u redis://shop:a%2Fb@" + server.addr + "/2", "acl whoami\nset a 1\nmove a 2"}, {"-u redis://secret@" + server.addr + " ping", ""},
		{"-s " + dir + "/s ping", ""}, {"-s " + dir + "/none ping", ""}, {"-p " + testserver.FreePort(t) + " ping", ""},
		{"--tls -p " + tlsPort + certificate + "--cacert " + dir + "/ca.crt --sni hapax ping", ""},
		{"-u rediss://127.0.0.1:" + tlsPort + certificate + "--insecure --no-auth-warning ping", ""},
	} {
		args, _ := resp.Words("redis-cli -p " + server.port() + " " + c.args)
		for to, open := range map[string]func(*testing.T) (*os.File, *os.File){"a terminal": openTerminal, "a pipe": openPipe} {
			observe := func(client func(*process) int) string {
				require.Equal(t, "+OK", admin.do("FLUSHALL"))
				reader, writer := open(t)
				defer reader.Close()
				stderr, code := newOutput(), make(chan int, 1)
				go func() {
					defer writer.Close()
					code <- client(&process{args: args, env: []string{"REDISCLI_AUTH=secret"}, stdin: strings.NewReader(c.input), stdout: writer, stderr: stderr})
				}()
				stdout, _ := io.ReadAll(reader) // a terminal ends with EIO
				return fmt.Sprintf("exit code %d\nstdout: %s\nstderr: %s", <-code, stdout, stderr)
			}
			assert.Equal(t, observe(runRedisCLI), observe((*process).main), "%s, to %s", c.args, to)
		}
	}
}

func TestCLIAtAKeyboard(t *testing.T) {
	t.Parallel()
	server := serve(t, nil, "--requirepass", "secret")
	keyboard, tty := openTerminal(t)
	defer keyboard.Close()
	defer tty.Close()
	_, err := keyboard.WriteString("secret\nselect 1\nmulti\ndiscard\nexit\n")
	require.NoError(t, err)
	out := newOutput()
	require.Zero(t, (&process{args: []string{"cli", "-p", server.port(), "--askpass"}, stdin: tty, stdout: out, stderr: out}).main())
	require.Equal(t, strings.ReplaceAll("Please input password: \n@> OK\n@[1]> OK\n@[1](TX)> OK\n@[1]> ", "@", server.addr), out.String())
}
