package window

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

// begin returns the window of a partition without a commit.
func begin() *Window { return New(samsa.Position{Offset: -1}, 3) }

// fill takes in one record for each key. A key "-" means none.
func fill(w *Window, keys string) {
	for _, key := range strings.Fields(keys) {
		rec := samsa.Record{Offset: max(w.next, 0), Key: []byte(key)}
		if key == "-" {
			rec.Key = nil
		}
		w.Take(now, rec.Offset, 0, &Item{Record: rec})
	}
}

// starts returns the offsets of all records that may run now.
func starts(w *Window, now time.Time) (items []*Item, offsets []samsa.Offset) {
	for it := w.Start(now); it != nil; it = w.Start(now) {
		items, offsets = append(items, it), append(offsets, it.offset)
	}
	return items, offsets
}

func TestOnlyTheFirstRecordOfAKeyRuns(t *testing.T) {
	w := begin()
	fill(w, "a b a - a - b")
	items, offsets := starts(w, now)
	require.Equal(t, []samsa.Offset{0, 1, 3, 5}, offsets)

	w.Handled(now, items[0])
	w.Failed(now, items[1], time.Minute)
	items, offsets = starts(w, now)
	require.Equal(t, []samsa.Offset{2}, offsets, "b waits, and holds up only b")
	require.Equal(t, now.Add(time.Minute), w.Due())

	w.Buried(now, items[0], false)
	_, offsets = starts(w, now.Add(time.Minute))
	require.Equal(t, []samsa.Offset{4, 1}, offsets)
	require.Zero(t, w.Due())
}

func TestTheNextOwnerContinues(t *testing.T) {
	w := begin()
	require.EqualValues(t, -1, w.Position(now).Offset, "nothing to commit")
	fill(w, "a b c d a b")
	items, _ := starts(w, now)
	w.Handled(now, items[0])
	w.Failed(now, items[1], time.Minute)
	w.Postponed(now, items[2], time.Hour)
	w.Handled(now, items[3])
	w.Release()

	next := New(w.Position(now), 3)
	fill(next, "b c d a b e") // the consumer begins at the oldest open record
	items, offsets := starts(next, now.Add(time.Second))
	require.Equal(t, []samsa.Offset{4, 6}, offsets)
	require.Equal(t, 1, items[0].Attempt)
	items, offsets = starts(next, now.Add(time.Minute))
	require.Equal(t, []samsa.Offset{1}, offsets)
	require.Equal(t, 2, items[0].Attempt)
	items, _ = starts(next, now.Add(time.Hour))
	require.Equal(t, 1, items[0].Attempt, "an attempt that was postponed does not count")
}

// A member leaves before it has read again what the one before had open.
func TestOpenRecordsSurviveOwnersThatDoNotReadThem(t *testing.T) {
	w := begin()
	fill(w, "a b c d e")
	items, _ := starts(w, now)
	w.Handled(now, items[0])
	w.Handled(now, items[2])
	pos := w.Position(now)
	for range 3 {
		next := New(pos, 3)
		fill(next, "b")
		next.Release()
		pos = next.Position(now)
	}
	last := New(pos, 3)
	fill(last, "b c d e f")
	_, offsets := starts(last, now)
	require.Equal(t, []samsa.Offset{1, 3, 4, 5}, offsets)
}

func TestExpiredRecordsAreCounted(t *testing.T) {
	w := begin()
	fill(w, "a b c d")
	next := New(w.Position(now), 3)
	require.Equal(t, 3, next.Take(now, 3, 0, &Item{}))
	require.EqualValues(t, 3, next.Position(now).Offset)
	require.False(t, next.Reads(3))
	require.True(t, next.Reads(9))
}

func TestReadingStopsWhileManyRecordsAreOpen(t *testing.T) {
	w := begin()
	fill(w, strings.Repeat("- ", Limit/2-1))
	require.False(t, w.Full())
	fill(w, "-")
	require.True(t, w.Full())
	items, _ := starts(w, now)
	for i, it := range items {
		require.Equal(t, i <= Limit/4, w.Full(), i)
		w.Handled(now, it)
	}
}

func TestAWaitingRecordHasMemoryOfItsOwn(t *testing.T) {
	batch := []byte("kv")
	take := func(w *Window) {
		w.Take(now, max(w.next, 0), 0, &Item{Record: samsa.Record{Key: batch[:1:1], Value: batch[1:2:2], Headers: []samsa.Header{{Value: batch}}}})
	}
	w := begin()
	take(w)
	take(w)
	w.Failed(now, w.Start(now), time.Second)
	take(w)
	clear(batch)
	for range 3 {
		it := w.Start(now.Add(time.Second))
		require.Equal(t, "k v kv", string(it.Record.Key)+" "+string(it.Record.Value)+" "+string(it.Record.Headers[0].Value))
		w.Handled(now, it)
	}
}

// After a record has used up its attempts, the next of its key gets one, if other keys succeed.
func TestKeysThatUseUpTheirAttemptsGetFewer(t *testing.T) {
	for _, others := range []bool{true, false} {
		w := begin()
		fill(w, "bad bad bad bad ok")
		ok := w.Start(now)
		ok, bad := w.Start(now), ok
		for attempt := 1; attempt < 3; attempt++ {
			require.False(t, w.Spent(bad))
			w.Failed(now, bad, 0)
			bad = w.Start(now)
		}
		require.True(t, w.Spent(bad))
		w.Buried(now, bad, true)
		if others {
			w.Handled(now, ok)
		}
		bad = w.Start(now)
		require.Equal(t, 1, bad.Attempt)
		require.Equal(t, others, w.Spent(bad))
		w.Handled(now, bad)
		require.False(t, w.Spent(w.Start(now)), "a success clears the key")
	}
}

// A record ends the process in each attempt. After three deaths it runs alone, and its attempts
// count. In the end it is given up, and all others are handled.
func TestARecordThatEndsTheProcessIsFound(t *testing.T) {
	pos := samsa.Position{Offset: -1}
	deaths, handled := 0, make(map[samsa.Offset]bool)
	for {
		w := New(pos, 3)
		w.Take(now, 0, 0, &Item{}) // read before the first commit, so the consumer begins here
		for w.next < 9 {
			w.Take(now, w.next, 0, &Item{})
		}
		pos = w.Position(now) // before any handler starts
		died := false
		for it := w.Start(now); it != nil && !died; it = w.Start(now) {
			if it.Alone {
				require.Equal(t, 1, w.Running())
				pos = w.Position(now)
			}
			switch {
			case w.Crashed(it):
				require.EqualValues(t, 0, it.offset)
				w.Buried(now, it, true)
			case it.offset == 0:
				died = true
			default:
				handled[it.offset] = true
				w.Handled(now, it)
			}
		}
		if !died {
			break
		}
		deaths++
	}
	require.Equal(t, 3+3, deaths)
	require.Len(t, handled, 8)
}

func TestTakeCopiesRecordOutOfItsBatch(t *testing.T) {
	w, batch := begin(), []byte("v")
	w.Take(now, 0, 0, &Item{Record: samsa.Record{Key: batch[:0], Value: batch, Headers: []samsa.Header{{Key: "nil"}}}})
	clear(batch)
	require.Equal(t, samsa.Record{Key: []byte{}, Value: []byte("v"), Headers: []samsa.Header{{Key: "nil"}}}, w.Start(now).Record)
}
