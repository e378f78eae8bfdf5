//go:build rust

package rust

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/pace"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

const (
	// The hash tags of a key in the first and in the second half of the slots.
	inFirstGroup, inSecondGroup = "b", "a"

	patientSeconds, impatientSeconds = 120, 1
)

// caller is a running testdata/calls.rs.
type caller struct {
	t      *testing.T
	input  io.Writer
	output *harness.LogBuffer
	pid    int
	keys   int
}

func startCaller(t *testing.T, program string, args ...string) *caller {
	t.Helper()
	c := &caller{t: t, output: &harness.LogBuffer{}}
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Stdout, cmd.Stderr = c.output, os.Stderr
	input, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Wait() })
	c.input, c.pid = input, cmd.Process.Pid
	return c
}

// begin starts an operation with a new key. The function that it returns waits for the ending, which must have a text.
func (c *caller) begin(tag string, timeoutSeconds int) (want func(text string)) {
	c.keys++
	key := fmt.Sprintf("hapax:{%s}:%d:%d", tag, c.pid, c.keys)
	fmt.Fprintln(c.input, key, timeoutSeconds)
	line := regexp.MustCompile(regexp.QuoteMeta(key) + " .*\n")
	return func(text string) {
		c.t.Helper()
		harness.WaitFor(c.t, func() bool { return line.MatchString(c.output.String()) }, key+" does not end")
		if ending := line.FindString(c.output.String()); !strings.Contains(ending, text) {
			c.t.Fatalf("got %q, want %q", ending, text)
		}
	}
}

func (c *caller) succeedsIn(tags ...string) {
	c.t.Helper()
	for _, tag := range tags {
		c.begin(tag, patientSeconds)(" done")
	}
}

// startGroups starts a group of one node and a group of three. Each node has the user app, and a TLS port that needs
// a client certificate. It returns the TLS port of the first group.
func startGroups(t *testing.T, certs *harness.TLSServer) (g *harness.Groups, tlsPort string) {
	g = &harness.Groups{T: t, Clock: pace.New(t), Args: []string{"--user", "app", "on", ">secret", "~*", "+@all"}}
	for _, size := range []int{1, 3} {
		group := g.Place(size)
		for _, n := range group.Nodes {
			certs.TlsPort = testserver.FreePort(t)
			n.Args, tlsPort = certs.Flags(), cmp.Or(tlsPort, certs.TlsPort)
		}
		g.All = append(g.All, group)
	}
	return g.Launch().Spread(), tlsPort
}

// runOnGroups gives each client only the address of the group that fails.
func runOnGroups(t *testing.T, program string) {
	certs := harness.NewCertificates(t)
	g, tlsPort := startGroups(t, certs)
	seed, healthy := g.All[0].Nodes[0], g.All[1]

	for _, constructor := range []string{"open", "cluster", "cluster_with"} {
		startCaller(t, program, constructor, "redis://app:wrong@"+seed.String()).begin(inFirstGroup, 3600)("WRONGPASS")
	}
	overTLS := "rediss://app:secret@127.0.0.1:" + tlsPort
	startCaller(t, program, "open", overTLS, certs.Certs).succeedsIn(inFirstGroup)
	untrusting := startCaller(t, program, "cluster", overTLS)
	harness.WaitFor(t, func() bool {
		untrusting.begin(inFirstGroup, impatientSeconds)("changed nothing")
		return strings.Contains(untrusting.output.String(), "certificate verify failed")
	}, "no error names the certificate")

	routed := startCaller(t, program, "cluster", overTLS, certs.Certs)
	built := startCaller(t, program, "cluster_with", "redis://app:secret@"+seed.String())
	// outlive makes calls for both groups while the first one is down. The clients in followers also meet a hand-over.
	outlive := func(fail, repair func(), followers ...*caller) {
		var waiting []func(string)
		routed.succeedsIn(inFirstGroup, inSecondGroup)
		built.succeedsIn(inFirstGroup, inSecondGroup)
		fail()
		for _, c := range []*caller{routed, built} {
			waiting = append(waiting, c.begin(inFirstGroup, patientSeconds))
			c.begin(inFirstGroup, impatientSeconds)("hapax: the call")
			c.succeedsIn(inSecondGroup)
		}
		healthy.Leader().Next().Lead()
		for _, c := range followers {
			c.succeedsIn(inSecondGroup)
		}
		repair()
		for _, want := range waiting {
			want(" done")
		}
	}
	outlive(seed.Kill, seed.Launch, routed, built)
	outlive(func() { seed.Signal(syscall.SIGSTOP) }, func() { seed.Signal(syscall.SIGCONT) }, routed)

	g.AwaitAll()
	g.Move(0, harness.SlotOf(inFirstGroup), healthy)
	routed.succeedsIn(inFirstGroup)
	built.succeedsIn(inFirstGroup)
}
