package deploy

import (
	"io"
	"net/http"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// startStreamingUnder starts a gateway with an embedded store. The words of limited come before its command.
func startStreamingUnder(t *testing.T, limited ...string) (*harness.Model, *harness.WebProgram) {
	m, port := harness.StartModel(t, nil), testserver.FreePort(t)
	return m, harness.StartWebProgram(t, t.TempDir(), port, append(limited, harness.HapaxProgram(t), "gateway", "--listen", "127.0.0.1:"+port,
		"--upstream", m.URL, "--scope", "shared", "--stream", "--stream-format", "http", "--max-operations", "2000", "--max-wait", "1h")...)
}

// openStreams opens streams whose keys are their numbers, and reads their padding.
func openStreams(t *testing.T, g *harness.WebProgram, count, paddingBytes int) (open []harness.Stream) {
	client := &http.Client{Transport: harness.WebClient.Transport} // without a timeout, as the first stream waits for all others
	for i := range count {
		s := harness.OpenStream(t, client, g.URL()+"?padding="+strconv.Itoa(paddingBytes), strconv.Itoa(i))
		harness.WantEqual(t, http.StatusOK, s.StatusCode)
		_, err := io.CopyN(io.Discard, s.Body, int64(paddingBytes))
		harness.WantEqual(t, nil, err)
		open = append(open, s)
	}
	return open
}

func endTogether(m *harness.Model, open []harness.Stream) {
	for i := range open {
		m.Finish(strconv.Itoa(i))
	}
	for _, s := range open {
		s.WantEnd()
	}
}

func TestStreamsLeaveDescriptorsForTheStore(t *testing.T) {
	t.Parallel()
	m, g := startStreamingUnder(t, "sh", "-c", `ulimit -n 1024 && exec "$@"`, "sh")
	open := openStreams(t, g, 85, 0)
	for range 1024 { // none of these clients closes its connection
		if s := harness.OpenStream(t, harness.WebClient, g.URL(), "more"); s.StatusCode != http.StatusServiceUnavailable || !s.Close {
			t.Fatalf("got %s, and the connection closes: %v", s.Status, s.Close)
		}
	}
	g.AwaitLog("Raise ulimit -n")
	endTogether(m, open)
	m.Finish("more")
	harness.WantPost(t, g.URL(), "more", http.StatusOK)
	harness.WantEqual(t, 1, m.Runs("more"))
}

func TestStreamsWorkOnADiskThatReportsNoBlocks(t *testing.T) {
	t.Parallel()
	testserver.NeedRoot(t)
	for kind, options := range map[string]string{"ramfs": "defaults", "tmpfs": "size=0"} {
		dir := t.TempDir()
		harness.WantEqual(t, nil, harness.RunSystem("mount", "-t", kind, "-o", options, kind, dir))
		t.Cleanup(func() { harness.WantEqual(t, nil, harness.RunSystem("umount", dir)) })
		m, g := startStreamingUnder(t, "env", "TMPDIR="+dir)
		endTogether(m, openStreams(t, g, 1, 0))
	}
}

func TestStreamsAreRefusedWhileTheirDiskIsNearlyFull(t *testing.T) {
	t.Parallel()
	dir, enlarge := harness.SmallDisk(t)
	m, g := startStreamingUnder(t, "env", "TMPDIR="+dir)
	harness.Write(t, filepath.Join(dir, "other"), make([]byte, 22<<20))
	m.Finish("k")
	harness.WantPost(t, g.URL(), "k", http.StatusServiceUnavailable)
	g.AwaitLog("Set TMPDIR")
	enlarge()
	harness.WantPost(t, g.URL(), "k", http.StatusOK)
}
