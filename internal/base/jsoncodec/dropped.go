package jsoncodec

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// plainType returns t without its pointers, or nil if the type does not determine the encoding.
func plainType(t reflect.Type) reflect.Type {
	for t != nil && t.Kind() == reflect.Pointer && t.Name() == "" {
		t = t.Elem()
	}
	if t == nil {
		return nil
	}
	if info := infoOf(t); info.valueMarshaler || info.unmarshaler || slices.ContainsFunc(info.fields, field.isFallback) {
		return nil
	}
	return t
}

// maxPrefixBytes limits the paths of a deeply nested value, whose total size would be quadratic.
const maxPrefixBytes = 200

// Dropped returns the sorted paths of the members that are lost when updated replaces stored. All three
// are encoded values of type t, and reencoded is the result of decoding and encoding stored. So a member
// that reencoded has too was removed on purpose, and does not count. Nor does one with an empty value.
//
// A path has "*" in place of an index or a map's key, as in "Items.*.Price". If a value is not JSON, the
// result is nil.
func Dropped(t reflect.Type, stored, reencoded, updated []byte) []string {
	return comparison{}.run(t, stored, reencoded, updated)
}

// DroppedByMerge is [Dropped] for the result of a merge such as [KeepUnknown]. It trusts the merge with
// the structs that the update may have moved or removed, unless they have their own encoding.
func DroppedByMerge(t reflect.Type, stored, reencoded, merged []byte) []string {
	if keepsEverything(t, stored, reencoded, merged) {
		return nil
	}
	return comparison{merged: true}.run(t, stored, reencoded, merged)
}

// keepsEverything detects the common case without decoding the values: merged has as many unknown members as
// stored, and the parts with their own encoding have been loaded unchanged.
func keepsEverything(t reflect.Type, stored, reencoded, merged []byte) bool {
	before, after := surveyOf(t, stored), surveyOf(t, merged)
	if before == nil || after == nil || before.unmatched != after.unmatched {
		return false
	}
	if before.opaque == 0 {
		return true
	}
	loaded := surveyOf(t, reencoded)
	return loaded != nil && loaded.opaque == before.opaque
}

// A comparison collects the paths of dropped members.
type comparison struct {
	merged bool
	paths  map[string]bool
}

func (c comparison) run(t reflect.Type, stored, reencoded, updated []byte) []string {
	var trees [3]any
	for i, b := range [][]byte{stored, reencoded, updated} {
		if json.Unmarshal(b, &trees[i]) != nil {
			return nil
		}
	}
	c.paths = make(map[string]bool)
	c.compare(t, "", trees[0], trees[1], trees[2])
	return slices.Sorted(maps.Keys(c.paths))
}

// compare compares one part of the values. t is nil if its type is unknown.
func (c comparison) compare(t reflect.Type, prefix string, stored, reencoded, updated any) {
	t = plainType(t)
	omitted := t != nil && reencoded == nil // its known members are zero, but it may have others
	switch stored := stored.(type) {
	case []any:
		reencoded, _ := reencoded.([]any)
		if omitted {
			reencoded = make([]any, len(stored))
		}
		if len(reencoded) != len(stored) {
			return
		}
		prefix = extendPrefix(prefix, "*")
		for i := range stored { // the call may have moved the elements, so updated says nothing
			c.compare(elementType(t), prefix, stored[i], reencoded[i], nil)
		}
	case map[string]any:
		reencoded, isObject := reencoded.(map[string]any)
		if !isObject && !omitted {
			return // a marshaler has converted the value, or an option has omitted it
		}
		updated, _ := updated.(map[string]any)
		trusted := c.merged && t != nil && updated == nil
		for name, value := range stored {
			label, partType, known := describeMember(t, name)
			if kept, ok := counterpart(name, stored, reencoded); ok || known {
				c.compare(partType, extendPrefix(prefix, label), value, kept, updated[name])
			} else if _, ok := updated[name]; !ok && !trusted && !isEmptyJSON(value) {
				c.paths[prefix+label] = true
			}
		}
	}
}

func extendPrefix(prefix, label string) string {
	if len(prefix) >= maxPrefixBytes {
		return prefix
	}
	return prefix + label[:min(len(label), maxPrefixBytes)] + "."
}

func elementType(t reflect.Type) reflect.Type {
	if t != nil && (t.Kind() == reflect.Slice || t.Kind() == reflect.Array) {
		return t.Elem()
	}
	return nil
}

// describeMember returns the label and the type of a member of t, and whether t has exactly that name.
func describeMember(t reflect.Type, name string) (label string, _ reflect.Type, known bool) {
	switch {
	case t == nil:
		return name, nil, false
	case t.Kind() == reflect.Map:
		return "*", t.Elem(), true
	}
	f, _ := infoOf(t).field(name)
	return name, f.typ, f.typ != nil && f.name == name
}

// counterpart returns the member of reencoded that has the value of a member of stored. The decoder ignores
// the case of names.
func counterpart(name string, stored, reencoded map[string]any) (any, bool) {
	if value, ok := reencoded[name]; ok {
		return value, true
	}
	for other, value := range reencoded {
		if _, taken := stored[other]; !taken && strings.EqualFold(other, name) {
			return value, true
		}
	}
	return nil, false
}

func isEmptyJSON(value any) bool {
	v := reflect.ValueOf(value)
	return !v.IsValid() || isEmpty(v)
}
