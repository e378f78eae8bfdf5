package clients

import (
	"os/exec"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// withAPayment starts a server with the default settings and a record in database 0, which must outlast the test.
func withAPayment(t *testing.T) (s *harness.Server, url string) {
	s = harness.Start(t, t.TempDir())
	c := harness.Dial(t, s)
	c.Want(`["acquired"]`, "IDEM payment BEGIN digest first 3600000")
	t.Cleanup(func() { c.Want(`["pending"]`, "IDEM payment BEGIN digest retry 3600000") })
	return s, "redis://" + s.Addr
}

func TestDjangoClearsOnlyItsCache(t *testing.T) {
	t.Parallel()
	python := harness.VenvPython(t)
	_, url := withAPayment(t)
	clearCache := func(url string) string { return harness.OutputOf(t, nil, python, "-B", "python/django_cache.py", url) }
	harness.WantText(t, "in the payment's database", clearCache(url), "Give the cache its own database")
	harness.WantText(t, "in its own database", clearCache(url+"/1"), "page: gone")
}

func TestRailsClearsOnlyItsCache(t *testing.T) {
	t.Parallel()
	ruby := testserver.Need(t, "ruby")
	if exec.Command(ruby, "-e", `require "active_support"; require "redis"`).Run() != nil {
		testserver.Missing(t, "the gems activesupport and redis")
	}
	s, url := withAPayment(t)
	clearCache := func(args ...string) string {
		return harness.OutputOf(t, nil, append([]string{ruby, "ruby/rails_cache.rb"}, args...)...)
	}
	harness.WantText(t, "in the payment's database", clearCache(url), "page: old") // Rails swallows the error
	s.AwaitLog("Give the cache its own database or a namespace")
	harness.WantText(t, "with a namespace", clearCache(url, "pages"), "page: gone")
	harness.WantText(t, "in its own database", clearCache(url+"/1"), "page: gone")
}
