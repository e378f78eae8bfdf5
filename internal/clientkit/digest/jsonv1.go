//go:build !goexperiment.jsonv2

package digest

import (
	"errors"
	"reflect"
)

// jsonEncoder is nil, because this encoding/json calls neither MarshalJSONTo nor AppendText.
var jsonEncoder reflect.Type

func callEncoder(any) ([]byte, error) { return nil, errors.ErrUnsupported }
