package digest

import (
	"cmp"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"unicode/utf8"
)

// CheckValue finds data that json.Marshal silently drops from a value. A loss that changes the value's meaning is an
// error. Any other loss is only described in dropped, because a result often has private fields on purpose.
func CheckValue(value any) (dropped string, err error) {
	var in inspection
	in.walk(reflect.ValueOf(value), position{})
	return in.dropped, in.err
}

// inspection follows encoding/json through a value, and notes what the JSON does not show (E7).
type inspection struct {
	exact  bool // it is a fingerprint, so every part counts
	path   []string
	hiding int // how many hidden fields the path has

	trial bool // see tryOlder
	depth int  // of the value that a trial has reached

	types, hidden []finding // of a fingerprint
	overridden    []finding // of a fingerprint: what newer.go finds
	dropped       string    // of a value
	err           error
}

var errContainsItself = errors.New("it contains itself")

type finding struct{ path, text string }

type position struct {
	addressable bool // encoding/json calls methods that have a pointer as their receiver
	open        bool // no named type around the value determines its type
	key         bool // of a map, so encoding/json calls only the methods that write text
}

func (in *inspection) note(list *[]finding, text string) {
	*list = append(*list, finding{strings.Join(in.path, "/"), text})
}

// at calls do with one more step in the path. Only a fingerprint needs paths, so step is called only then.
func (in *inspection) at(step func() string, do func()) {
	if !in.exact {
		do()
		return
	}
	in.path = append(in.path, step())
	do()
	in.path = in.path[:len(in.path)-1]
}

// skips reports whether walk would find nothing in v, because it is a number, a bool or valid text of a predeclared type.
// Most values are, and their paths and layouts took most of the time of a walk. A trial must count each level.
func (in *inspection) skips(v reflect.Value) bool {
	if v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	kind := v.Kind()
	if in.trial || int(kind) >= len(predeclared) || predeclared[kind] == nil || v.Type() != predeclared[kind] {
		return false
	}
	return kind != reflect.String || utf8.ValidString(v.String())
}

var predeclared = func() (byKind [reflect.String + 1]reflect.Type) {
	for _, zero := range []any{false, "", 0, int32(0), int64(0), uint(0), uint32(0), uint64(0), float32(0), 0.0} {
		byKind[reflect.TypeOf(zero).Kind()] = reflect.TypeOf(zero)
	}
	return byKind
}()

func (in *inspection) walk(v reflect.Value, p position) {
	switch {
	case in.err != nil, !v.IsValid():
		return
	case in.trial && in.depth > maxTrialDepth:
		in.err = errContainsItself
		return
	}
	in.depth++
	switch v.Kind() {
	case reflect.Pointer:
		in.walk(v.Elem(), position{addressable: true, open: p.open, key: p.key})
	case reflect.Interface:
		in.walk(v.Elem(), position{open: in.exact, key: p.key})
	default:
		in.walkConcrete(v, p)
	}
	in.depth--
}

func (in *inspection) walkConcrete(v reflect.Value, p position) {
	t := v.Type()
	if p.open && t.PkgPath() != "" && t != reflect.TypeFor[json.RawMessage]() && t != reflect.TypeFor[json.Number]() {
		in.note(&in.types, t.Name()) // without the package, so that the type can move
		p.open = false
	}
	l := layoutOf(t)
	if newer := newerMethodOf(v, l, p); newer.marshaler != nil {
		in.walkNewer(withAddress(v), l, newer, p)
		return
	}
	in.walkOlder(v, l, p)
	if p.key {
		in.walkKey(v, l, p)
	}
}

// walkOlder inspects a value as Go 1.26 writes it: with MarshalJSON, with MarshalText, or by its parts.
func (in *inspection) walkOlder(v reflect.Value, l *layout, p position) {
	switch m := l.methodsAt(p).older; {
	case m.promoted:
		in.walkPromoted(withAddress(v), l.own, m.marshaler, p)
	case m.marshaler == nil:
		in.walkParts(v, l, p)
	}
}

