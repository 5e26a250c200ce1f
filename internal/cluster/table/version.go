package table

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// An origin identifies a record, also across truncations, restores and recreated topics.
type origin struct {
	topic     partition.UUID
	partition partition.PartitionID
	offset    log.Offset
	checksum  uint64 // of the value
}

// A version is the latest record of a key in one partition. A key has several after partitions were
// added. Only the state uses undecoded, mark and next. The other fields never change once the version
// is published.
type version struct {
	origin
	value     Value
	tombstone bool
	size      int32 // of the key and the encoded value
	timestamp int64
	sequence  int64 // the order in which the table has read its records

	undecoded *payload // decoded when the version is published, which a superseded one never is
	mark      int
	next      *version // the key's version in another partition
}

// in returns the element of the list that belongs to partition p, or nil.
func (v *version) in(p partition.PartitionID) *version {
	for v != nil && v.partition != p {
		v = v.next
	}
	return v
}

// without removes the matching elements from the list, and returns its head.
func (v *version) without(remove func(*version) bool) *version {
	if v == nil {
		return nil
	}
	if v.next = v.next.without(remove); remove(v) {
		return v.next
	}
	return v
}

// A change gives a key a new value, or deletes it if version is nil.
type change struct {
	key      string
	version  *version
	sequence int64 // of the record that caused the change; 0 if there is none
}

// apply makes rec the version of its key in its partition.
func (s *state) apply(c *cursor, rec *consume.Record) {
	if rec.Key == nil {
		return // written before the topic was compacted
	}
	s.sequence++
	key := string(rec.Key)
	v := &version{
		origin: origin{s.topic, rec.Partition, rec.Offset, xxhash.Sum64(rec.Value)}, tombstone: rec.Value == nil, timestamp: rec.Timestamp, sequence: s.sequence,
		size: int32(len(key) + len(rec.Value)), mark: c.mark, next: s.versions[key].without(func(old *version) bool { return old.partition == rec.Partition }),
	}
	if !v.tombstone {
		v.undecoded = s.copyPayload(rec)
	}
	s.store(key, v)
}

// A payload is the part of a record that decoding needs.
type payload struct {
	value   []byte
	headers []log.Header
}

// copyPayload returns a payload that does not keep the batch of rec in memory. Consecutive records
// usually have the same headers, and then share one copy.
func (s *state) copyPayload(rec *consume.Record) *payload {
	if !slices.EqualFunc(rec.Headers, s.lastHeaders, func(a, b log.Header) bool { return a.Key == b.Key && bytes.Equal(a.Value, b.Value) }) {
		s.lastHeaders = slices.Clone(rec.Headers)
		for i, h := range rec.Headers {
			s.lastHeaders[i].Value = bytes.Clone(h.Value)
		}
	}
	return &payload{bytes.Clone(rec.Value), s.lastHeaders}
}

// decodeVersion replaces the payload of v with its value.
func (s *state) decodeVersion(v *version) {
	s.decoding = consume.Record{
		Topic: s.config.Name, TopicID: v.topic, Partition: v.partition,
		Offset: v.offset, Timestamp: v.timestamp, Value: v.undecoded.value, Headers: v.undecoded.headers,
	}
	v.value, v.undecoded = s.decode(&s.decoding), nil
}

func (s *state) store(key string, versions *version) {
	s.versions[key] = versions
	if s.dirty != nil {
		s.dirty[key] = struct{}{}
	}
}

// flush returns the changes since the last flush, and false while a partition is being rebuilt.
func (s *state) flush() (changes []change, ok bool) {
	if slices.ContainsFunc(s.cursors, func(c *cursor) bool { return c.rebuilding }) {
		return nil, false
	}
	if s.prune {
		s.pruneVersions()
	}
	if s.dirty == nil {
		changes = make([]change, 0, len(s.versions))
		for key, versions := range s.versions {
			changes = append(changes, s.resolve(key, versions))
		}
	}
	for key := range s.dirty {
		changes = append(changes, s.resolve(key, s.versions[key]))
	}
	s.dirty = make(map[string]struct{}) // clearing would keep the memory of a rebuild
	// Payloads were allocated in this order, so decoding them in map order would miss the CPU caches.
	slices.SortFunc(changes, func(a, b change) int { return cmp.Compare(a.sequence, b.sequence) })
	for _, c := range changes {
		if c.version != nil && c.version.undecoded != nil {
			s.decodeVersion(c.version)
		}
	}
	return changes, true
}

// pruneVersions removes the obsolete versions.
func (s *state) pruneVersions() {
	s.prune = false
	obsolete := func(v *version) bool {
		return v.topic != s.topic || int(v.partition) >= len(s.cursors) || v.mark < s.cursors[v.partition].minMark || v.offset < s.cursors[v.partition].start
	}
	for key, v := range s.versions {
		if v.next != nil || obsolete(v) { // which of several versions counts depends on the number of partitions
			s.store(key, v.without(obsolete))
		}
	}
}

// resolve chooses the version of a key that counts. It forgets a key that has only tombstones.
func (s *state) resolve(key string, versions *version) change {
	latest, hasValue := versions, false
	for v := latest; v != nil; v = v.next {
		hasValue = hasValue || !v.tombstone
	}
	if latest != nil && latest.next != nil {
		latest = s.latestOfSeveral(key)
	}
	if !hasValue {
		delete(s.versions, key)
	}
	switch {
	case latest == nil:
		return change{key: key}
	case latest.tombstone:
		return change{key, nil, latest.sequence}
	}
	return change{key, latest, latest.sequence}
}

// latestOfSeveral chooses among the versions of a key in several partitions. Offsets do not order
// them, so the latest timestamp wins, and then the partition to which the key hashes now. A tombstone
// that only cleans up after a move does not count.
func (s *state) latestOfSeveral(key string) *version {
	keyBytes := []byte(key)
	home := s.placement.home(keyBytes)
	var value *version
	for v := s.versions[key]; v != nil; v = v.next {
		if !v.tombstone && v.isLaterThan(value, home) {
			value = v
		}
	}
	latest := value
	for v := s.versions[key]; v != nil; v = v.next {
		switch {
		case !v.tombstone || !v.isLaterThan(latest, home):
		case value == nil || !s.placement.isCleanup(keyBytes, v.partition, value.partition):
			latest = v
		case s.ambiguous == nil && v.partition == s.placement.otherHome(keyBytes):
			s.ambiguous = new(v.origin)
		}
	}
	if s.misplaced == nil && value != nil && latest != value && value.partition == home {
		s.misplaced = new(latest.origin)
	}
	return latest
}

// isLaterThan orders two versions of a key that hashes to home. other may be nil.
func (v *version) isLaterThan(other *version, home partition.PartitionID) bool {
	if other == nil || v.timestamp != other.timestamp {
		return other == nil || v.timestamp > other.timestamp
	}
	return other.partition != home && (v.partition == home || v.partition > other.partition)
}
