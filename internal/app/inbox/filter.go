package inbox

import (
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Filter selects events. The zero value selects all, the oldest first. An event must fit one value of each list that has any.
type Filter struct {
	State            State     // Waiting includes the events that run
	Since, Before    time.Time // of the arrival. Since is included
	Types, SenderIDs []string  // exactly these
	URLs             []string  // see MatchesURL
	Statuses         []string  // of the last attempt: a number, a class such as 5xx, or NoAnswer
	NewestFirst      bool
}

// NoAnswer is the Status of an attempt that has timed out, was cut off or has not reached the service.
const NoAnswer = "none"

// IsZero reports whether f is the zero value.
func (f Filter) IsZero() bool { return reflect.ValueOf(f).IsZero() }

// Matches reports whether f selects e.
func (f Filter) Matches(e Entry) bool {
	return (f.State == "" || f.State == e.State || f.State == e.Standing()) &&
		!e.Received.Before(f.Since) && (f.Before.IsZero() || e.Received.Before(f.Before)) &&
		anyFits(f.Types, func(want string) bool { return cut(want, maxTypeBytes) == e.Type }) &&
		anyFits(f.SenderIDs, func(want string) bool { return cut(want, maxSenderIDBytes) == e.SenderID }) &&
		anyFits(f.URLs, func(want string) bool { return MatchesURL(want, e.URL) }) &&
		anyFits(f.Statuses, func(want string) bool { return matchesStatus(want, e.Attempts) })
}

func anyFits(wanted []string, fits func(string) bool) bool {
	return len(wanted) == 0 || slices.ContainsFunc(wanted, fits)
}

func matchesStatus(want string, attempts []Attempt) bool {
	if len(attempts) == 0 {
		return false
	}
	status := attempts[len(attempts)-1].Status
	if status == 0 {
		return want == NoAnswer
	}
	return want == strconv.Itoa(status) || want == strconv.Itoa(status/100)+"xx"
}

// MatchesURL reports whether the URL of a Summary fits a pattern, which is a URL or a path as a route or a sender has it:
// /hooks/a, /hooks/{tenant}, example.com/hooks or https://example.com/hooks?tenant=a.
// As in a route, a path includes those below it. The host, its port and the query count only if the pattern has them.
func MatchesURL(pattern, eventURL string) bool {
	for _, scheme := range []string{"https://", "http://"} {
		pattern = strings.TrimPrefix(pattern, scheme)
	}
	host, target := SplitURL(eventURL)
	wantedHost, wanted := SplitURL(pattern)
	if !matchesHost(strings.ToLower(wantedHost), strings.ToLower(host)) {
		return false
	} else if wanted == "" || cut(host+wanted, maxURLBytes) == eventURL {
		return true
	}
	path, query, _ := strings.Cut(target, "?")
	wantedPath, wantedQuery, _ := strings.Cut(wanted, "?")
	for parameter := range strings.SplitSeq(wantedQuery, "&") {
		if parameter != "" && !slices.Contains(strings.Split(query, "&"), parameter) {
			return false
		}
	}
	return matchesPath(strings.Split(strings.TrimSuffix(wantedPath, "/"), "/"), strings.Split(path, "/"))
}

// SplitURL returns the host of a URL without a scheme, and its path with the query.
func SplitURL(text string) (host, target string) {
	if i := strings.IndexByte(text, '/'); i >= 0 {
		return text[:i], text[i:]
	}
	return text, ""
}

func matchesHost(want, host string) bool {
	name := host
	if i := strings.LastIndexByte(host, ':'); i > strings.LastIndexByte(host, ']') {
		name = host[:i]
	}
	return want == "" || want == host || want == name
}

func matchesPath(want, segments []string) bool {
	return len(segments) >= len(want) && slices.EqualFunc(want, segments[:len(want)], func(want, segment string) bool {
		return strings.HasPrefix(want, "{") && strings.HasSuffix(want, "}") || unescaped(want) == unescaped(segment)
	})
}

func unescaped(segment string) string {
	if plain, err := url.PathUnescape(segment); err == nil {
		return plain
	}
	return segment
}
