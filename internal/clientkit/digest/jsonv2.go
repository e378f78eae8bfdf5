//go:build goexperiment.jsonv2

package digest

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"reflect"
)

// jsonEncoder is the interface of MarshalJSONTo. This encoding/json calls that method, and AppendText too.
var jsonEncoder = reflect.TypeFor[jsonv2.MarshalerTo]()

// callEncoder returns what the method MarshalJSONTo of a value writes for json.Marshal.
func callEncoder(value any) ([]byte, error) {
	var text bytes.Buffer
	err := value.(jsonv2.MarshalerTo).MarshalJSONTo(jsontext.NewEncoder(&text, json.DefaultOptionsV1()))
	return text.Bytes(), err
}
