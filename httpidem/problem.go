package httpidem

import (
	"maps"
	"net/http"
	"time"

	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
)

// Problem is an error response of your own. [Config.WriteProblem] sends it in the form of the profile.
// So does the middleware, if Config.Key, Config.Scope or Config.Admit returns a *Problem as its error.
type Problem struct {
	Name       string // such as "quota-exceeded": the end of the problem's type, or its code
	Status     int    // 400 to 599; any other is sent as 500
	Title      string // the same for each problem with this name, without a full stop
	Detail     string
	RetryAfter time.Duration // if not 0, the header Retry-After, rounded up to seconds
}

func (p *Problem) Error() string { return p.Name + ": " + p.Title }

// isFinal reports whether a retry would get the same problem. It would not after an outage or a rate limit.
func (p *Problem) isFinal() bool {
	return p.Status/100 == 4 && p.Status != http.StatusTooManyRequests && p.RetryAfter == 0
}

// WriteProblem sends an error in the form of c.Profile, as the middleware sends its own.
func (c Config) WriteProblem(w http.ResponseWriter, p Problem) {
	c.send(w, httpop.Problem{Name: p.Name, Status: p.Status, Title: p.Title, Detail: p.Detail, RetryAfter: p.RetryAfter})
}

func (c *Config) send(w http.ResponseWriter, p httpop.Problem) {
	p.Base = c.ProblemBase
	s := httpop.Profile(c.Profile).Render(p)
	maps.Copy(w.Header(), s.Header)
	writeWhole(w, s.Status, s.Body)
}

// fail answers with a problem of the middleware.
func (q *request) fail(o Outcome, err error, p httpop.Problem) {
	if q.observe(o, err); p.RetryAfter > 0 {
		p.RetryAfter = q.m.RetryAfter
	}
	echoed := http.Header{} // apart, so that a value of an outer handler stays if the request has none
	httpop.Profile(q.m.Profile).Echo(echoed, q.r.Header)
	maps.Copy(q.w.Header(), echoed)
	q.m.send(q.w, p.ForHeader(q.m.Header))
}
