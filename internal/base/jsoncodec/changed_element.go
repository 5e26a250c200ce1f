package jsoncodec

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// A ChangedElementError means that an element with unknown members has left a list while a new or changed one has
// appeared. An edit looks like a replacement, so those members can be neither kept nor dropped.
type ChangedElementError struct {
	Field string // the path of such a member, as in the result of [Dropped]
}

func (e *ChangedElementError) Error() string {
	return fmt.Sprintf("an element of a list has changed, and this build lacks its field %.200s; deploy a build that has the field", e.Field)
}

// anyElement stands for an index or a map's key in a path.
const anyElement = "*"

func labelOf(parent, child *treeNode) string {
	if parent.kind == reflect.Struct {
		return child.name
	}
	return anyElement
}

// checkUnpaired sets m.err if a stored element is gone, and one of the new ones may be its changed form. sources is
// the result of pairElements.
func (m *merger) checkUnpaired(stored []treeNode, sources []int) {
	if m.err != nil || !slices.Contains(sources, noSource) {
		return
	}
	continued := make([]bool, len(stored))
	for _, source := range sources {
		if source != noSource && source < len(stored) {
			continued[source] = true
		}
	}
	for i := range stored {
		if continued[i] {
			continue
		}
		if path := findUnknownValue(&stored[i]); path != nil {
			slices.Reverse(path)
			m.err = &ChangedElementError{Field: strings.Join(slices.Concat(m.path, path), ".")}
			return
		}
	}
}

// findUnknownValue returns the path, innermost first, of an unknown member in n that is not empty, or nil.
func findUnknownValue(n *treeNode) []string {
	for i := range n.children {
		child := &n.children[i]
		if child.unknown && !isEmptyValue(child.text) {
			return []string{child.name}
		}
		if !child.hasUnknown {
			continue
		}
		if path := findUnknownValue(child); path != nil {
			return append(path, labelOf(n, child))
		}
	}
	return nil
}

// isEmptyValue reports whether a build that has the field reads the same without the member.
func isEmptyValue(text []byte) bool {
	const zeroTime = `"0001-01-01T00:00:00Z"`
	var value any
	return string(text) == zeroTime || (json.Unmarshal(text, &value) == nil && isEmptyJSON(value))
}
