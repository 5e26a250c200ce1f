package remote

import (
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/service/handle/window"
)

// An offsetMap translates the offsets that the groups hold in one partition. Each is mapped to the
// target offset of the first record at or after it, or to the target's end. The map's size does not
// depend on the number of records.
type offsetMap struct {
	source []log.Offset // sorted
	target []log.Offset // the translations of a prefix of source
}

// newOffsetMap returns a map for the offsets that the groups' positions in a partition refer to.
func newOffsetMap(groups []*groupCopy, partition int) offsetMap {
	var needed []log.Offset
	for _, g := range groups {
		window.Translate(g.positions[partition], func(offset log.Offset) log.Offset {
			needed = append(needed, offset)
			return offset
		})
	}
	slices.Sort(needed)
	return offsetMap{source: slices.Compact(needed)}
}

// add records the two offsets of a record. It must be called in offset order.
func (m *offsetMap) add(source, target log.Offset) {
	for len(m.target) < len(m.source) && m.source[len(m.target)] <= source {
		m.target = append(m.target, target)
	}
}

// finish maps the offsets after the last record to the target's end.
func (m *offsetMap) finish(end log.Offset) {
	for len(m.target) < len(m.source) {
		m.target = append(m.target, end)
	}
}

// forgetFrom undoes finish, and the calls of add for records at or after a source offset.
func (m *offsetMap) forgetFrom(source log.Offset) {
	n, _ := slices.BinarySearch(m.source, source)
	m.target = m.target[:n]
}

// translate returns the target offset for one of the groups' offsets. finish must have been called.
func (m *offsetMap) translate(source log.Offset) log.Offset {
	i, _ := slices.BinarySearch(m.source, source)
	return m.target[i]
}
