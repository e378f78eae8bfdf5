package digest

import (
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// This file follows the newer methods, which encoding/json calls since Go 1.27: it prefers MarshalJSONTo to MarshalJSON,
// and AppendText to MarshalText. So the AppendText of an embedded *big.Rat overrides the struct's own MarshalText (E7).
//
// Records of v0.9 have only the marks of the older methods, also on Go 1.27. Their values stay accepted, and keep those marks.

// newerMethodOf returns the newer method that writes a value. It returns none if the older rules see the same fields.
func newerMethodOf(v reflect.Value, l *layout, p position) (newer method) {
	m := l.methodsAt(p)
	switch {
	case m.encoder.marshaler != nil && !p.key && !declines(v):
		newer = m.encoder
	case m.older.marshaler == jsonMarshaler && !p.key, p.key && v.Kind() == reflect.String:
	default:
		newer = m.appender
	}
	if newer.promoted && m.older.promoted && !slices.ContainsFunc(l.own, func(f field) bool {
		return provides(f.StructField, newer.marshaler) != provides(f.StructField, m.older.marshaler)
	}) {
		return method{}
	}
	return newer
}

// declines reports whether the method MarshalJSONTo leaves a value to the next method, or to the default encoding.
func declines(v reflect.Value) bool {
	_, err := writtenBy(withAddress(v), jsonEncoder)
	return errors.Is(err, errors.ErrUnsupported)
}

// walkNewer inspects a value that a newer method writes. v has an address.
func (in *inspection) walkNewer(v reflect.Value, l *layout, newer method, p position) {
	if !in.exact && !newer.promoted {
		return
	}
	switch older := in.tryOlder(v, l, p); {
	case older.err == nil:
		in.types, in.hidden, in.overridden = older.types, older.hidden, older.overridden
		in.walkOverridden(v, newer.marshaler, p)
	case in.trial: // the outermost trial has failed too. If it went on, it would follow every cycle in every order
		in.err = older.err
	case newer.promoted:
		in.walkPromoted(v, l.own, newer.marshaler, p)
	}
}

// maxTrialDepth ends a trial in a cycle. json.Marshal has not refused that cycle, because it has not seen these fields.
const maxTrialDepth = 2000

// tryOlder returns the inspection as it would be if no newer method wrote the value.
func (in *inspection) tryOlder(v reflect.Value, l *layout, p position) *inspection {
	older := *in
	if !in.trial {
		older.trial, older.depth = true, 0
	}
	older.walkOlder(v, l, p)
	return &older
}

// walkOverridden records what a struct loses if its newer method comes from an embedded field. It refuses nothing.
func (in *inspection) walkOverridden(v reflect.Value, marshaler reflect.Type, p position) {
	for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	if v.Kind() != reflect.Struct {
		return
	}
	v, l := withAddress(v), layoutOf(v.Type())
	if !methodOf(v.Type(), true, marshaler).promoted {
		return
	}
	if own := ownOlderMarshaler(v.Type(), l, p); own != nil {
		in.overrideMethod(v, own, marshaler)
		return
	}
	providers := countProviders(l.own, marshaler)
	for _, f := range l.own {
		value, isProvider := f.valueIn(v), provides(f.StructField, marshaler)
		in.at(func() string { return f.route }, func() {
			if isProvider && (providers == 1 || in.exact) {
				in.walkOverridden(value, marshaler, p)
			}
			if (!isProvider || providers > 1) && !f.excluded() {
				in.overrideField(&f, value)
			}
		})
	}
}

// walkKey records what a map's key loses if it has its own MarshalJSON. JSON writes a key with MarshalText, which may
// come from an embedded field. This is so on every Go, but records of v0.9 have no marks for it.
func (in *inspection) walkKey(v reflect.Value, l *layout, p position) {
	if in.exact && v.Kind() == reflect.Struct && l.methodsAt(p).older == (method{jsonMarshaler, false}) {
		in.walkOverridden(v, textMarshaler, p)
	}
}

// walkEmbedOption records a field with the option embed. Since Go 1.27, JSON merges its fields into the struct around
// it, and drops those whose names clash.
func (in *inspection) walkEmbedOption(f *field, value reflect.Value) {
	if jsonEncoder != nil && in.exact && f.merged {
		in.overrideField(f, value)
	}
}

// ownOlderMarshaler returns the older method that was written for this struct itself, or nil.
func ownOlderMarshaler(t reflect.Type, l *layout, p position) reflect.Type {
	own := l.methodsAt(p).older
	if p.key {
		if text := methodOf(t, p.addressable, textMarshaler); text.marshaler != nil && !text.promoted {
			own = text
		}
	}
	if own.promoted {
		return nil
	}
	return own.marshaler
}

// overrideMethod records what a struct's own method would have written. That method says which fields count, so a
// field that it leaves out, such as a cache, may still differ in a retry.
func (in *inspection) overrideMethod(v reflect.Value, own, newer reflect.Type) {
	meant, err := writtenBy(v, own)
	if in.exact {
		in.note(&in.overridden, string(meant))
	} else if written, _ := writtenBy(v, newer); err == nil && !v.IsZero() && !bytes.Equal(meant, written) {
		in.dropped = fmt.Sprintf("what the method %s of %v writes (an embedded field's %s overrides it, so give the type that method too)",
			own.Method(0).Name, v.Type(), newer.Method(0).Name)
	}
}

// overrideField records a field beside the embedded one. A field that cannot become JSON, such as a function, counts
// as empty.
func (in *inspection) overrideField(f *field, value reflect.Value) {
	if !in.exact {
		in.hide(f, value)
		return
	}
	text, _ := withoutPanic(func() ([]byte, error) { return json.Marshal(value.Addr().Interface()) })
	in.note(&in.overridden, string(text))
}

// writtenBy returns the JSON that one marshaler writes for a value that has an address.
func writtenBy(v reflect.Value, marshaler reflect.Type) ([]byte, error) {
	quoted := func(text []byte, err error) ([]byte, error) {
		if err != nil {
			return nil, err
		}
		return json.Marshal(string(text))
	}
	return withoutPanic(func() ([]byte, error) {
		switch value := v.Addr().Interface(); marshaler {
		case jsonMarshaler:
			return value.(json.Marshaler).MarshalJSON()
		case textMarshaler:
			return quoted(value.(encoding.TextMarshaler).MarshalText())
		case textAppender:
			return quoted(value.(encoding.TextAppender).AppendText(nil))
		default:
			return callEncoder(value)
		}
	})
}

// withoutPanic returns the JSON of write, in its canonical form if it has one. write calls methods that json.Marshal
// has not called, such as those of a field with omitzero, and they may panic for a nil pointer.
func withoutPanic(write func() ([]byte, error)) (text []byte, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			text, err = nil, fmt.Errorf("a marshaler panicked: %v", cause)
		}
	}()
	if text, err = write(); err != nil {
		return nil, err
	}
	if canonical, ok := canonicalJSON(text, exactNumbers); ok {
		return canonical, nil
	}
	return text, nil
}

// useKeyOfJSON puts a map's key into the paths as the JSON has it. Stored marks depend on keyText, but it prints the
// addresses in a key that has only AppendText, and those differ in a retry.
func useKeyOfJSON(findings []finding, key reflect.Value) {
	if len(findings) == 0 {
		return
	}
	entry := reflect.MakeMap(reflect.MapOf(key.Type(), reflect.TypeFor[bool]()))
	entry.SetMapIndex(key, reflect.ValueOf(true))
	text, _ := withoutPanic(func() ([]byte, error) { return json.Marshal(entry.Interface()) })
	for i := range findings {
		findings[i].path = strings.Replace(findings[i].path, keyText(key), string(text), 1)
	}
}
