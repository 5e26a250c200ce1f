package keystate

import (
	"maps"
	"slices"

	"github.com/samsalog/samsa"
)

// firstLookupKeys limits the prefetch while the size of the values is unknown. It then grows by lookupGrowth.
const (
	firstLookupKeys = 16
	lookupGrowth    = 4
)

// A Version describes the latest record of a key.
type Version struct {
	offset   samsa.Offset // -1 if the record is uncommitted, or there is none
	hasValue bool
}

// VersionOf returns the version of a record that a store has returned.
func VersionOf(rec *samsa.Record) Version { return Version{rec.Offset, rec.Value != nil} }

func (v Version) keys() int64 {
	if v.hasValue {
		return 1
	}
	return 0
}

// An indexState replaces the offsets of a store that relies on the brokers' index. Cache.mu guards it.
type indexState struct {
	lookupLock chan struct{} // held during a lookup, so that the misses of that time share the next one
	barrier    samsa.Offset
	minOffset  samsa.Offset // of the next lookup (V2)

	// These describe the keys that have a value but no entry. The checksum combines the hashes of those that were
	// written after the barrier. Without it, a key from another writer could pass for the last uncached one.
	uncachedKeys     int64
	uncachedChecksum uint64

	misses     map[keyHash]*miss // unresolved; their keys have no entry
	lookupKeys int               // the most keys to which a prefetch fills a lookup
	entryBytes int               // the expected size of a result
}

// A miss is a key that waits for a lookup, or for its response. Its result is valid once resolved is closed.
type miss struct {
	key      string
	hash     keyHash
	resolved chan struct{} // nil for a prefetched key that nobody waits for

	record samsa.Record
	err    error
}

// newIndexedStore returns the store of a partition that has the given number of keys at its barrier.
func (c *Cache) newIndexedStore(barrier samsa.Offset, keys int64) *Store {
	s := &Store{cache: c, entries: make(map[keyHash]*entry), loaded: true, index: &indexState{
		lookupLock: make(chan struct{}, 1), barrier: barrier, minOffset: barrier + 1, uncachedKeys: keys,
		misses: make(map[keyHash]*miss), lookupKeys: firstLookupKeys, entryBytes: entryOverheadBytes,
	}}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.loadedStores++
	s.count(keys)
	return s
}

func (x *indexState) enterCache(hash keyHash, v Version) {
	x.uncachedKeys -= v.keys()
	x.toggleChecksum(hash, v)
}

func (x *indexState) leaveCache(hash keyHash, v Version) {
	x.uncachedKeys += v.keys()
	x.toggleChecksum(hash, v)
	x.minOffset = max(x.minOffset, v.offset+1)
}

func (x *indexState) toggleChecksum(hash keyHash, v Version) {
	if v.hasValue && (v.offset < 0 || v.offset > x.barrier) {
		x.uncachedChecksum ^= hash[0]
	}
}

// resolve ends a miss, unless it has ended already.
func (x *indexState) resolve(m *miss, rec samsa.Record, err error) (wasPending bool) {
	if x.misses[m.hash] != m {
		return false
	}
	delete(x.misses, m.hash)
	m.record, m.err = rec, err
	if m.resolved != nil {
		close(m.resolved)
	}
	return true
}

// prepareIndexedPut counts a write, and ends the miss of its key, whose response would be outdated (V3).
func (s *Store) prepareIndexedPut(hash keyHash, previous Version, rec *samsa.Record) {
	s.count(VersionOf(rec).keys() - previous.keys())
	if s.entries[hash] == nil {
		s.index.enterCache(hash, previous)
	}
	if m := s.index.misses[hash]; m != nil {
		s.index.resolve(m, *rec, nil)
	}
}

// getOrAddMiss returns the record of a key, or else the miss that a lookup will resolve.
func (s *Store) getOrAddMiss(key string) (samsa.Record, *miss) {
	hash := s.cache.hash(key)
	s.cache.mu.Lock()
	defer s.cache.mu.Unlock()
	rec, ok := s.get(key, hash)
	if ok {
		return rec, nil
	}
	m := s.index.missOf(key, hash)
	if m.resolved == nil {
		m.resolved = make(chan struct{})
	}
	return rec, m
}

func (x *indexState) missOf(key string, hash keyHash) *miss {
	if x.misses[hash] == nil {
		x.misses[hash] = &miss{key: key, hash: hash}
	}
	return x.misses[hash]
}

// beginLookup returns all misses, and the minimum offset of their lookup. It first adds misses for the upcoming
// keys, as far as their records are likely to stay in the cache until they are read.
func (s *Store) beginLookup(upcoming []string) (misses []*miss, minOffset samsa.Offset) {
	s.cache.mu.Lock()
	defer s.cache.mu.Unlock()
	x := s.index
	budget := s.cache.maxBytes() / 2 / int(max(s.cache.loadedStores, 1))
	maxKeys := min(x.lookupKeys, budget/x.entryBytes)
	for _, key := range upcoming {
		if len(x.misses) >= maxKeys {
			break
		}
		hash := s.cache.hash(key)
		if _, ok := s.get(key, hash); !ok {
			x.missOf(key, hash)
		}
	}
	return slices.Collect(maps.Values(x.misses)), x.minOffset
}

// completeLookup caches the records for the misses from beginLookup, and retains their data.
func (s *Store) completeLookup(misses []*miss, recs []samsa.Record) {
	s.cache.mu.Lock()
	defer s.cache.mu.Unlock()
	x, bytes := s.index, 0
	for i, m := range misses {
		e := &entry{store: s, hash: m.hash, record: recs[i]}
		bytes += e.size()
		if x.resolve(m, e.record, nil) {
			s.entries[m.hash] = e
			x.enterCache(m.hash, VersionOf(&e.record))
			s.cache.unpin(e)
		}
	}
	x.lookupKeys = max(x.lookupKeys, lookupGrowth*len(misses))
	x.entryBytes = max(bytes/max(len(misses), 1), x.entryBytes/2, entryOverheadBytes)
}

// failLookup passes an error to those that wait for the misses from beginLookup.
func (s *Store) failLookup(misses []*miss, err error) {
	s.cache.mu.Lock()
	defer s.cache.mu.Unlock()
	for _, m := range misses {
		s.index.resolve(m, samsa.Record{}, err)
	}
}
