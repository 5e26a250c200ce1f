package backlog

import (
	"cmp"
	"slices"

	"github.com/samsalog/samsa"
)

// An entryList is a set of values that are added in the order of their offsets in the wait log, and
// removed in any order. It needs a third of the memory of a map.
type entryList[T interface{ offset() samsa.Offset }] struct {
	values  []T
	removed []bool
	holes   int
}

func (l *entryList[T]) len() int { return len(l.values) - l.holes }

func (l *entryList[T]) add(v T) { l.values, l.removed = append(l.values, v), append(l.removed, false) }

func (l *entryList[T]) find(at samsa.Offset) (i int, ok bool) {
	i, ok = slices.BinarySearchFunc(l.values, at, func(v T, at samsa.Offset) int { return cmp.Compare(v.offset(), at) })
	return i, ok && !l.removed[i]
}

// remove reports whether the list had a value at the offset.
func (l *entryList[T]) remove(at samsa.Offset) bool {
	i, ok := l.find(at)
	if !ok {
		return false
	}
	l.removed[i] = true
	if l.holes++; l.holes > len(l.values)/2 {
		l.compact()
	}
	return true
}

// compact closes the holes, and returns the values.
func (l *entryList[T]) compact() []T {
	n := 0
	for i, v := range l.values {
		if !l.removed[i] {
			l.values[n] = v
			n++
		}
	}
	l.truncate(n)
	return l.values
}

// truncate makes the first n elements of values the whole list.
func (l *entryList[T]) truncate(n int) {
	clear(l.values[n:])
	l.values, l.removed, l.holes = l.values[:n], l.removed[:n], 0
	clear(l.removed)
}
