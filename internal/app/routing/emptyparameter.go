package routing

import (
	"errors"
	"fmt"
	"path"
)

// emptyParameter is the ErrAmbiguous for a path such as /orders/ beside the protected route /orders/{id}.
type emptyParameter struct{ of *Rule }

func (emptyParameter) Is(target error) bool { return target == ErrAmbiguous }

func (e emptyParameter) Error() string {
	parent := path.Dir(e.of.Path)
	advice := fmt.Sprintf("add a route for %s with a scope and the same methods, and with optional: true if its requests have no keys", parent)
	if e.of.Signed {
		advice = "give that route the path " + parent + ", which then needs a signature too"
	}
	return fmt.Sprintf("some services take %s/ for %s with an empty value, which would avoid that route. If your service has this path, %s",
		parent, e.of.Path, advice)
}

// RefusedPaths describes the ordinary paths that get 400, for --check-config. They are no warnings, because most
// services do not have these paths (E9).
func (t Table) RefusedPaths() (notes []string) {
	for _, r := range t {
		parent := path.Dir(r.Path) + "/"
		for _, method := range r.KeyedMethods() {
			_, err := t.Find(r.Host, parent, method)
			if errors.Is(err, emptyParameter{r}) {
				notes = append(notes, fmt.Sprintf("%s %s%s gets 400, because %v", method, r.Host, parent, err))
				break
			}
		}
	}
	return notes
}
