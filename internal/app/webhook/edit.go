package webhook

import (
	"bytes"
	"encoding/json"
	"io"
	"mime"
	"mime/multipart"
	"net/url"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/app/jsonfield"
)

// with returns d after change has replaced the values in all fields of s. It changes the request in place,
// but never the bytes of the old body.
func (d delivery) with(s Source, change func(string) string) delivery {
	for _, f := range s {
		switch f.Place {
		case InHeader:
			if lines := slices.Clone(d.request.Header.Values(f.Name)); lines != nil {
				d.request.Header.Del(f.Name)
				for _, line := range lines {
					d.request.Header.Add(f.Name, change(line))
				}
			}
		case InQuery:
			d.request.URL.RawQuery = changePairs(d.request.URL.RawQuery, f.Name, change)
		case InSignature:
			d = d.with(d.scheme.Signature, func(line string) string { return d.scheme.mapItems(line, f.Name, change) })
		case InBody:
			d = newDelivery(d.request, changeJSON(d.body, f.Name, change), d.scheme)
		case InForm:
			d = newDelivery(d.request, d.changeForm(f.Name, change), d.scheme)
		}
	}
	return d
}

// changeJSON keeps a number a number.
func changeJSON(text []byte, path string, change func(string) string) []byte {
	return jsonfield.Replace(text, path, func(value json.RawMessage) json.RawMessage {
		old := jsonfield.Text(value)
		changed := change(old)
		switch {
		case old == "" || changed == old:
			return value
		case value[0] != '"' && json.Valid([]byte(changed)):
			return json.RawMessage(changed)
		}
		return must(json.Marshal(changed))
	})
}

func (d delivery) changeForm(name string, change func(string) string) []byte {
	if d.form() == nil {
		return d.body
	}
	if field, path, nested := strings.Cut(name, "."); nested && !d.form().Has(name) {
		return d.changeForm(field, func(text string) string { return string(changeJSON([]byte(text), path, change)) })
	}
	if kind, parameters, _ := mime.ParseMediaType(d.request.Header.Get("Content-Type")); kind == "multipart/form-data" {
		return changeParts(d.body, parameters["boundary"], name, change)
	}
	return []byte(changePairs(string(d.body), name, change))
}

func changePairs(text, name string, change func(string) string) string {
	pairs := strings.Split(text, "&")
	for i, pair := range pairs {
		if key, value, _ := strings.Cut(pair, "="); unescape(key) == name {
			if changed := change(unescape(value)); changed != unescape(value) {
				pairs[i] = key + "=" + url.QueryEscape(changed)
			}
		}
	}
	return strings.Join(pairs, "&")
}

// changeParts writes a multipart form again. parseForm has read it, so no step fails.
func changeParts(body []byte, boundary, name string, change func(string) string) []byte {
	var changed bytes.Buffer
	parts, out := multipart.NewReader(bytes.NewReader(body), boundary), multipart.NewWriter(&changed)
	if out.SetBoundary(boundary) != nil {
		return body
	}
	for part, err := parts.NextPart(); err == nil; part, err = parts.NextPart() {
		value, _ := io.ReadAll(part)
		if part.FormName() == name {
			value = []byte(change(string(value)))
		}
		_, _ = must(out.CreatePart(part.Header)).Write(value)
	}
	_ = out.Close()
	return changed.Bytes()
}
