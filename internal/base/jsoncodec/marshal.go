package jsoncodec

import (
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
)

// maxDepth ends the traversal of a cyclic value. It covers every value that the decoder accepts, which has
// up to 10,000 levels, with a pointer and an interface on each.
const maxDepth = 30_000

var errTooDeep = errors.New("the value is nested too deeply")

// Marshal is like [json.Marshal], but does not escape HTML, and also calls a marshaler with a pointer
// receiver on a value that is not addressable, if the type has the matching unmarshaler. encoding/json skips
// such a marshaler, although its decoder calls the unmarshaler.
func Marshal(value any) ([]byte, error) {
	if v := reflect.ValueOf(value); missesMarshaler(v, 0) {
		if b, err := encode(v, 0); err != errTooDeep { // otherwise encoding/json describes the cycle
			return b, err
		}
	}
	return marshalPlain(value)
}

func marshalPlain(value any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false) // keep the records readable
	err := e.Encode(value)
	return bytes.TrimSuffix(b.Bytes(), []byte("\n")), err
}

// classify says whether encoding/json skips the marshaler of v itself, and else whether it may skip one in
// a part of v.
func classify(v reflect.Value) (info *typeInfo, skipped, descend bool) {
	info = infoOf(v.Type())
	switch {
	case !v.CanInterface(): // an unexported embedded struct with a tag, of which only the fields are accessible
		return info, false, true
	case !info.mayMissMarshaler, v.CanAddr() && info.pointerMarshaler:
		return info, false, false
	case info.pointerJSON || info.pointerText:
		return info, true, false
	}
	return info, false, true
}

// missesMarshaler reports whether encoding/json would skip a marshaler in v, or v may be cyclic.
func missesMarshaler(v reflect.Value, depth int) bool {
	if !v.IsValid() || depth > maxDepth {
		return v.IsValid()
	}
	info, skipped, descend := classify(v)
	if !descend {
		return skipped
	}
	switch v.Kind() {
	case reflect.Struct:
		for _, f := range info.fields {
			if part, err := v.FieldByIndexErr(f.index); err == nil && missesMarshaler(part, depth+1) {
				return true
			}
		}
	case reflect.Map:
		if hasPointerTextKeys(v.Type()) {
			return true
		}
		for entries := v.MapRange(); entries.Next(); {
			if missesMarshaler(entries.Value(), depth+1) {
				return true
			}
		}
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			if missesMarshaler(v.Index(i), depth+1) {
				return true
			}
		}
	default:
		return missesMarshaler(v.Elem(), depth+1)
	}
	return false
}

// hasPointerTextKeys is false for keys that are strings, on which encoding/json calls no marshaler at all.
func hasPointerTextKeys(t reflect.Type) bool {
	key := t.Key()
	return key.Kind() != reflect.String && !implements[encoding.TextMarshaler](key) &&
		implements[encoding.TextMarshaler](reflect.PointerTo(key)) && implements[encoding.TextUnmarshaler](reflect.PointerTo(key))
}

// encode leaves each part of v to encoding/json, unless that may skip a marshaler in it.
func encode(v reflect.Value, depth int) ([]byte, error) {
	if !v.IsValid() {
		return []byte("null"), nil
	}
	switch info, skipped, descend := classify(v); {
	case depth > maxDepth:
		return nil, errTooDeep
	case skipped && info.pointerJSON:
		return marshalPlain(pointerToCopy(v).Interface())
	case skipped: // the pointer may also have a MarshalJSON without a counterpart
		text, err := marshalText(v)
		if err != nil {
			return nil, err
		}
		return marshalPlain(text)
	case !descend:
		return marshalPlain(interfaceOf(v))
	case v.Kind() == reflect.Struct:
		return encodeStruct(v, info.fields, depth)
	case v.Kind() == reflect.Pointer, v.Kind() == reflect.Interface:
		return encode(v.Elem(), depth+1)
	case v.Kind() != reflect.Array && v.IsNil():
		return []byte("null"), nil
	case v.Kind() == reflect.Map:
		return encodeMap(v, depth)
	}
	return encodeList(v, depth)
}

// interfaceOf preserves the addressability of v, on which the output of encoding/json depends.
func interfaceOf(v reflect.Value) any {
	if v.CanAddr() {
		v = v.Addr()
	}
	return v.Interface()
}

