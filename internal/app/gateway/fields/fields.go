// Package fields reads a request's key from its JSON, form or query, and leaves fields out of its fingerprint.
//
// A service may parse a request more leniently than the gateway. So a key counts as missing only if the request could
// be read, and a field is left out only if it has exactly the configured name. The request itself is never changed.
package fields

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/app/jsonfield"
	"github.com/hapaxkv/hapax/internal/app/webhook"
)

var (
	errCompressed = errors.New("cannot be read, because the body is compressed. Send it without Content-Encoding")
	errNoJSON     = errors.New("cannot be read, because the JSON is invalid or is not in UTF-8")
)

// Without returns the request and the body as they would be without these fields. A part that cannot be parsed stays whole.
func Without(except []webhook.Field, r *http.Request, body []byte) (*http.Request, []byte) {
	for _, f := range except {
		switch f.Place {
		case webhook.InBody:
			if text, err := jsonIn(r.Header, body); err == nil {
				byteOrderMark := body[:len(body)-len(text)]
				body = slices.Concat(byteOrderMark, jsonfield.Without(text, f.Name))
			}
		case webhook.InForm:
			if form, err := formIn(r.Header, body); err == nil {
				body = []byte(form.without(f.Name))
			}
		case webhook.InQuery:
			if query, err := parsePairs(r.URL.RawQuery); err == nil {
				r = withQuery(r, query.without(f.Name))
			}
		}
	}
	return r, body
}

// withQuery returns a copy of r. A fingerprint reads the query from both URL and RequestURI.
func withQuery(r *http.Request, query string) *http.Request {
	changed := *r
	changed.URL = new(*r.URL)
	path, _, _ := strings.Cut(r.RequestURI, "?")
	changed.URL.RawQuery, changed.RequestURI = query, path+"?"+query
	return &changed
}

// jsonIn returns the body as valid JSON, or ErrMissing if it is of another kind. Many services read JSON whatever
// the Content-Type says.
func jsonIn(h http.Header, body []byte) (json.RawMessage, error) {
	text := bytes.TrimPrefix(body, []byte("\ufeff"))
	switch {
	case len(text) == 0:
		return nil, ErrMissing
	case isCompressed(h):
		return nil, errCompressed
	case json.Valid(text):
		return text, nil
	case strings.HasSuffix(mediaType(h), "json"), beginsLikeJSON(text):
		return nil, errNoJSON
	}
	return nil, ErrMissing
}

// beginsLikeJSON also recognises UTF-16 and UTF-32, which Python and Jackson accept.
func beginsLikeJSON(body []byte) bool {
	const spacesAndByteOrderMarks = " \t\r\n\x00\xef\xbb\xbf\xfe\xff"
	for _, c := range body {
		if strings.IndexByte(spacesAndByteOrderMarks, c) < 0 {
			return c == '{' || c == '['
		}
	}
	return false
}

// isCompressed allows utf-8, because some clients put their charset into this header.
func isCompressed(h http.Header) bool {
	coding := strings.ToLower(strings.Join(h["Content-Encoding"], ","))
	return coding != "" && coding != "identity" && coding != "utf-8"
}

// mediaType returns the Content-Type without its parameters, even if these are malformed.
func mediaType(h http.Header) string {
	kind := h.Get("Content-Type")
	if end := strings.IndexAny(kind, ";, \t"); end >= 0 {
		kind = kind[:end]
	}
	return strings.ToLower(kind)
}
