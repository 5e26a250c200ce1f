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
	source    []log.Offset  // sorted
	target    []translation // for a prefix of source
	afterLast log.Offset    // target offset after the last record that was added
}

// A translation locates a source offset between two records. Its fields differ if the target has
// records between them that the source has removed.
type translation struct {
	afterPrevious log.Offset // target offset after the last record before the source offset
	next          log.Offset // target offset of the first record at or after it
}

// newOffsetMap returns a map for the offsets that the groups' positions in a partition refer to.
func newOffsetMap(groups []*groupCopy, partition int) offsetMap {
	var needed []log.Offset
	need := func(offset log.Offset) log.Offset {
		needed = append(needed, offset)
		return offset
	}
	for _, g := range groups {
		if window.Translate(g.positions[partition], need); g.wait != nil {
			g.wait.visitOffsets(partition, need)
		}
	}
	slices.Sort(needed)
	return offsetMap{source: slices.Compact(needed)}
}

// add records the two offsets of a record. It must be called in offset order.
func (m *offsetMap) add(source, target log.Offset) {
	for len(m.target) < len(m.source) && m.source[len(m.target)] <= source {
		m.target = append(m.target, translation{m.afterLast, target})
	}
	m.afterLast = target + 1
}

// finish maps the offsets after the last record to the target's end.
func (m *offsetMap) finish(end log.Offset) {
	for len(m.target) < len(m.source) {
		m.target = append(m.target, translation{m.afterLast, end})
	}
}

// clone returns a map to which records can be added independently.
func (m *offsetMap) clone() offsetMap {
	return offsetMap{m.source, slices.Clone(m.target), m.afterLast}
}

// lookup returns the translation of one of the groups' offsets. finish must have been called.
func (m *offsetMap) lookup(source log.Offset) translation {
	i, _ := slices.BinarySearch(m.source, source)
	return m.target[i]
}

func (m *offsetMap) translate(source log.Offset) log.Offset { return m.lookup(source).next }
