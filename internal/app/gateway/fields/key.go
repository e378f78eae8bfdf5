package fields

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"unicode"

	"github.com/hapaxkv/hapax/internal/app/jsonfield"
	"github.com/hapaxkv/hapax/internal/app/webhook"
)

// maxKeyBytes is the same as for a key in a header.
const maxKeyBytes = 255

// ErrMissing says that the request certainly lacks the field.
var ErrMissing = errors.New("is missing")

var (
	errAmbiguous = errors.New("is repeated or ambiguous. Send it once, with exactly this name")
	errType      = errors.New("must be a string, or an integer without a fraction or an exponent")
	errText      = fmt.Errorf("must have 1 to %d bytes of UTF-8, without control characters", maxKeyBytes)
)

// Key returns the value of the first of these fields that the request has. Errors are for the client, and quote nothing
// of the request.
func Key(from webhook.Source, r *http.Request, body []byte) (string, error) {
	for _, f := range from {
		key, err := valueOf(f, r, body)
		if errors.Is(err, ErrMissing) {
			continue
		}
		if err == nil && !isKey(key) {
			err = errText
		}
		if err != nil {
			return "", fmt.Errorf("the field %s %w", f, err)
		}
		return strings.Clone(key), nil // the key must not keep a copy of the body in memory
	}
	return "", fmt.Errorf("the field %s %w", from, ErrMissing)
}

// isKey refuses the replacement character, because decoders turn different invalid texts into it.
func isKey(text string) bool {
	unfit := func(c rune) bool { return unicode.IsControl(c) || c == unicode.ReplacementChar }
	return text != "" && len(text) <= maxKeyBytes && !strings.ContainsFunc(text, unfit)
}

func valueOf(f webhook.Field, r *http.Request, body []byte) (string, error) {
	if f.Place == webhook.InBody {
		text, err := jsonIn(r.Header, body)
		if err != nil {
			return "", err
		}
		return valueInJSON(text, f.Name)
	}
	var entries form
	var err error
	if f.Place == webhook.InForm {
		entries, err = formIn(r.Header, body)
	} else {
		entries, err = parsePairs(r.URL.RawQuery)
	}
	if err != nil {
		return "", err
	}
	return entries.value(f.Name)
}

// valueInJSON keeps all digits of an integer. It refuses other numbers, because a retry could write 1e3 as 1000.0.
func valueInJSON(text json.RawMessage, path string) (string, error) {
	switch value, ambiguous := jsonfield.Only(text, path); {
	case ambiguous:
		return "", errAmbiguous
	case value == nil:
		return "", ErrMissing
	case value[0] != '"' && strings.Trim(string(value), "-0123456789") != "":
		return "", errType
	default:
		return jsonfield.Text(value), nil
	}
}
