package keystate

import (
	"container/list"
	"hash/maphash"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/handle/window"
)

const (
	entryOverheadBytes = 350 // an entry with its header, list element and map slot

	// receiptLifetime is the minimum time for which a store remembers a receipt, as its topic does.
	receiptLifetime = partition.DefaultTombstoneRetention
)

// CacheBytes is the size of a member's cache if it has ample memory. Tests replace it.
var CacheBytes = 32 << 20

// A Cache holds the most recently used values of a member's stores, and counts their keys.
type Cache struct {
	maxBytes func() int // of committed values; the outbox limits the uncommitted ones
	seeds    [2]maphash.Seed

	mu                       sync.Mutex // guards the fields below, and all stores
	keys                     int64
	loadedKeys, loadedStores int64     // without the stores that are being loaded
	bytes                    int       // of evictable
	evictable                list.List // the committed entries, most recently used first
}

// NewCache returns an empty cache.
func NewCache(maxBytes func() int) *Cache {
	return &Cache{maxBytes: maxBytes, seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}}
}

func (c *Cache) counts() (keys, loadedKeys, loadedStores int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.keys, c.loadedKeys, c.loadedStores
}

// A keyHash stands in for a key of any length. Its 128 bits and random seeds rule out collisions.
type keyHash [2]uint64

func (c *Cache) hash(key string) keyHash {
	return keyHash{maphash.String(c.seeds[0], key), maphash.String(c.seeds[1], key)}
}

// An entry is the latest record of a key. It is evictable unless it is dirty or in a transaction. If the key is
// known to have no record, the record's Key is nil.
type entry struct {
	store   *Store
	hash    keyHash
	record  samsa.Record
	dirty   bool          // the next transaction writes it
	element *list.Element // in Cache.evictable, or nil
}

func (e *entry) size() int {
	return entryOverheadBytes + len(e.record.Key) + len(e.record.Value) + len(TimersOf(&e.record))
}

func (c *Cache) pin(e *entry) {
	if e.element != nil {
		c.evictable.Remove(e.element)
		c.bytes, e.element = c.bytes-e.size(), nil
	}
}

func (c *Cache) unpin(e *entry) {
	c.bytes, e.element = c.bytes+e.size(), c.evictable.PushFront(e)
	if e.record.Value == nil && e.store.knowsAllKeys() {
		c.evict(e)
	}
	for c.bytes > c.maxBytes() {
		oldest, _ := c.evictable.Back().Value.(*entry)
		c.evict(oldest)
	}
}

func (c *Cache) evict(e *entry) {
	c.pin(e)
	delete(e.store.entries, e.hash)
	if index := e.store.index; index != nil {
		index.leaveCache(e.hash, VersionOf(&e.record))
	}
}

// A Store is one partition of a state topic as its owner sees it, including the uncommitted values. It
// does no I/O. It is safe for concurrent use.
//
// A store cannot roll back. If a transaction is given up, close the store and load a new one.
type Store struct {
	cache   *Cache
	entries map[keyHash]*entry // nil once the store is closed
	dirty   []*entry
	writing []*entry // in the current transaction
	keys    int64    // that have a value
	loaded  bool

	index *indexState // nil unless the store relies on the brokers' index; constant

	// Only a store without an index uses these.
	offsets               map[keyHash]samsa.Offset // of each key that has a value
	peak                  int                      // of len(offsets), since the map was allocated
	receipts, oldReceipts map[keyHash]bool
	receiptsSince         time.Time
}

// NewStore returns an empty store without an index.
func (c *Cache) NewStore() *Store {
	return &Store{cache: c, offsets: make(map[keyHash]samsa.Offset), entries: make(map[keyHash]*entry)}
}

// Get returns the latest record of a key, whose data the caller must not modify. Its Value is nil if the
// key has none. If ok is false, the record must be read from the topic. A store without an index then
// returns its Offset.
func (s *Store) Get(key string) (rec samsa.Record, ok bool) {
	hash := s.cache.hash(key)
	s.cache.mu.Lock()
	defer s.cache.mu.Unlock()
	return s.get(key, hash)
}

func (s *Store) get(key string, hash keyHash) (rec samsa.Record, ok bool) {
	if e := s.entries[hash]; e != nil {
		if e.element != nil {
			s.cache.evictable.MoveToFront(e.element)
		}
		return e.record, true
	}
	if s.index != nil {
		return samsa.Record{Offset: -1}, s.entries == nil || s.knowsAllKeys() && !IsReserved(key)
	}
	offset, exists := s.offsets[hash]
	return samsa.Record{Offset: offset}, !exists
}

// knowsAllKeys reports whether the store can recognize a key without a value, even if that has no entry (V4).
func (s *Store) knowsAllKeys() bool {
	return s.index == nil || s.index.uncachedKeys == 0 && s.index.uncachedChecksum == 0
}

// Apply copies the next record of the topic into a store without an index.
func (s *Store) Apply(now time.Time, rec samsa.Record) {
	key := string(rec.Key)
	if id, ok := strings.CutPrefix(key, receiptPrefix); ok {
		s.AddReceipt(now, id)
		return
	}
	window.CopyRecordData(&rec)
	s.cache.mu.Lock()
	defer s.cache.mu.Unlock()
	if rec.Key != nil {
		e := s.pinnedEntry(s.cache.hash(key))
		s.set(e, &rec)
		s.cache.unpin(e)
	}
}

