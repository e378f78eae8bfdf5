package judge

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/hapaxkv/hapax/internal/app/gateway/browser"
	"github.com/hapaxkv/hapax/internal/app/gateway/failure"
	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
)

// statusKeyInPath stands for the key in the path of a request for a status.
const statusKeyInPath = "/KEY"

// findStatusRoute reports whether r asks for a status, or is the preflight of such a request. It then sets the route
// and the key, and takes the key out of the URL. A key may be secret, or look like a path to another route, so neither
// the log nor the service gets it.
func (t *Target) findStatusRoute(c *settings.Gateway, r *http.Request, host string) bool {
	method := r.Method
	if browser.IsPreflight(r) {
		method = r.Header.Get(browser.RequestMethod)
	}
	if method != http.MethodGet && method != http.MethodHead {
		return false
	}
	found := c.FindStatus(host, t.Path)
	if found == nil {
		return false
	}
	t.Route, t.StatusURL = found, r.URL
	t.statusKey = strings.TrimPrefix(r.URL.Path, found.StatusPath+"/")
	t.Path = found.StatusPath + statusKeyInPath
	r.URL = &url.URL{Path: t.Path}
	return true
}

func (c *Case) requireStatusKey() error {
	if c.verdict.Key == "" {
		return failure.Refusal(httpop.MissingKey.With("Put the key at the end of the path, as in "+c.route.StatusPath+statusKeyInPath+"."), nil)
	}
	return nil
}

func (c *Case) nameStatus() {
	v := &c.verdict
	v.Kind, v.Name = Status, c.route.Naming.NameOf(c.request, v.Caller, v.Key, nil)
}
