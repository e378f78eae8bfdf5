package inboxops

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/routing"
	"github.com/hapaxkv/hapax/internal/clientkit/digest"
)

// ErrDestination marks the errors that say why an event cannot go where the person wants it.
var ErrDestination = errors.New("it cannot be moved there")

var errThere = noDestination("it has this route and this URL already")

func noDestination(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrDestination, fmt.Sprintf(format, args...))
}

// Destination says where events go. It has a route, a URL or both.
type Destination struct {
	Route string
	URL   *url.URL // what it leaves out stays: the host, and the parameters that it does not name
}

// ParseURL reads the URL of a Destination.
func ParseURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.User != nil || u.Fragment != "" || !strings.HasPrefix(u.Path, "/") || !slices.Contains([]string{"", "http", "https"}, u.Scheme) {
		return nil, errors.New("it must be a path such as /hooks/stripe, or a URL such as https://example.com/hooks/stripe")
	}
	if _, ok := routing.Loose(u.EscapedPath()); !ok {
		return nil, errors.New(`its path must not have "." or ".." as a segment`)
	}
	return u, nil
}

// copyOf returns the event as its sender would have sent it to the destination, and the route that gets it.
func (to Destination) copyOf(layouts []routing.Layout, from Event, e *inbox.Event) (*inbox.Event, routing.Place, error) {
	var moved *inbox.Event
	found := map[string]routing.Place{}
	for _, layout := range layouts {
		candidate := to.addressed(layout, from.Route, e)
		p := layout.Find(routing.HostOf(candidate.Host), pathIn(candidate.URI), e.Method)
		if p != nil && p.Stores && (to.Route == "" || to.Route == p.InboxName(p.Name())) {
			moved, found[p.InboxName(p.Name())] = candidate, *p
		}
	}
	names := slices.Sorted(maps.Keys(found))
	switch {
	case len(names) == 0 && to.Route != "":
		return nil, routing.Place{}, noDestination("no running gateway has an inbox %q that takes its URL. Check the route, or name the URL too", to.Route)
	case len(names) == 0:
		return nil, routing.Place{}, noDestination("no running gateway has an inbox for this URL")
	case len(names) > 1: // they may be different services (E3)
		return nil, routing.Place{}, noDestination("the routes %q have this URL. Name one of them too", names)
	}
	p := found[names[0]]
	if slices.ContainsFunc(placesOf(layouts, from.Route), func(old routing.Place) bool { return old.Naming["webhook"] != p.Naming["webhook"] }) {
		return nil, p, noDestination("the route %q has another sender, %s", names[0], p.Naming["webhook"])
	}
	// With this id, the destination recognises a duplicate. A replay stays an operation of its own.
	moved.ID = from.OperationID(p.EventID(routing.Endpoint{Host: moved.Host, Path: pathIn(moved.URI), Target: moved.Target}, e.Key))
	switch stays := names[0] == from.Route; {
	case stays && moved.Host == e.Host && moved.URI == e.URI:
		return nil, p, errThere
	case stays && moved.ID == e.ID: // as with id-scope: route
		moved.ID = digest.Of("hapax-inbox-moved-v1", e.ID, moved.Host, moved.URI)
	}
	if from.Replay != 0 {
		moved.OlderKey = ""
	}
	return moved, p, nil
}

// addressed returns e with the URL that it would get among these routes.
func (to Destination) addressed(layout routing.Layout, from string, e *inbox.Event) *inbox.Event {
	u := cmp.Or(to.URL, &url.URL{})
	host, path := cmp.Or(u.Host, e.Host), cmp.Or(u.EscapedPath(), pathIn(e.URI))
	for _, p := range layout {
		if p.Inbox == "" || p.InboxName(p.Name()) != to.Route {
			continue
		}
		if u.Host == "" && p.Host != "" && p.Host != routing.HostOf(host) {
			host = p.Host
		}
		if stem := strings.TrimPrefix(p.Name(), p.Host); to.URL == nil && !isBelow(path, stem) {
			path = stem + belowRoute(path, from)
		}
	}
	moved := *e
	moved.Host, moved.URI, moved.Target = host, path+withQuery(e.URI, u.RawQuery), path+withQuery(e.Target, u.RawQuery)
	if host != e.Host {
		moved.Header = e.Header.Clone()
		moved.Header.Set("X-Forwarded-Host", host)
	}
	return &moved
}

func pathIn(uri string) string {
	if u, err := url.ParseRequestURI(uri); err == nil {
		return cmp.Or(u.EscapedPath(), "/")
	}
	return uri
}

func isBelow(path, stem string) bool {
	return stem == "/" || path == stem || strings.HasPrefix(path, stem+"/")
}

// belowRoute returns what follows the path of the route in path. That path ends the name of the inbox.
func belowRoute(path, inbox string) string {
	for i := range len(inbox) {
		if stem := inbox[i:]; stem[0] == '/' && isBelow(path, stem) {
			if path == stem {
				break
			}
			return strings.TrimPrefix(path, strings.TrimSuffix(stem, "/"))
		}
	}
	return ""
}

// withQuery returns the query of uri, with its question mark, in which the parameters of query replace those of the same name.
// The others stay, because one of them may be the signature.
func withQuery(uri, query string) string {
	_, old, _ := strings.Cut(uri, "?")
	given, _ := url.ParseQuery(query)
	pairs := slices.DeleteFunc(strings.Split(old, "&"), func(pair string) bool {
		name, _, _ := strings.Cut(pair, "=")
		name, _ = url.QueryUnescape(name)
		return given.Has(name)
	})
	if joined := strings.Trim(strings.Join(append(pairs, query), "&"), "&"); joined != "" {
		return "?" + joined
	}
	return ""
}

// placesOf returns the routes that deliver from this inbox.
func placesOf(layouts []routing.Layout, inbox string) (all []routing.Place) {
	for _, p := range slices.Concat(layouts...) {
		if slices.Contains(p.Inboxes(), inbox) {
			all = append(all, p)
		}
	}
	return all
}
