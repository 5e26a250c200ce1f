package page

import (
	"hash/maphash"
	"maps"
	"slices"
	"sort"
	"strconv"
	"strings"
	"unique"

	"github.com/samsalog/samsa"
)

var letterIDSeed = maphash.MakeSeed()

// A letterSet has the offsets of a group's dead letters, in about 75 bytes each. It does no I/O. If it
// overflows, it keeps the oldest. The zero value is empty.
type letterSet struct {
	offsets     map[uint64]samsa.Offset // by the hash of the ID
	ordered     []letterEntry           // by offset; an entry is outdated if offsets disagrees with it
	omittedFrom samsa.Offset            // of the first dead letter that did not fit, or 0; all later ones are omitted too
}

type letterEntry struct {
	offset samsa.Offset
	id     uint64

	// These serve a letterFilter.
	source       unique.Handle[samsa.TopicPartition]
	sourceOffset samsa.Offset
	key          uint64 // the hash of the record's key
}

// A letterFilter selects dead letters. An empty field matches all.
type letterFilter struct {
	Name string // a whole name, such as orders/3@17#1, or one without its last parts
	Key  string
}

func (f letterFilter) matcher() func(letterEntry) bool {
	id, key := maphash.String(letterIDSeed, f.Name), maphash.String(letterIDSeed, f.Key)
	topic, rest, _ := strings.Cut(f.Name, "/")
	partition, offset, _ := strings.Cut(rest, "@")
	matchesNumber := func(text string, n int64) bool { return text == "" || text == strconv.FormatInt(n, 10) }
	return func(e letterEntry) bool {
		if f.Key != "" && e.key != key {
			return false
		}
		if f.Name == "" || e.id == id {
			return true
		}
		source := e.source.Value()
		return source.Topic == topic && matchesNumber(partition, int64(source.Partition)) && matchesNumber(offset, int64(e.sourceOffset))
	}
}

func (s *letterSet) len() int { return len(s.offsets) }

func (s *letterSet) hasOverflowed() bool { return s.omittedFrom > 0 }

// apply applies the next record of the topic. Any record replaces the dead letter with its key. source is
// the record that has failed, or nil if this one is no dead letter.
func (s *letterSet) apply(key []byte, offset samsa.Offset, source *samsa.Record, capacity int) {
	id := maphash.Bytes(letterIDSeed, key)
	s.remove(id)
	if source == nil {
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
	s.ordered = append(s.ordered, letterEntry{
		offset: offset, id: id, sourceOffset: source.Offset, key: maphash.Bytes(letterIDSeed, source.Key),
		source: unique.Make(samsa.TopicPartition{Topic: source.Topic, Partition: source.Partition}),
	})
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

// oldest returns the first n matching offsets from the given one on.
func (s *letterSet) oldest(f letterFilter, from samsa.Offset, n int) (offsets []samsa.Offset) {
	matches := f.matcher()
	first := sort.Search(len(s.ordered), func(i int) bool { return s.ordered[i].offset >= from })
	for _, e := range s.ordered[first:] {
		if len(offsets) == n {
			break
		}
		if matches(e) && !s.isOutdated(e) {
			offsets = append(offsets, e.offset)
		}
	}
	return offsets
}

// A letterPage locates a page of dead letters and its neighbours, each by the offset below which it begins. 0
// stands for the newest page.
type letterPage struct {
	Before samsa.Offset
	Newer  samsa.Offset // valid if Before is not 0
	Older  samsa.Offset // 0 if there is none
}

// page returns the ascending offsets of the newest size matches below an offset. If there are none, or no newer ones,
// it returns the newest page.
func (s *letterSet) page(f letterFilter, before samsa.Offset, size int) (offsets []samsa.Offset, at letterPage) {
	end := len(s.ordered)
	if newer := s.oldest(f, before, size+1); before > 0 && len(newer) > 0 {
		end = sort.Search(len(s.ordered), func(i int) bool { return s.ordered[i].offset >= before })
		at.Before = before
		if len(newer) > size {
			at.Newer = newer[size]
		}
	}
	matches := f.matcher()
	for _, e := range slices.Backward(s.ordered[:end]) {
		if !matches(e) || s.isOutdated(e) {
			continue
		}
		if len(offsets) == size {
			at.Older = offsets[size-1]
			break
		}
		offsets = append(offsets, e.offset)
	}
	if len(offsets) == 0 && at.Before > 0 {
		return s.page(f, 0, size)
	}
	slices.Reverse(offsets)
	return offsets, at
}

// count returns the number of matches, and the offset of the newest one if there is any.
func (s *letterSet) count(f letterFilter) (n int, newest samsa.Offset) {
	matches := f.matcher()
	for _, e := range slices.Backward(s.ordered) {
		if !matches(e) || s.isOutdated(e) {
			continue
		}
		if f == (letterFilter{}) {
			return s.len(), e.offset
		}
		n++
		newest = max(newest, e.offset)
	}
	return n, newest
}
