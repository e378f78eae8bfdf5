package digest

import (
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"unicode/utf8"
)

// CheckJSON returns an error if json.Marshal silently drops a part of value, which it must have accepted. A
// struct with some exported fields passes unless exact is set: a result often has private fields too,
// but two fingerprints that differ only there would be equal (E7).
func CheckJSON(value any, exact bool) error { return checkJSON(reflect.ValueOf(value), exact) }

func checkJSON(v reflect.Value, exact bool) (err error) {
	if !v.IsValid() || marshalsItself(v.Type()) || v.CanAddr() && marshalsItself(reflect.PointerTo(v.Type())) {
		return nil
	}
	switch v.Kind() {
	case reflect.String:
		if exact && !utf8.ValidString(v.String()) {
			return errors.New("it has a string that is not UTF-8: use []byte")
		}
	case reflect.Pointer, reflect.Interface:
		return checkJSON(v.Elem(), exact)
	case reflect.Slice, reflect.Array:
		for i := 0; i < v.Len() && err == nil && v.Type().Elem().Kind() != reflect.Uint8; i++ {
			err = checkJSON(v.Index(i), exact)
		}
	case reflect.Map:
		for entry := v.MapRange(); err == nil && entry.Next(); {
			err = errors.Join(checkJSON(entry.Key(), exact), checkJSON(entry.Value(), exact))
		}
	case reflect.Struct:
		return checkFields(v, exact)
	}
	return err
}

func checkFields(v reflect.Value, exact bool) (err error) {
	hidden, shown := "", false
	for i := 0; i < v.NumField() && err == nil; i++ {
		switch f := v.Type().Field(i); {
		case f.Tag.Get("json") == "-":
		case f.IsExported(), f.Anonymous:
			shown, err = true, checkJSON(v.Field(i), exact)
		default:
			hidden = f.Name
		}
	}
	if err == nil && hidden != "" && (exact || !shown) {
		return fmt.Errorf("JSON would drop the unexported field %s of %v", hidden, v.Type())
	}
	return err
}

func marshalsItself(t reflect.Type) bool {
	return t.Implements(reflect.TypeFor[json.Marshaler]()) || t.Implements(reflect.TypeFor[encoding.TextMarshaler]())
}