func (in *inspection) walkParts(v reflect.Value, l *layout, p position) {
	switch v.Kind() {
	case reflect.String:
		if utf8.ValidString(v.String()) {
			return
		}
		if in.dropped = "the bytes of a string that is not UTF-8"; in.exact {
			in.err = errors.New("it has a string that is not UTF-8: use []byte")
		}
	case reflect.Slice, reflect.Array:
		p.addressable = p.addressable || v.Kind() == reflect.Slice
		for i := 0; i < v.Len() && v.Type().Elem() != reflect.TypeFor[byte](); i++ {
			if item := v.Index(i); !in.skips(item) {
				in.at(func() string { return strconv.Itoa(i) }, func() { in.walk(item, p) })
			}
		}
	case reflect.Map:
		for key, item := range v.Seq2() {
			if in.skips(key) && in.skips(item) {
				continue
			}
			before := len(in.overridden)
			in.at(func() string { return keyText(key) }, func() {
				in.at(func() string { return "key" }, func() { in.walk(key, position{open: p.open, key: true}) })
				in.walk(item, position{open: p.open})
			})
			useKeyOfJSON(in.overridden[before:], key)
		}
	case reflect.Struct:
		in.walkFields(withAddress(v), l, p)
	}
}

func keyText(key reflect.Value) string {
	switch m, ok := key.Interface().(encoding.TextMarshaler); {
	case key.Kind() == reflect.String:
		return strconv.Quote(key.String())
	case ok && (key.Kind() != reflect.Pointer || !key.IsNil()):
		text, _ := m.MarshalText() // json.Marshal has had no error
		return strconv.Quote(string(text))
	}
	return fmt.Sprintf(`"%d"`, key.Interface())
}

// walkPromoted inspects a struct whose marshaler comes from an embedded field. The JSON then has only that field.
func (in *inspection) walkPromoted(v reflect.Value, fields []field, marshaler reflect.Type, p position) {
	providers := countProviders(fields, marshaler)
	for _, f := range fields {
		switch value := f.valueIn(v); {
		case provides(f.StructField, marshaler) && providers == 1:
			in.walk(value, p)
		case f.excluded():
		case !in.exact && f.IsExported() && !value.IsZero():
			in.err = cmp.Or(in.err, fmt.Errorf("JSON would drop the field %s of %v, because an embedded field has the method %s: give that field a name",
				f.Name, v.Type(), marshaler.Method(0).Name))
		default:
			in.hide(&f, value)
		}
	}
}

func (in *inspection) walkFields(v reflect.Value, l *layout, p position) {
	for i := range l.flat {
		f := &l.flat[i]
		switch value := f.valueIn(v); {
		case !value.IsValid(): // it is behind a nil pointer
		case f.name != "" && !f.merged && in.skips(value):
		case f.name != "":
			inner := position{addressable: p.addressable || f.behindPointer, open: p.open}
			in.at(func() string { return f.name }, func() {
				in.walk(value, inner)
				in.walkEmbedOption(f, value)
			})
		case f.IsExported(), f.Anonymous:
			in.hide(f, value)
		case f.within != nil:
			in.hide(f.within, f.within.valueIn(v))
		case in.exact, !l.shown:
			in.err = cmp.Or(in.err, fmt.Errorf("JSON would drop the unexported field %s of %v", f.Name, f.owner))
		default:
			in.hide(f, value)
		}
	}
}

// hide records a field that the JSON omits. For a fingerprint it also records the field's value.
func (in *inspection) hide(f *field, value reflect.Value) {
	if !in.exact {
		if !value.IsZero() {
			in.dropped = fmt.Sprintf("the field %s of %v", f.Name, f.owner)
		}
		return
	}
	text, err := canonicalOf(value.Addr().Interface())
	if in.hiding++; err == nil && in.hiding > maxJSONDepth {
		err = errContainsItself
	}
	if err != nil {
		in.err = cmp.Or(in.err, fmt.Errorf("JSON would drop the field %s of %v: %w", f.Name, f.owner, err))
	}
	in.at(func() string { return f.route }, func() {
		in.note(&in.hidden, string(text))
		in.walk(value, position{addressable: true})
	})
	in.hiding--
}
