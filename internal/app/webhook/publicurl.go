package webhook

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// publicURL is the URL of a request as its sender may know it.
type publicURL struct{ scheme, host, path, query string }

func (u publicURL) String() string { return u.scheme + "://" + u.host + u.path + u.query }

var defaultPorts = map[string]string{"https": "443", "http": "80"}

// publicURLs returns the spellings that the sender may have signed. A proxy in front hides whether the
// sender used TLS, and Twilio signs the port for some products and not for others.
func (v *Verifier) publicURLs(r *http.Request) (all []publicURL) {
	host, _, _ := strings.Cut(cmp.Or(r.Header.Get("X-Forwarded-Host"), r.Host), ",")
	schemes, paths, query := []string{"https", "http"}, []string{r.URL.EscapedPath()}, ""
	if r.URL.RawQuery != "" || r.URL.ForceQuery {
		query = "?" + r.URL.RawQuery
	}
	root := strings.TrimSuffix(v.Root, "/")
	below := strings.TrimPrefix(paths[0], root)
	if u := v.PublicURL; u != nil {
		schemes, host, root = []string{u.Scheme}, u.Host, cmp.Or(strings.TrimSuffix(u.EscapedPath(), "/"), root)
	}
	paths = append(paths, root+below)
	if paths[0] == "/" {
		paths = append(paths, root)
	}
	name := strings.TrimSuffix(host, ":"+(&url.URL{Host: host}).Port())
	for _, scheme := range schemes {
		for _, host := range []string{host, name, name + ":" + defaultPorts[scheme]} {
			for _, path := range paths {
				if u := (publicURL{scheme, host, path, query}); !slices.Contains(all, u) {
					all = append(all, u)
				}
			}
		}
	}
	return all
}
