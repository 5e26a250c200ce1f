package keyhistory

import (
	"hash/maphash"
	"sync"

	"github.com/samsalog/samsa/log"
)

const (
	// maxTrackedRecords limits a tracker to about 300 kB. Beyond it, a conditional send waits for one more commit.
	maxTrackedRecords = 4096
	// maxIdleRecords limits the memory that a tracker keeps while it has no records.
	maxIdleRecords = 256
)

// A KeyID stands in for a key in a [Tracker]. If two keys have the same one, a send only waits for a commit.
type KeyID uint64

var keySeed = maphash.MakeSeed()

// IDOf returns the ID of a key in this process.
func IDOf(key []byte) KeyID { return KeyID(maphash.Bytes(keySeed, key)) }

// A Tracker knows for each key an offset from which a leader's log has no record of it (rule E6). It serves one
// leader epoch. The zero value is ready to use, and it is safe for concurrent use.
type Tracker struct {
	mu      sync.Mutex
	end     log.Offset // the tracker has seen the log up to here
	floor   log.Offset // a key without an entry may have records below it
	keys    map[KeyID]trackedKey
	records []trackedRecord // oldest first
	peak    int             // of len(keys)
}

type trackedKey struct {
	end      log.Offset
	watchers int
}

type trackedRecord struct {
	key KeyID
	end log.Offset // of its batch
}

// Watch keeps the offset of a key from rising with the records of other keys, until Unwatch is called. So a busy
// partition cannot starve a conditional send.
func (t *Tracker) Watch(key KeyID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	k := t.entry(key)
	k.watchers++
	t.store(key, k)
}

// Unwatch undoes one call of Watch.
func (t *Tracker) Unwatch(key KeyID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	k := t.keys[key]
	k.watchers--
	t.store(key, k)
}

// End returns an offset from which the log has no record of the key, as far as the tracker has seen it.
func (t *Tracker) End(key KeyID) log.Offset {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.entry(key).end
}

// Skip reports that the log ends at end. Any records that Add has not reported may have any key.
func (t *Tracker) Skip(end log.Offset) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if end <= t.end {
		return
	}
	t.end = end
	t.floor = end
	for key, k := range t.keys {
		k.end = end
		t.store(key, k)
	}
}

// Add reports that the log has grown to end, by records with the given keys. Call Skip before the log grows.
func (t *Tracker) Add(keys []KeyID, end log.Offset) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.end = end
	for _, key := range keys {
		k := t.entry(key)
		k.end = end
		t.store(key, k)
		t.records = append(t.records, trackedRecord{key, end})
		if len(t.records) > maxTrackedRecords {
			t.forgetOldest()
		}
	}
}

// Release forgets the records below the high watermark.
func (t *Tracker) Release(high log.Offset) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for len(t.records) > 0 && t.records[0].end <= high {
		t.forgetOldest()
	}
	if len(t.keys) == 0 && len(t.records) == 0 && t.peak > maxIdleRecords { // a map never shrinks
		t.keys, t.records, t.peak = nil, nil, 0
	}
}

func (t *Tracker) forgetOldest() {
	oldest := t.records[0]
	t.records = t.records[1:]
	t.floor = max(t.floor, oldest.end)
	if k, ok := t.keys[oldest.key]; ok {
		t.store(oldest.key, k)
	}
}

func (t *Tracker) entry(key KeyID) trackedKey {
	if k, ok := t.keys[key]; ok {
		return k
	}
	return trackedKey{end: t.floor}
}

// store keeps an entry only if it is watched, or says more than the floor.
func (t *Tracker) store(key KeyID, k trackedKey) {
	if k.watchers == 0 && k.end <= t.floor {
		delete(t.keys, key)
		return
	}
	if t.keys == nil {
		t.keys = make(map[KeyID]trackedKey)
	}
	t.keys[key] = k
	t.peak = max(t.peak, len(t.keys))
}
