package fields

import (
	"encoding/json"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/app/jsonfield"
)

// maxEntries bounds the memory that a form of very short fields takes.
const maxEntries = 10_000

var (
	errManyEntries = fmt.Errorf("cannot be read among more than %d fields", maxEntries)
	errMultipart   = errors.New("cannot be read, because the multipart form is malformed")
)

// form is a query or a form, split so that it can be joined again byte for byte. net/url and mime/multipart cannot do
// that, and a form that was written anew would have another fingerprint.
type form struct {
	entries               []entry
	start, separator, end string
	escape                func(value string) string
}

// entry is one field of a form.
type entry struct {
	name, value         string // decoded
	head, encoded, tail string // the value as it was sent, with all that precedes and follows it

	// otherNames is set if services disagree about the entry. It has all names that they may find in it.
	otherNames []string
}

// formIn returns ErrMissing if the body is no form.
func formIn(h http.Header, body []byte) (form, error) {
	switch kind := mediaType(h); {
	case len(body) == 0:
		return form{}, ErrMissing
	case isCompressed(h):
		return form{}, errCompressed
	case kind == "multipart/form-data":
		_, parameters, _ := mime.ParseMediaType(h.Get("Content-Type")) // after an error, there is no boundary
		return parseParts(string(body), parameters["boundary"])
	case json.Valid(body): // curl calls any body a form
		return form{}, ErrMissing
	case kind == "application/x-www-form-urlencoded", kind == "": // Rack takes a body without a type for a form
		return parsePairs(string(body))
	}
	return form{}, ErrMissing
}

func parsePairs(text string) (form, error) {
	if strings.Count(text, "&") >= maxEntries {
		return form{}, errManyEntries
	}
	f := form{separator: "&", escape: url.QueryEscape}
	for pair := range strings.SplitSeq(text, "&") {
		_, encoded, _ := strings.Cut(pair, "=")
		value, err := url.QueryUnescape(encoded)
		e := entry{name: nameOfPair(pair), value: value, head: strings.TrimSuffix(pair, encoded), encoded: encoded}
		if err != nil || strings.Contains(pair, ";") { // some services split pairs at a semicolon too
			for piece := range strings.SplitSeq(pair, ";") {
				e.otherNames = append(e.otherNames, nameOfPair(piece))
			}
		}
		f.entries = append(f.entries, e)
	}
	return f, nil
}

func nameOfPair(pair string) string {
	encoded, _, _ := strings.Cut(pair, "=")
	name, _ := url.QueryUnescape(encoded) // a malformed name is empty, and matches no setting
	return name
}

func parseParts(body, boundary string) (form, error) {
	const lineEnd = "\r\n"
	delimiter := "--" + boundary
	if boundary == "" {
		return form{}, errMultipart
	}
	if strings.Count(body, delimiter) > maxEntries+1 {
		return form{}, errManyEntries
	}
	pieces := strings.Split(body, delimiter)
	last := len(pieces) - 1
	if last == 0 || !strings.HasPrefix(pieces[last], "--") {
		return form{}, errMultipart
	}
	f := form{
		start: pieces[0], end: delimiter + pieces[last],
		escape: func(value string) string { return value },
	}
	for _, piece := range pieces[1:last] {
		part, ended := strings.CutSuffix(piece, lineEnd)
		headers, value, _ := strings.Cut(part, lineEnd+lineEnd)
		name, named := nameOfPart(headers)
		if !ended || !named || !strings.HasPrefix(part, lineEnd) {
			return form{}, errMultipart
		}
		f.entries = append(f.entries, entry{
			name: name, value: value, head: delimiter + strings.TrimSuffix(part, value), encoded: value, tail: lineEnd,
		})
	}
	return f, nil
}

func nameOfPart(headers string) (name string, ok bool) {
	for line := range strings.Lines(headers) {
		header, value, _ := strings.Cut(line, ":")
		if strings.EqualFold(header, "Content-Disposition") {
			_, parameters, _ := mime.ParseMediaType(value) // after an error, there is no name
			name, ok = parameters["name"]
		}
	}
	return name, ok
}

// value returns the one field with this name. If there is none, a.b means the field b of the JSON in the field a.
func (f form) value(name string) (string, error) {
	value, err := f.only(name)
	field, path, nested := strings.Cut(name, ".")
	if !nested || !errors.Is(err, ErrMissing) {
		return value, err
	}
	switch text, err := f.only(field); {
	case err != nil:
		return "", err
	case !json.Valid([]byte(text)):
		return "", errNoJSON
	default:
		return valueInJSON([]byte(text), path)
	}
}

func (f form) only(name string) (value string, err error) {
	// ASP.NET ignores the case of a name, PHP ignores spaces before it, and Rails reads id[] as id.
	resembles := func(other string) bool {
		return strings.EqualFold(strings.Trim(other, " \ufeff"), name) || strings.HasPrefix(other, name+"[")
	}
	err = ErrMissing
	for _, e := range f.entries {
		switch {
		case e.name == name && e.otherNames == nil && err != nil:
			value, err = e.value, nil
		case resembles(e.name), slices.ContainsFunc(e.otherNames, resembles):
			return "", errAmbiguous
		}
	}
	return value, err
}

// without returns the text of the form without the fields that have this name, which may lead into JSON as in value.
func (f form) without(name string) string {
	field, path, nested := strings.Cut(name, ".")
	var kept []string
	for _, e := range f.entries {
		switch {
		case e.otherNames != nil: // it may hide another field
		case e.name == name:
			continue
		case nested && e.name == field && json.Valid([]byte(e.value)):
			if rest := string(jsonfield.Without([]byte(e.value), path)); rest != e.value {
				e.encoded = f.escape(rest)
			}
		}
		kept = append(kept, e.head+e.encoded+e.tail)
	}
	return f.start + strings.Join(kept, f.separator) + f.end
}
