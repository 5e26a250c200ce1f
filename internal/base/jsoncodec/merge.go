package jsoncodec

import (
	"encoding/binary"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
)

// Merger returns [KeepUnknown] for one type.
func Merger(t reflect.Type) func(stored, updated []byte) ([]byte, error) {
	return func(stored, updated []byte) ([]byte, error) { return KeepUnknown(t, stored, updated) }
}

// KeepUnknown returns updated, an encoded value of type t, with the members of stored that belong to
// no field of their struct, at any depth. Its time is linear in the size of the values.
//
// A part that the update has removed or set to null loses its unknown members. So does a type with a
// marshaler, an unmarshaler or a fallback field, which may use members that no field names. An element of a
// list keeps those of the stored element with equal known fields; see [ChangedElementError] for the others.
// If either value is not JSON, the result is updated.
func KeepUnknown(t reflect.Type, stored, updated []byte) ([]byte, error) {
	found := surveyOf(t, stored)
	if found == nil || !found.outline.hasUnknown || !json.Valid(updated) {
		return updated, nil
	}
	outline := &found.outline
	storedTree := parseTree(t, stored, outline)
	updatedTree := parseTree(t, updated, outline)
	loaded := storedTree
	if outline.kind == reflect.Slice || len(outline.children) > 0 { // only nested members depend on the loaded form
		if encoded := reencode(t, stored); encoded != nil { // otherwise the codec's own decoder has migrated the value
			loaded = parseTree(t, encoded, outline)
		}
	}
	m := merger{out: make([]byte, 0, max(len(stored), len(updated))), classes: make(map[string]int)}
	m.merge(storedTree, loaded, updatedTree)
	if m.err != nil {
		return nil, m.err
	}
	return m.out, nil
}

// reencode returns the encoding of the value that stored decodes to, or nil if there is none.
func reencode(t reflect.Type, stored []byte) []byte {
	value := reflect.New(t)
	if json.Unmarshal(stored, value.Interface()) != nil {
		return nil
	}
	encoded, err := Marshal(value.Elem().Interface())
	if err != nil {
		return nil
	}
	return encoded
}

// A merger writes the result of [KeepUnknown]. Its methods take three forms of one part: as it is
// stored, as this build has loaded it, and as it is after the update. loaded is nil if this build's
// encoding omits the part.
type merger struct {
	out     []byte
	path    []string             // the names of the members that are being merged
	err     *ChangedElementError // the first
	classes map[string]int       // by signature; see classOf
}

// merge writes one part. stored is nil if the part is new.
func (m *merger) merge(stored, loaded, updated *treeNode) {
	switch {
	case stored == nil || !stored.hasUnknown || stored.kind != updated.kind:
		m.out = append(m.out, updated.text...)
	case updated.kind == reflect.Slice:
		m.mergeList(stored, loaded, updated)
	default:
		m.mergeObject(stored, loaded, updated)
	}
}

func (m *merger) mergeObject(stored, loaded, updated *treeNode) {
	remaining := stored.members()
	loadedMembers := loaded.members()
	m.out = append(m.out, '{')
	for i := range updated.children {
		member := &updated.children[i]
		m.writeKey(member)
		m.path = append(m.path, labelOf(updated, member))
		m.merge(remaining[member.name], loadedMembers[member.name], member)
		m.path = m.path[:len(m.path)-1]
		delete(remaining, member.name)
	}
	maps.DeleteFunc(remaining, func(name string, member *treeNode) bool {
		// A field with omitzero is absent before and after the update if only its unknown members
		// have values. The update has not cleared it.
		untouched := stored.kind == reflect.Struct && member.hasUnknown && loadedMembers[name] == nil
		return !member.unknown && !untouched
	})
	for _, name := range slices.Sorted(maps.Keys(remaining)) {
		m.writeKey(remaining[name])
		m.out = append(m.out, remaining[name].text...)
	}
	m.out = append(m.out, '}')
}

// members returns the children of an object by name. n may be nil.
func (n *treeNode) members() map[string]*treeNode {
	if n == nil {
		return nil
	}
	members := make(map[string]*treeNode, len(n.children))
	for i := range n.children {
		members[n.children[i].name] = &n.children[i]
	}
	return members
}

func (m *merger) writeKey(member *treeNode) {
	m.out = appendSeparator(m.out)
	m.out = append(m.out, member.key...)
	m.out = append(m.out, ':')
}

func (m *merger) mergeList(stored, loaded, updated *treeNode) {
	before := stored.children
	if loaded != nil && loaded.kind == reflect.Slice {
		before = loaded.children // an array may differ in length from the stored one
	}
	sources := m.pairElements(before, updated.children)
	m.path = append(m.path, anyElement)
	m.checkUnpaired(stored.children[:min(len(stored.children), len(before))], sources)
	m.out = append(m.out, '[')
	for i, source := range sources {
		if i > 0 {
			m.out = append(m.out, ',')
		}
		if source == noSource || source >= len(stored.children) {
			m.out = append(m.out, updated.children[i].text...)
		} else {
			m.merge(&stored.children[source], &before[source], &updated.children[i])
		}
	}
	m.out = append(m.out, ']')
	m.path = m.path[:len(m.path)-1]
}

const noSource = -1

// pairElements returns, for each element of after, the index of the one of before that it continues,
// or noSource. That is an element with equal known fields.
func (m *merger) pairElements(before, after []treeNode) []int {
	sources := slices.Repeat([]int{noSource}, len(after))
	taken := make([]bool, len(before))
	pair := func(i, source int) {
		sources[i] = source
		taken[source] = true
	}
	pairIfEqual := func(i, source int) bool {
		ok := sources[i] == noSource && !taken[source] && m.classOf(&after[i]) == m.classOf(&before[source])
		if ok {
			pair(i, source)
		}
		return ok
	}

	// Among several equal elements, the one that has stayed in place comes first.
	sameLength := len(before) == len(after)
	common := min(len(before), len(after))
	for i := range common {
		if !pairIfEqual(i, i) && !sameLength {
			break
		}
	}
	for i := range common {
		if !pairIfEqual(len(after)-1-i, len(before)-1-i) {
			break
		}
	}

	moved := make(map[int][]int) // the indexes in before, by class
	for source := range before {
		if !taken[source] {
			class := m.classOf(&before[source])
			moved[class] = append(moved[class], source)
		}
	}
	for i := range after {
		class := m.classOf(&after[i])
		if equal := moved[class]; sources[i] == noSource && len(equal) > 0 {
			pair(i, equal[0])
			moved[class] = equal[1:]
		}
	}
	return sources
}

// classOf returns a number that two nodes share if their known parts are equal. A signature has the
// classes of the children in place of their text, so nested lists do not read that text again.
func (m *merger) classOf(n *treeNode) int {
	if n.class != 0 {
		return n.class
	}
	signature := n.text
	if n.kind != reflect.Invalid {
		signature = []byte{0, byte(n.kind)} // no leaf begins with a zero
		for i := range n.children {
			if child := &n.children[i]; !child.unknown {
				signature = binary.AppendUvarint(signature, uint64(m.classOf(child)))
				signature = append(signature, child.key...)
			}
		}
	}
	n.class = m.classes[string(signature)]
	if n.class == 0 {
		n.class = len(m.classes) + 1
		m.classes[string(signature)] = n.class
	}
	return n.class
}
