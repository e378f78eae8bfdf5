//go:build goexperiment.jsonv2 && !go1.27

package digest

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"reflect"
)

// This is jsonv2.go for GOEXPERIMENT=jsonv2 on Go 1.26. One file cannot serve both, because the vet of Go 1.27 allows
// these packages only in a file that requires that version.

var jsonEncoder = reflect.TypeFor[jsonv2.MarshalerTo]()

func callEncoder(value any) ([]byte, error) {
	var text bytes.Buffer
	err := value.(jsonv2.MarshalerTo).MarshalJSONTo(jsontext.NewEncoder(&text, json.DefaultOptionsV1()))
	return text.Bytes(), err
}
