package jsoncodec

import (
	"cmp"
	"encoding/json"
	"reflect"
	"slices"
)

// A field is a field of a struct that encoding/json encodes and decodes.
type field struct {
	name   string
	key    string // name as a JSON string; set by structFields
	index  []int  // has several elements if the field is promoted from an embedded struct
	typ    reflect.Type
	tagged bool // name comes from the tag

	omitEmpty, omitZero bool
	quoted              bool // the option "string" applies

	fallback    bool // the field has no name, and holds the members that belong to no other field
	unsupported bool // encoding/json rejects the struct because of the option "format"
}

// structFields returns the fields of a struct in the order of their encoding.
func structFields(t reflect.Type) []field {
	all := appendFields(nil, t, nil, nil)
	var named, fallback []field
	for _, f := range all {
		switch {
		case slices.ContainsFunc(all, f.isHiddenBy):
		case f.fallback:
			fallback = append(fallback, f)
		default:
			key, _ := marshalPlain(f.name) // a string cannot fail
			f.key = string(key)
			named = append(named, f)
		}
	}
	return append(named, fallback...)
}

// isHiddenBy applies the rule of encoding/json for fields with one name: the least nested one wins, then a
// tagged one, and a tie hides both.
func (f field) isHiddenBy(other field) bool {
	if other.name != f.name || slices.Equal(other.index, f.index) {
		return false
	}
	return len(other.index) < len(f.index) || len(other.index) == len(f.index) && (other.tagged || !f.tagged)
}

// appendFields appends the fields of t, which is embedded at index in the structs of outer.
func appendFields(all []field, t reflect.Type, index []int, outer []reflect.Type) []field {
	if slices.Contains(outer, t) {
		return all
	}
	for i := range t.NumField() {
		sf := t.Field(i)
		target := sf.Type
		if target.Kind() == reflect.Pointer && target.Name() == "" {
			target = target.Elem()
		}
		embedsStruct := sf.Anonymous && target.Kind() == reflect.Struct
		tag := sf.Tag.Get("json")
		if tag == "-" || !sf.IsExported() && !embedsStruct {
			continue
		}
		name, options := parseTag(tag)
		path := append(slices.Clip(index), i)
		embeds := name == "" && slices.Contains(options, "embed")
		switch {
		case name == "" && embedsStruct, embeds && target.Kind() == reflect.Struct:
			all = appendFields(all, target, path, append(outer, t))
		case embeds && holdsMembers(target):
			all = append(all, field{index: path, typ: sf.Type, fallback: true})
		default:
			all = append(all, field{
				name: cmp.Or(name, sf.Name), index: path, typ: sf.Type, tagged: name != "",
				omitEmpty: slices.Contains(options, "omitempty"), omitZero: slices.Contains(options, "omitzero"),
				quoted:      slices.Contains(options, "string") && isScalar(target.Kind()),
				unsupported: slices.Contains(options, "format"),
			})
		}
	}
	return all
}

func (f field) isFallback() bool { return f.fallback }

// holdsMembers reports whether a field of type t can be a struct's fallback.
func holdsMembers(t reflect.Type) bool {
	return t == reflect.TypeFor[json.RawMessage]() || t.Kind() == reflect.Map && t.Key().Kind() == reflect.String
}

func isScalar(k reflect.Kind) bool {
	return k >= reflect.Bool && k <= reflect.Float64 || k == reflect.String
}

type zeroReporter interface{ IsZero() bool }

// omits reports whether the field's options leave its value out.
func (f field) omits(v reflect.Value) bool {
	return f.omitEmpty && isEmpty(v) || f.omitZero && isZero(v)
}

func isEmpty(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Array, reflect.Map, reflect.Slice:
		return v.Len() == 0
	case reflect.Struct:
		return false
	default:
		return v.IsZero()
	}
}

func isZero(v reflect.Value) bool {
	switch t := v.Type(); {
	case implements[zeroReporter](t):
		if t.Kind() == reflect.Interface && !v.IsNil() {
			v = v.Elem()
		}
		if (v.Kind() == reflect.Interface || v.Kind() == reflect.Pointer) && v.IsNil() {
			return true
		}
	case implements[zeroReporter](reflect.PointerTo(t)):
		v = pointerToCopy(v)
	default:
		return v.IsZero()
	}
	reporter, _ := reflect.TypeAssert[zeroReporter](v)
	return reporter.IsZero()
}

func implements[I any](t reflect.Type) bool { return t.Implements(reflect.TypeFor[I]()) }

func pointerToCopy(v reflect.Value) reflect.Value {
	p := reflect.New(v.Type())
	p.Elem().Set(v)
	return p
}