func marshalText(v reflect.Value) (string, error) {
	m, _ := reflect.TypeAssert[encoding.TextMarshaler](pointerToCopy(v))
	text, err := m.MarshalText()
	return string(text), err
}

func encodeStruct(v reflect.Value, fields []field, depth int) ([]byte, error) {
	out := []byte{'{'}
	for _, f := range fields {
		if f.unsupported {
			return nil, fmt.Errorf("member %s of %v has the option format, which encoding/json does not support", f.key, v.Type())
		}
		part, err := v.FieldByIndexErr(f.index)
		if err != nil || f.omits(part) { // the error is a nil pointer to an embedded struct
			continue
		}
		var b []byte
		if f.quoted {
			b, err = encodeQuoted(part)
		} else {
			b, err = encode(part, depth+1)
		}
		switch {
		case err != nil:
			return nil, err
		case f.fallback:
			return appendFallback(out, b) // it is the last field
		}
		out = appendMember(out, f.key, b)
	}
	return append(out, '}'), nil
}

// encodeQuoted leaves a field with the option "string" to encoding/json, in a struct of its own. A further
// marshaler would omit the quotes that the decoder expects.
//
// The decoder passes the quotes on to the unmarshaler. They then remain only if that accepts them,
// which keeps the value readable for a build with an earlier Go.
func encodeQuoted(v reflect.Value) ([]byte, error) {
	holder := reflect.New(reflect.StructOf([]reflect.StructField{{Name: "V", Type: v.Type(), Tag: `json:",string"`}}))
	holder.Elem().Field(0).Set(v)
	value := holder.Interface()
	if !v.CanAddr() {
		value = holder.Elem().Interface()
	}
	b, err := marshalPlain(value)
	if _, skipped, _ := classify(v); skipped && !decodesTo(b, holder.Elem()) {
		b, err = marshalPlain(holder.Interface())
	}
	if err != nil {
		return nil, err
	}
	return b[len(`{"V":`) : len(b)-len(`}`)], nil
}

// decodesTo reports whether b is an encoding of v, which must be comparable.
func decodesTo(b []byte, v reflect.Value) bool {
	decoded := reflect.New(v.Type())
	return json.Unmarshal(b, decoded.Interface()) == nil && decoded.Elem().Equal(v)
}

// appendFallback completes an object that lacks its closing brace with the members of another one.
func appendFallback(object, fallback []byte) ([]byte, error) {
	members, isObject := bytes.CutPrefix(fallback, []byte("{"))
	switch {
	case string(fallback) == "null", string(fallback) == "{}":
		return append(object, '}'), nil
	case !isObject:
		return nil, fmt.Errorf("the embedded value %.40q is no JSON object", fallback)
	}
	return append(appendSeparator(object), members...), nil
}

// appendMember extends an object that lacks its closing brace.
func appendMember(object []byte, quotedName string, value []byte) []byte {
	object = appendSeparator(object)
	return append(append(append(object, quotedName...), ':'), value...)
}

func appendSeparator(object []byte) []byte {
	if object[len(object)-1] == '{' {
		return object
	}
	return append(object, ',')
}

// encodeMap leaves the conversion and the order of the keys to encoding/json.
func encodeMap(v reflect.Value, depth int) ([]byte, error) {
	keyType, textKeys := v.Type().Key(), hasPointerTextKeys(v.Type())
	if textKeys {
		keyType = reflect.TypeFor[string]()
	}
	out := reflect.MakeMapWithSize(reflect.MapOf(keyType, reflect.TypeFor[json.RawMessage]()), v.Len())
	for key, value := range v.Seq2() {
		b, err := encode(value, depth+1)
		if err == nil && textKeys {
			var text string
			text, err = marshalText(key)
			key = reflect.ValueOf(text)
		}
		if err != nil {
			return nil, err
		}
		out.SetMapIndex(key, reflect.ValueOf(json.RawMessage(b)))
	}
	return marshalPlain(out.Interface())
}

func encodeList(v reflect.Value, depth int) ([]byte, error) {
	out := []byte{'['}
	for i := range v.Len() {
		b, err := encode(v.Index(i), depth+1)
		if err != nil {
			return nil, err
		}
		if i > 0 {
			out = append(out, ',')
		}
		out = append(out, b...)
	}
	return append(out, ']'), nil
}
