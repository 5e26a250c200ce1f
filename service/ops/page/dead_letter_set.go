package page

import (
	"hash/maphash"
	"maps"
	"slices"
	"sort"

	"github.com/samsalog/samsa"
)

var letterIDSeed = maphash.MakeSeed()

// A letterSet has the offsets of a group's dead letters, in about 50 bytes each. It does no I/O. If it
// overflows, it keeps the oldest. The zero value is empty.
type letterSet struct {
	offsets     map[uint64]samsa.Offset // by the hash of the ID
	ordered     []letterEntry           // by offset; an entry is outdated if offsets disagrees with it
	omittedFrom samsa.Offset            // of the first dead letter that did not fit, or 0; all later ones are omitted too
}

type letterEntry struct {
	offset samsa.Offset
	id     uint64
}

func (s *letterSet) len() int { return len(s.offsets) }

func (s *letterSet) hasOverflowed() bool { return s.omittedFrom > 0 }

// apply applies the next record of the topic. Any record replaces the dead letter with its key.
func (s *letterSet) apply(key []byte, offset samsa.Offset, isLetter bool, capacity int) {
	id := maphash.Bytes(letterIDSeed, key)
	s.remove(id)
	if !isLetter {
		return
	}
	if !s.hasOverflowed() && s.len() >= capacity {
		s.omittedFrom = offset
	}
	if s.hasOverflowed() {
		return
	}
	if s.offsets == nil {
		s.offsets = make(map[uint64]samsa.Offset)
	}
	s.offsets[id] = offset
	s.ordered = append(s.ordered, letterEntry{offset, id})
}

func (s *letterSet) isOutdated(e letterEntry) bool {
	offset, ok := s.offsets[e.id]
	return !ok || offset != e.offset
}

func (s *letterSet) remove(id uint64) {
	if delete(s.offsets, id); len(s.ordered) > 2*s.len() {
		s.ordered = slices.Clone(slices.DeleteFunc(s.ordered, s.isOutdated))
		s.offsets = maps.Collect(maps.All(s.offsets)) // a map does not shrink by itself
	}
}

// removeBefore removes the dead letters below an offset.
func (s *letterSet) removeBefore(offset samsa.Offset) {
	for len(s.ordered) > 0 && s.ordered[0].offset < offset {
		e := s.ordered[0]
		if s.ordered = s.ordered[1:]; !s.isOutdated(e) {
			s.remove(e.id)
		}
	}
}

func (s *letterSet) find(id string) (offset samsa.Offset, ok bool) {
	offset, ok = s.offsets[maphash.String(letterIDSeed, id)]
	return offset, ok
}

// oldest returns the first n offsets from the given one on.
func (s *letterSet) oldest(from samsa.Offset, n int) (offsets []samsa.Offset) {
	first := sort.Search(len(s.ordered), func(i int) bool { return s.ordered[i].offset >= from })
	for _, e := range s.ordered[first:] {
		if len(offsets) == n {
			break
		}
		if !s.isOutdated(e) {
			offsets = append(offsets, e.offset)
		}
	}
	return offsets
}

// newest returns the last offset, or none.
func (s *letterSet) newest() []samsa.Offset {
	for _, e := range slices.Backward(s.ordered) {
		if !s.isOutdated(e) {
			return []samsa.Offset{e.offset}
		}
	}
	return nil
}
