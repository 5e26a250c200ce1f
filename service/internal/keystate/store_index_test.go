package keystate

import (
	"io"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

// An indexedOwner drives a store with an index, and stands in for its partition.
type indexedOwner struct {
	*Store
	log     []samsa.Record
	writing []samsa.Record

	misses   []*miss // of the lookup in flight
	response []samsa.Record
}

// newIndexedOwner takes over a partition in which the given keys have values. Its cache holds that many small entries.
func newIndexedOwner(t *testing.T, entries int, keys ...string) *indexedOwner {
	o := new(indexedOwner)
	for _, key := range append(keys, barrierKey) {
		o.append(key, "old")
	}
	o.Store = NewCache(func() int { return entries * (entryOverheadBytes + 30) }).newIndexedStore(samsa.Offset(len(keys)), int64(len(keys)))
	t.Cleanup(o.Close)
	return o
}

func (o *indexedOwner) append(key, value string) {
	o.log = append(o.log, samsa.Record{Key: []byte(key), Value: []byte(value), Offset: samsa.Offset(len(o.log))})
}

// latest returns the last record of a key below an offset.
func (o *indexedOwner) latest(key string, end samsa.Offset) samsa.Record {
	for _, rec := range slices.Backward(o.log[:end]) {
		if string(rec.Key) == key {
			return rec
		}
	}
	return samsa.Record{Offset: -1}
}

// request begins a lookup, which gets the oldest response that its minimum offset permits.
func (o *indexedOwner) request(upcoming ...string) (keys []string) {
	var minOffset samsa.Offset
	o.misses, minOffset = o.beginLookup(upcoming)
	o.response = nil
	for _, m := range o.misses {
		o.response = append(o.response, o.latest(m.key, minOffset))
		keys = append(keys, m.key)
	}
	return keys
}

func (o *indexedOwner) respond() {
	o.completeLookup(o.misses, o.response)
	o.misses = nil
}

func (o *indexedOwner) read(key string) samsa.Record {
	rec, m := o.getOrAddMiss(key)
	if m == nil {
		return rec
	}
	o.respond()
	o.request()
	o.respond()
	<-m.resolved
	return m.record
}

// put deletes the key if value is empty.
func (o *indexedOwner) put(key string, previous samsa.Record, value string) {
	rec := samsa.Record{Key: []byte(key), Offset: -1}
	if value != "" {
		rec.Value = []byte(value)
	}
	o.Put(key, VersionOf(&previous), &rec)
}

// nextTransaction commits the current transaction, and begins another.
func (o *indexedOwner) nextTransaction() {
	for i := range o.writing {
		o.writing[i].Offset = samsa.Offset(len(o.log) + i)
	}
	o.log = append(o.log, o.writing...)
	o.CompleteWrite(o.writing)
	o.writing = o.BeginWrite(nil)
}

// run executes steps that are separated by commas.
func (o *indexedOwner) run(script string) {
	seen := make(map[string]samsa.Record)
	for step := range strings.SplitSeq(script, ", ") {
		words := strings.Fields(strings.ReplaceAll(step, "receipt", receiptPrefix))
		switch words[0] {
		case "read":
			seen[words[1]] = o.read(words[1])
		case "write":
			o.put(words[1], seen[words[1]], "new")
		case "delete":
			o.put(words[1], seen[words[1]], "")
		case "commit":
			o.nextTransaction()
			o.nextTransaction()
		case "evict":
			for _, e := range o.entries {
				if e.element != nil {
					o.cache.evict(e)
				}
			}
		case "prefetch":
			o.request(words[1:]...)
		case "respond":
			o.respond()
		case "foreign":
			o.append(words[1], "foreign")
		}
	}
}

func TestIndexedStoreReadsTheLatestRecord(t *testing.T) {
	for name, tc := range map[string]struct {
		script, key string
		cached      bool
		value       string
		keys        int64
	}{
		"inherited key":                 {"commit", "a", false, "old", 2},
		"new key":                       {"read a", "c", false, "", 2},
		"absence is cached":             {"read c", "c", true, "", 2},
		"tombstone is cached":           {"read a, delete a, commit", "a", true, "", 1},
		"prefetched key":                {"prefetch a c, respond", "a", true, "old", 2},
		"uncommitted write stays":       {"read a, write a, evict", "a", true, "new", 2},
		"evicted write":                 {"read a, write a, commit, evict", "a", false, "new", 2},
		"evicted tombstone":             {"read a, delete a, commit, evict", "a", false, "", 1},
		"evicted during the call":       {"read a, evict, write a", "a", true, "new", 2},
		"response after a write":        {"read a, evict, prefetch a, write a, respond", "a", true, "new", 2},
		"response after its eviction":   {"read a, evict, prefetch a, write a, commit, evict, respond", "a", false, "new", 2},
		"absence after a write":         {"read c, evict, prefetch c, write c, commit, evict, respond", "c", false, "new", 3},
		"all keys cached":               {"read a, read b", "c", true, "", 2},
		"all keys no longer cached":     {"read a, read b, evict", "c", false, "", 2},
		"all keys cached again":         {"read a, write a, commit, evict, read a, read b", "c", true, "", 2},
		"last uncached key deleted":     {"read a, evict, read b, delete a, commit", "c", true, "", 1},
		"foreign key is not the last":   {"foreign c, read a, write a, commit, evict, read a, read c", "b", false, "old", 2},
		"receipt although all are here": {"read a, read b", receiptPrefix, false, "", 2},
		"uncommitted receipt":           {"delete receipt, evict", receiptPrefix, true, "", 2},
	} {
		t.Run(name, func(t *testing.T) {
			o := newIndexedOwner(t, 10, "a", "b")
			o.run(tc.script)
			_, cached := o.Get(tc.key)
			require.Equal(t, tc.cached, cached)
			require.Equal(t, tc.value, string(o.read(tc.key).Value))
			require.Equal(t, tc.keys, o.cache.loadedKeys)
		})
	}
}

func TestIndexedStoreAgreesWithAMap(t *testing.T) {
	for seed := range uint64(40) {
		r, entries := rand.New(rand.NewPCG(seed, 0)), int(seed%10)
		o, want := newIndexedOwner(t, entries, "0", "1", "2"), map[string]string{"0": "old", "1": "old", "2": "old"}
		running := make(map[string]samsa.Record)
		for step := range 500 {
			key := strconv.Itoa(r.IntN(8))
			previous, isRunning := running[key]
			switch n := r.IntN(10); {
			case n == 0:
				o.nextTransaction()
			case n == 1 && o.misses == nil:
				o.request(key, strconv.Itoa(r.IntN(8)))
			case n == 2:
				o.respond()
			case !isRunning:
				running[key] = o.read(key)
				require.Equal(t, want[key], string(running[key].Value), "seed %d, step %d", seed, step)
			case n < 6:
				o.put(key, previous, "")
				delete(want, key)
				delete(running, key)
			default:
				want[key] = strconv.Itoa(step)
				o.put(key, previous, want[key])
				delete(running, key)
			}
			cachedValues := 0
			for _, e := range o.entries {
				cachedValues += int(VersionOf(&e.record).keys())
			}
			require.EqualValues(t, len(want), o.cache.keys)
			require.Equal(t, cachedValues == len(want), o.knowsAllKeys(), "seed %d, step %d", seed, step)
			require.LessOrEqual(t, len(o.entries), entries+len(o.dirty)+len(o.Store.writing))
		}
	}
}

func TestIndexedStoreBoundsItsPrefetchByTheCache(t *testing.T) {
	var keys []string
	for n := range 1000 {
		keys = append(keys, strconv.Itoa(n))
	}
	for valueBytes, want := range map[int][]int{1: {16, 64, 213}, 10_000: {16, 7, 7}} {
		o := newIndexedOwner(t, 397, keys...)
		for i := range o.log {
			o.log[i].Value = make([]byte, valueBytes)
		}
		var sizes []int
		for first := 100; len(sizes) < len(want); first += sizes[len(sizes)-1] {
			sizes = append(sizes, len(o.request(keys[first:]...)))
			o.respond()
		}
		require.Equal(t, want, sizes)
	}
}

func TestIndexedStoreSharesAndEndsItsMisses(t *testing.T) {
	o := newIndexedOwner(t, 0, "a", "b")
	_, first := o.getOrAddMiss("a")
	_, again := o.getOrAddMiss("a")
	require.Same(t, first, again)
	o.getOrAddMiss("b")
	require.ElementsMatch(t, []string{"a", "b"}, o.request("c"))
	_, later := o.getOrAddMiss("c")
	o.failLookup(o.misses, io.EOF)
	<-first.resolved
	require.ErrorIs(t, first.err, io.EOF)

	require.Equal(t, []string{"c"}, o.request())
	o.Close()
	o.respond()
	<-later.resolved
	require.ErrorIs(t, later.err, samsa.ErrClosed)
	require.Zero(t, o.cache.keys+o.cache.loadedKeys+o.cache.loadedStores)
}
