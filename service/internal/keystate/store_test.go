package keystate

import (
	"math/rand/v2"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
)

func noValues() int { return 0 }

func TestStoreAgreesWithAMap(t *testing.T) {
	for seed := range uint64(10) {
		r := rand.New(rand.NewPCG(seed, 0))
		cache := NewCache(func() int { return int(seed) * entryOverheadBytes })
		store, want := cache.NewStore(), make(map[string][]byte)
		t.Cleanup(func() { store.Close() }) // the default limit counts the keys of the whole process
		var log, writing []samsa.Record
		for step := range 1000 {
			key := strconv.Itoa(r.IntN(10))
			apply := func(rec samsa.Record) {
				if want[string(rec.Key)] = rec.Value; rec.Value == nil {
					delete(want, string(rec.Key))
				}
			}
			switch n := r.IntN(40); {
			case n < 15:
				rec := samsa.Record{Key: []byte(key), Offset: -1}
				if n > 2 {
					rec.Value = []byte(strconv.Itoa(step))
				}
				store.Put(key, Version{}, &rec)
				apply(rec)
			case n < 20:
				for i := range writing {
					writing[i].Offset = samsa.Offset(len(log) + i)
				}
				log = append(log, writing...)
				require.Empty(t, store.CompleteWrite(writing))
				writing = store.BeginWrite(nil)
			case n < 25 && len(log) > 0: // a read that may have been overtaken
				store.Fill(log[r.IntN(len(log))])
			case n == 25:
				store.Close()
				require.Zero(t, cache.bytes)
				store, writing = cache.NewStore(), nil
				clear(want)
				for _, rec := range log {
					store.Apply(time.Time{}, rec)
					apply(rec)
				}
			}
			got, ok := store.Get(key)
			if !ok {
				got = log[got.Offset]
				store.Fill(got)
			}
			require.Equal(t, want[key], got.Value, "seed %d, step %d", seed, step)
			require.EqualValues(t, len(want), cache.keys)
			require.LessOrEqual(t, len(store.entries), int(seed)+len(store.dirty)+len(store.writing))
		}
	}
}

func TestStoreIndexIsSmallWhateverTheKeys(t *testing.T) {
	sample.Heavy(t)
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	const keys = 60_000 // just after the map has doubled
	store, long, before := NewCache(noValues).NewStore(), make([]byte, 200), heap()
	for n := range int64(keys) {
		store.Apply(time.Time{}, samsa.Record{Key: strconv.AppendInt(long, n, 10), Value: long})
	}
	require.LessOrEqual(t, (heap()-before)/keys, int64(60))
	store.Close()
}

func TestStoreForgetsOldReceipts(t *testing.T) {
	store, now := NewCache(noValues).NewStore(), time.Unix(0, 0)
	defer store.Close()
	for _, id := range []string{"a", "b", "c"} {
		now = now.Add(receiptLifetime + 1)
		store.AddReceipt(now, id)
	}
	require.Equal(t, []bool{false, true, true}, []bool{store.remembersReceipt("a"), store.remembersReceipt("b"), store.remembersReceipt("c")})
}
