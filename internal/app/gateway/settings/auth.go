package settings

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/hapaxkv/hapax/internal/app/gateway/caller"
	"github.com/hapaxkv/hapax/internal/app/gateway/upstream"
	"github.com/hapaxkv/hapax/internal/app/webhook"
)

// This file has the settings of the scopes auth:URL and auth:/PATH.

// maxIdleAuthConnections is what auth:URL keeps too, by the default of net/http.
const maxIdleAuthConnections = 100

// PassesGuests reports whether the route has guests: pass.
func (r *Route) PassesGuests() bool { return r.guests == "pass" }

// authField refuses the elements of a list. An endpoint that lists users may have the same one first for everybody.
func authField(path string) (string, error) {
	steps := strings.Split(path, ".")
	if slices.Contains(steps, "") || strings.HasPrefix(path, "body:") || strings.ContainsAny(path, " ,|") {
		return "", must(false, "the path of one field, such as record.id")
	}
	isElement := func(step string) bool {
		_, err := strconv.Atoi(step)
		return err == nil || strings.ContainsAny(step, "*[")
	}
	if slices.ContainsFunc(steps, isElement) {
		return "", must(false, "a path without an index or *, because an element of a list may be another user. Ask an endpoint that describes only the caller")
	}
	return plainText(path)
}

func jsonText(text string) (string, error) {
	return text, must(json.Valid([]byte(text)), `JSON in single quotes, such as '{"query": "{me{id}}"}'`)
}

func checkAuthSettings(s *section, asks bool) {
	for _, name := range []string{"auth-header", "auth-field", "auth-body", "guests"} {
		if !asks && s.has(name) {
			s.fail(name, "needs the scope auth:URL or auth:/PATH")
		}
	}
	if asks && s.has("auth-field") && s.has("auth-header") {
		s.fail("auth-field", "replaces auth-header. Remove one of them")
	}
}

// authCaller takes what follows auth: in the scope.
func (r *Route) authCaller(s *section, address string) caller.Func {
	q := caller.Question{Address: address, Body: r.authBody, Header: r.authHeader, Field: r.authField, KeyHeaders: []string{r.KeyHeader}, Timeout: r.Timeout}
	for _, f := range r.KeyFrom {
		if f.Place == webhook.InHeader {
			q.KeyHeaders = append(q.KeyHeaders, f.Name)
		}
	}
	if !asksUpstream(r.Scope) || r.Upstream.URL == nil { // a missing upstream has its own error
		return s.callers.Ask(q)
	}
	q.Address = r.Upstream.Scheme() + "://" + r.Upstream.URL.Host + address
	return caller.AskUpstream(upstream.NewPlain(r.Upstream, maxIdleAuthConnections), q, r.RewriteHost)
}
