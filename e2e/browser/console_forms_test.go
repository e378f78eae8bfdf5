package browser

import (
	"fmt"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/hapaxkv/hapax/e2e/harness"
)

// Several links of the inbox have one address, and each must keep the focus.
func consoleKeepsFocus(t *testing.T, b browser) {
	s := harness.NewInboxScene(t, "path: /stripe, webhook: stripe")
	s.SendHostile()
	s.Reaches(0, 1, 0)
	c := harness.StartConsole(t, nil, "--store", s.Store)
	b.open(c.Link)
	b.open(c.Base + "/inbox")
	const links = `document.querySelectorAll(".failures a")`
	b.until(links + ".length == 2")
	b.eval(links + "[0].focus()")
	inBrowser(b, chromedp.KeyEvent("\t"))
	for delivered := 1; delivered <= 2; delivered++ {
		s.Send("/stripe", "--id", fmt.Sprint("evt_", delivered))
		b.sees(fmt.Sprint("Delivered\n", delivered))
		harness.WantEqual(t, "true", b.eval("document.activeElement == "+links+"[1]"))
	}
	s.Want(0, "Dropped", "drop", "--state", "dead", "--yes")
	b.until(links + ".length == 0")
	harness.WantEqual(t, "true", b.eval(`document.activeElement.href?.includes("state=delivered")`))
}
