package webhook

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/hapaxkv/hapax/internal/app/jsonfield"
)

// delivery reads the values of a request.
type delivery struct {
	request *http.Request
	body    []byte
	form    func() url.Values // nil if the body is no form
	scheme  *Scheme
}

func newDelivery(r *http.Request, body []byte, s *Scheme) delivery {
	form := sync.OnceValue(func() url.Values { return parseForm(r.Header.Get("Content-Type"), body, s.Signed.Has(InBody)) })
	return delivery{r, body, form, s}
}

// value returns "" for a value that is missing or repeated.
func (d delivery) value(s Source) string {
	value, _ := d.lookup(s)
	return value
}

func (d delivery) lookup(s Source) (value string, from Field) {
	values, from, _ := d.all(s)
	if len(values) != 1 {
		return "", from
	}
	return values[0], from
}

// all returns the values of the first field that has any. ambiguous is as in jsonfield.Find.
func (d delivery) all(s Source) (values []string, from Field, ambiguous bool) {
	for _, from = range s {
		values, ambiguous = d.read(from)
		if len(values) > 0 {
			break
		}
	}
	return values, from, ambiguous
}

func (d delivery) read(f Field) (values []string, ambiguous bool) {
	switch f.Place {
	case InHeader:
		if strings.EqualFold(f.Name, "Host") { // net/http keeps it apart
			return []string{d.request.Host}, false
		}
		return d.request.Header.Values(f.Name), false
	case InBody:
		return inJSON(d.body, f.Name)
	case InForm:
		name, path, nested := strings.Cut(f.Name, ".")
		if form := d.form(); nested && !form.Has(f.Name) && len(form[name]) == 1 {
			return inJSON([]byte(form.Get(name)), path)
		}
		return d.form()[f.Name], false
	case InQuery:
		return parseQuery(d.request.URL.RawQuery)[f.Name], false
	case InSignature:
		return d.signatureItems(f.Name), false
	case Digest:
		return []string{digestOf(d.body)}, false
	case queryDigest:
		return []string{digestOf([]byte(d.request.URL.RawQuery))}, false
	}
	return nil, false
}

// inJSON returns one text or none. The values of all elements of an array count as one.
func inJSON(text json.RawMessage, path string) (_ []string, ambiguous bool) {
	values, ambiguous := jsonfield.Find(text, path)
	var texts []string
	for _, value := range values {
		text := jsonfield.Text(value)
		switch raw := string(value); {
		case raw == "true" || raw == "false":
			text = raw
		case text == "":
			return nil, ambiguous || raw != "null" && raw != `""` // a signature must not take an object for a missing value
		case len(values) > 1:
			text = quoted(text)
		}
		texts = append(texts, text)
	}
	if texts == nil {
		return nil, ambiguous
	}
	return []string{strings.Join(texts, " ")}, ambiguous
}

// signatureItems returns what follows prefix in the items of the signature's field.
func (d delivery) signatureItems(prefix string) (found []string) {
	lines, _, _ := d.all(d.scheme.Signature)
	for _, line := range lines {
		if len(line) > maxSignatureBytes {
			continue
		}
		d.scheme.mapItems(line, prefix, func(value string) string {
			found = append(found, value)
			return value
		})
	}
	return found
}

// mapItems returns a line of the signature's field, in which change has replaced what follows prefix in each item.
func (s *Scheme) mapItems(line, prefix string, change func(string) string) string {
	separates := func(c rune) bool { return strings.ContainsRune(s.Separators, c) && !strings.ContainsRune(s.Prefix, c) }
	var changed strings.Builder
	for i, item := range strings.FieldsFunc(line, separates) {
		separators, after, _ := strings.Cut(line, item)
		if rest, ok := strings.CutPrefix(strings.TrimSpace(item), prefix); ok || prefix == "#"+strconv.Itoa(i+1) {
			value := strings.Trim(rest, `"`)
			start := strings.LastIndex(item, value)
			item = item[:start] + change(value) + item[start+len(value):]
		}
		changed.WriteString(separators + item)
		line = after
	}
	return changed.String() + line
}

func (d delivery) meetsAny(conditions []Condition) bool {
	return slices.ContainsFunc(conditions, func(c Condition) bool {
		value := d.value(c.Source)
		return value == c.Value || value != "" && c.Value == "*" || c.Start && strings.HasPrefix(value, c.Value)
	})
}

// items returns the parts of the request that have a signature each.
func (d delivery) items() (all []delivery) {
	if d.scheme.Items == "" {
		return []delivery{d}
	}
	bodies, ambiguous := jsonfield.Find(d.body, d.scheme.Items)
	if ambiguous {
		return nil
	}
	for _, d.body = range bodies {
		all = append(all, d)
	}
	return all
}

// target leaves out the parameters that change with each attempt.
func (d delivery) target() string {
	changing := slices.Concat(d.scheme.Signature, d.scheme.Timestamp)
	u := *d.request.URL
	u.RawQuery = strings.Join(slices.DeleteFunc(strings.Split(u.RawQuery, "&"), func(pair string) bool {
		name, _, _ := strings.Cut(pair, "=")
		return slices.Contains(changing, Field{InQuery, unescape(name)})
	}), "&")
	return u.RequestURI()
}

// parseForm returns the fields of a form, or nil if the body is no form.
//
// A body that begins like JSON is never a form. Otherwise an attacker could put a signed form into a string
// of forged JSON: the gateway would verify the form, and the service would read the JSON.
//
// signed says that the signature covers the whole body. Such a body is read as a form whatever its
// Content-Type says, because anybody can change that header.
func parseForm(contentType string, body []byte, signed bool) url.Values {
	kind, parameters, _ := mime.ParseMediaType(contentType)
	switch start := bytes.TrimLeft(body, " \t\r\n\ufeff"); {
	case len(body) == 0:
		return url.Values{}
	case bytes.HasPrefix(start, []byte("{")), bytes.HasPrefix(start, []byte("[")):
		return nil
	case kind == "multipart/form-data":
		return parseMultipart(multipart.NewReader(bytes.NewReader(body), parameters["boundary"]))
	case kind == "application/x-www-form-urlencoded", signed:
		return parseQuery(string(body))
	}
	return nil
}

// These bound the memory that a body takes before its signature is checked.
const (
	maxFields         = 10_000
	maxSignatureBytes = 16 << 10
)

// parseQuery keeps the pairs that url.ParseQuery drops, such as those with a semicolon. A service may read
// them, so the signature must cover them.
func parseQuery(text string) url.Values {
	if strings.Count(text, "&") >= maxFields {
		return nil
	}
	values := url.Values{}
	for pair := range strings.SplitSeq(text, "&") {
		if name, value, _ := strings.Cut(pair, "="); pair != "" {
			values.Add(unescape(name), unescape(value))
		}
	}
	return values
}

func unescape(text string) string {
	if plain, err := url.QueryUnescape(text); err == nil {
		return plain
	}
	return text
}

func parseMultipart(parts *multipart.Reader) url.Values {
	values := url.Values{}
	for range maxFields {
		part, err := parts.NextPart()
		if errors.Is(err, io.EOF) {
			return values
		} else if err != nil {
			return nil
		}
		value, err := io.ReadAll(part)
		if err != nil {
			return nil
		}
		values.Add(part.FormName(), string(value))
	}
	return nil
}

func digestOf(body []byte) string {
	sum := sha256.Sum256(body)
	return hex.EncodeToString(sum[:])
}
