package good

import "testing"

func TestPasses(t *testing.T) { t.Log("noise of a test that passes") }

func TestSkips(t *testing.T) {
	t.Run("a", func(t *testing.T) { t.Log("first"); t.Skip("nginx is not installed: no proxy") })
	t.Run("b", func(t *testing.T) { t.Skip("nginx is not installed") })
	t.Run("c", func(t *testing.T) { t.Skip("only on Linux: epoll") })
	t.Run("d", func(t *testing.T) { t.Skip("only on Linux: io_uring") })
}