// Fill adds a record to the cache of a store without an index, unless its key has changed since [Store.Get]. It
// retains the record's data.
func (s *Store) Fill(rec samsa.Record) {
	hash := s.cache.hash(string(rec.Key))
	s.cache.mu.Lock()
	defer s.cache.mu.Unlock()
	if at, ok := s.offsets[hash]; ok && at == rec.Offset {
		e := s.pinnedEntry(hash)
		e.record = rec
		s.cache.unpin(e)
	}
}

// Put sets the uncommitted record of a key, and retains its data. It returns the number of bytes by which
// the next transaction grows. The record's Offset must be -1, and the store must be open. previous describes
// the record that it replaces, which may have left the cache since the caller has read it.
func (s *Store) Put(key string, previous Version, rec *samsa.Record) (growth int) {
	hash := s.cache.hash(key)
	s.cache.mu.Lock()
	defer s.cache.mu.Unlock()
	if s.index != nil {
		s.prepareIndexedPut(hash, previous, rec)
	}
	e := s.pinnedEntry(hash)
	if e.dirty {
		growth = -e.size()
	} else {
		e.dirty, s.dirty = true, append(s.dirty, e)
	}
	s.set(e, rec)
	return growth + e.size()
}

func (s *Store) pinnedEntry(hash keyHash) *entry {
	e := s.entries[hash]
	if e == nil {
		e = &entry{store: s, hash: hash}
		s.entries[hash] = e
	}
	s.cache.pin(e)
	return e
}

func (s *Store) set(e *entry, rec *samsa.Record) {
	if e.record = *rec; s.index != nil {
		return
	}
	if rec.Value == nil {
		delete(s.offsets, e.hash)
	} else {
		s.offsets[e.hash] = rec.Offset
	}
	s.count(int64(len(s.offsets)) - s.keys)
	if s.peak = max(s.peak, len(s.offsets)); s.peak > 1024 && len(s.offsets) < s.peak/4 { // a map does not shrink by itself
		s.offsets, s.peak = maps.Collect(maps.All(s.offsets)), len(s.offsets)
	}
}

func (s *Store) count(keys int64) {
	if keys == 0 {
		return
	}
	s.keys += keys
	if s.index == nil {
		keysInProcess.Add(keys)
	}
	if s.cache.keys += keys; s.loaded {
		s.cache.loadedKeys += keys
	}
}

// finishLoad follows the last call of [Store.Apply].
func (s *Store) finishLoad() {
	s.cache.mu.Lock()
	defer s.cache.mu.Unlock()
	s.loaded = true
	s.cache.loadedKeys += s.keys
	s.cache.loadedStores++
}

// BeginWrite appends the last record of each key that has changed since the previous call.
func (s *Store) BeginWrite(recs []samsa.Record) []samsa.Record {
	s.cache.mu.Lock()
	defer s.cache.mu.Unlock()
	s.writing, s.dirty = s.dirty, nil
	for _, e := range s.writing {
		e.dirty, recs = false, append(recs, e.record)
	}
	return recs
}

// CompleteWrite follows the commit of the records from [Store.BeginWrite]. It takes them, with their
// offsets, from the front of recs.
func (s *Store) CompleteWrite(recs []samsa.Record) (rest []samsa.Record) {
	s.cache.mu.Lock()
	defer s.cache.mu.Unlock()
	for i, e := range s.writing {
		if !e.dirty {
			s.set(e, &recs[i])
			s.cache.unpin(e)
		}
	}
	rest, s.writing = recs[len(s.writing):], nil
	return rest
}

// AddReceipt records that a dead letter has been handled. It returns the key of the receipt's tombstone, which
// an owner must pass to [Store.Put].
func (s *Store) AddReceipt(now time.Time, id string) (key string) {
	if s.index != nil {
		return receiptPrefix + id
	}
	s.cache.mu.Lock()
	defer s.cache.mu.Unlock()
	if s.receipts == nil || now.Sub(s.receiptsSince) > receiptLifetime {
		s.receipts, s.oldReceipts, s.receiptsSince = make(map[keyHash]bool), s.receipts, now
	}
	s.receipts[s.cache.hash(id)] = true
	return receiptPrefix + id
}

// remembersReceipt reports whether a store without an index has a recent receipt.
func (s *Store) remembersReceipt(id string) bool {
	hash := s.cache.hash(id)
	s.cache.mu.Lock()
	defer s.cache.mu.Unlock()
	return s.receipts[hash] || s.oldReceipts[hash]
}

// Close releases the store's memory. It then appears empty.
func (s *Store) Close() {
	s.cache.mu.Lock()
	defer s.cache.mu.Unlock()
	for _, e := range s.entries {
		s.cache.pin(e)
	}
	if s.index != nil {
		for _, m := range s.index.misses {
			s.index.resolve(m, samsa.Record{}, samsa.ErrClosed)
		}
	}
	if s.count(-s.keys); s.loaded {
		s.loaded = false
		s.cache.loadedStores--
	}
	s.offsets, s.entries, s.dirty, s.writing, s.receipts, s.oldReceipts = nil, nil, nil, nil, nil, nil
}
