package window

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/handlercommit"
)

// newWindow returns a window for a partition without a committed offset, with three attempts per
// record.
func newWindow() *Window { return New(samsa.Position{Offset: -1}, 3) }

// addRecordsWithKeys adds one record for each space-separated key. The key "-" stands for a nil
// key.
func addRecordsWithKeys(w *Window, keys string) {
	for key := range strings.FieldsSeq(keys) {
		rec := samsa.Record{Offset: max(w.nextOffset, 0), Key: []byte(key)}
		if key == "-" {
			rec.Key = nil
		}
		w.Take(now, rec.Offset, 0, &Item{Record: rec})
	}
}

// startRunnableRecords starts every record that may run at the given time, and returns the items
// and their offsets.
func startRunnableRecords(w *Window, now time.Time) (items []*Item, offsets []samsa.Offset) {
	for it := w.Start(now); it != nil; it = w.Start(now) {
		items, offsets = append(items, it), append(offsets, it.offset)
	}
	return items, offsets
}

func TestRecordsWithSameKeyRunOneAtATime(t *testing.T) {
	w := newWindow()
	addRecordsWithKeys(w, "a b a - a - b")
	items, offsets := startRunnableRecords(w, now)
	require.Equal(t, []samsa.Offset{0, 1, 3, 5}, offsets)

	w.Handled(now, items[0])
	w.Failed(now, items[1], time.Minute)
	items, offsets = startRunnableRecords(w, now)
	require.Equal(t, []samsa.Offset{2}, offsets, "the retry of b blocks only key b")
	require.Equal(t, now.Add(time.Minute), w.Due())

	w.MarkDeadLettered(now, items[0], false)
	_, offsets = startRunnableRecords(w, now.Add(time.Minute))
	require.Equal(t, []samsa.Offset{4, 1}, offsets)
	require.Zero(t, w.Due())
}

func TestRetriesResumeAfterPartitionIsReassigned(t *testing.T) {
	w := newWindow()
	require.EqualValues(t, -1, w.Position(now).Offset, "nothing to commit")
	addRecordsWithKeys(w, "a b c d a b")
	items, _ := startRunnableRecords(w, now)
	w.Handled(now, items[0])
	w.Failed(now, items[1], time.Minute)
	w.Postponed(now, items[2], time.Hour)
	w.Handled(now, items[3])
	w.Release()

	next := New(w.Position(now), 3)
	addRecordsWithKeys(next, "b c d a b e") // the consumer resumes at the oldest unfinished record
	items, offsets := startRunnableRecords(next, now.Add(time.Second))
	require.Equal(t, []samsa.Offset{4, 6}, offsets)
	require.Equal(t, 1, items[0].Attempt)
	items, offsets = startRunnableRecords(next, now.Add(time.Minute))
	require.Equal(t, []samsa.Offset{1}, offsets)
	require.Equal(t, 2, items[0].Attempt)
	items, _ = startRunnableRecords(next, now.Add(time.Hour))
	require.Equal(t, 1, items[0].Attempt, "an attempt that was postponed does not count")
}

// Several owners leave before they have read the unfinished records that they inherited.
func TestUnfinishedRecordsSurviveRepeatedRebalances(t *testing.T) {
	w := newWindow()
	addRecordsWithKeys(w, "a b c d e")
	items, _ := startRunnableRecords(w, now)
	w.Handled(now, items[0])
	w.Handled(now, items[2])
	pos := w.Position(now)
	for range 3 {
		next := New(pos, 3)
		addRecordsWithKeys(next, "b")
		next.Release()
		pos = next.Position(now)
	}
	last := New(pos, 3)
	addRecordsWithKeys(last, "b c d e f")
	_, offsets := startRunnableRecords(last, now)
	require.Equal(t, []samsa.Offset{1, 3, 4, 5}, offsets)
}

func TestUnfinishedRecordsMissingFromLogCountAsExpired(t *testing.T) {
	w := newWindow()
	addRecordsWithKeys(w, "a b c d")
	next := New(w.Position(now), 3)
	require.Equal(t, 3, next.Take(now, 3, 0, &Item{}))
	require.EqualValues(t, 3, next.Position(now).Offset)
	require.False(t, next.AcceptsOffset(3))
	require.True(t, next.AcceptsOffset(9))
}

func TestReadingPausesAndResumesAtDifferentThresholds(t *testing.T) {
	w := newWindow()
	addRecordsWithKeys(w, strings.Repeat("- ", Limit/2-1))
	require.False(t, w.Full())
	addRecordsWithKeys(w, "-")
	require.True(t, w.Full())
	for i := range Limit / 2 {
		require.Equal(t, i <= Limit/4, w.Full(), i)
		w.Handled(now, w.Start(now))
	}
}

func TestReadingContinuesUpToBusyLimitWhileRecordsRun(t *testing.T) {
	w := newWindow()
	for w.Running() <= busyLimit-Limit/2 {
		require.False(t, w.Full(), w.Running())
		addRecordsWithKeys(w, "-")
		w.Start(now)
	}
	require.True(t, w.Full(), "another poll could exceed the limit")
}

func TestRunningRetriesKeepReadingPaused(t *testing.T) {
	for name, retry := range map[string]func(*Window, time.Time, *Item, time.Duration){"failed": (*Window).Failed, "postponed": (*Window).Postponed} {
		w := newWindow()
		addRecordsWithKeys(w, strings.Repeat("- ", Limit/2))
		items, _ := startRunnableRecords(w, now)
		require.False(t, w.Full(), name)
		for _, it := range items {
			retry(w, now, it, 0)
		}
		startRunnableRecords(w, now)
		require.True(t, w.Full(), name)
	}
}

func TestKeyIsReleasedEvenIfHandlerModifiesIt(t *testing.T) {
	w := newWindow()
	addRecordsWithKeys(w, "a")
	it := w.Start(now)
	clear(it.Record.Key)
	w.Handled(now, it)
	addRecordsWithKeys(w, "a")
	require.NotNil(t, w.Start(now))
}

func TestNextRecordOfKeyStartsBeforeNewerRecords(t *testing.T) {
	w := newWindow()
	addRecordsWithKeys(w, "a a b a c a")
	for want := range samsa.Offset(6) {
		it := w.Start(now)
		require.Equal(t, want, it.offset)
		w.Handled(now, it)
	}
}

func TestQueuedRecordsDoNotShareMemoryWithTheirBatch(t *testing.T) {
	batch := []byte("kv")
	take := func(w *Window) {
		w.Take(now, max(w.nextOffset, 0), 0, &Item{Record: samsa.Record{Key: batch[:1:1], Value: batch[1:2:2], Headers: []samsa.Header{{Value: batch}}}})
	}
	w := newWindow()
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

// After a record has exhausted its attempts, the next record with its key gets only one, provided
// that other keys succeed.
func TestRecordIsNotRetriedAfterEarlierRecordWithSameKeyExhaustedRetries(t *testing.T) {
	for _, others := range []bool{true, false} {
		w := newWindow()
		addRecordsWithKeys(w, "bad bad bad bad ok")
		ok := w.Start(now)
		ok, bad := w.Start(now), ok
		for attempt := 1; attempt < 3; attempt++ {
			require.False(t, w.AttemptsExhausted(bad))
			w.Failed(now, bad, 0)
			bad = w.Start(now)
		}
		require.True(t, w.AttemptsExhausted(bad))
		w.MarkDeadLettered(now, bad, true)
		if others {
			w.Handled(now, ok)
		}
		bad = w.Start(now)
		require.Equal(t, 1, bad.Attempt)
		require.Equal(t, others, w.AttemptsExhausted(bad))
		w.Handled(now, bad)
		require.False(t, w.AttemptsExhausted(w.Start(now)), "a success clears the key")
	}
}

// One record crashes the process on every attempt. After three crashes it runs alone and its
// attempts count, so it eventually becomes a dead letter while all other records are handled.
func TestCrashingRecordIsIsolatedAndDeadLettered(t *testing.T) {
	pos := samsa.Position{Offset: -1}
	crashes, handled := 0, make(map[samsa.Offset]bool)
	for {
		w := New(pos, 3)
		w.Take(now, 0, 0, &Item{}) // the consumer starts at offset 0 each time
		for w.nextOffset < 9 {
			w.Take(now, w.nextOffset, 0, &Item{})
		}
		pos = w.Position(now) // committed before any handler starts
		crashed := false
		for it := w.Start(now); it != nil && !crashed; it = w.Start(now) {
			if it.Alone {
				require.Equal(t, 1, w.Running())
				pos = w.Position(now)
			}
			switch {
			case w.Crashed(it):
				require.EqualValues(t, 0, it.offset)
				w.MarkDeadLettered(now, it, true)
			case it.offset == 0:
				crashed = true
			default:
				handled[it.offset] = true
				w.Handled(now, it)
			}
		}
		if !crashed {
			break
		}
		crashes++
	}
	require.Equal(t, 3+3, crashes)
	require.Len(t, handled, 8)
}

func TestAddedRecordIsCopiedOutOfItsBatch(t *testing.T) {
	w, batch := newWindow(), []byte("v")
	w.Take(now, 0, 0, &Item{Record: samsa.Record{Key: batch[:0], Value: batch, Headers: []samsa.Header{{Key: "nil"}}}})
	clear(batch)
	require.Equal(t, samsa.Record{Key: []byte{}, Value: []byte("v"), Headers: []samsa.Header{{Key: "nil"}}}, w.Start(now).Record)
}

// windowInheritingUpTo5 returns a window whose previous owner has read the records below 5, the last
// of them in epoch 2, and has left record 0 unfinished.
func windowInheritingUpTo5() *Window {
	s := handlercommit.State{NextOffset: 5, Unfinished: []handlercommit.Record{{Offset: 0}}}
	return New(samsa.Position{Epoch: 2, Metadata: s.Encode(0)}, 3)
}

func TestPositionHasEpochOfLastRecordThatAnyOwnerHasRead(t *testing.T) {
	for _, tc := range []struct {
		offset                      samsa.Offset
		epoch, afterTake, afterSkip samsa.Epoch
	}{
		{offset: 4, epoch: 1, afterTake: 2, afterSkip: 2},
		{offset: 4, epoch: 3, afterTake: 3, afterSkip: 2},
		{offset: 5, epoch: 1, afterTake: 1, afterSkip: 2},
		{offset: 5, epoch: 3, afterTake: 3, afterSkip: 3},
	} {
		w := windowInheritingUpTo5()
		w.Take(now, tc.offset, tc.epoch, new(Item))
		require.Equal(t, tc.afterTake, w.Position(now).Epoch, "%+v", tc)

		w = windowInheritingUpTo5()
		w.SkipTo(tc.offset, tc.epoch)
		require.Equal(t, tc.afterSkip, w.Position(now).Epoch, "%+v", tc)
	}
}

func TestSkipToPresentOffsetNeedsNoCommit(t *testing.T) {
	w := New(samsa.Position{Offset: 5}, 3)
	version := w.Version()
	w.SkipTo(5, 0)
	require.Equal(t, version, w.Version())
}

func TestOnlyRecordsNearTheCommitAreCrashSuspects(t *testing.T) {
	crashed := handlercommit.State{UncleanTakeovers: crashesBeforeIsolation}
	for offset, want := range map[samsa.Offset]bool{Limit - 1: true, Limit: false} {
		w := New(samsa.Position{Metadata: crashed.Encode(0)}, 3)
		w.Take(now, offset, 0, new(Item))
		require.Equal(t, want, w.Start(now).Alone, "offset %d", offset)
	}
}

func TestRetryOfJobIsStoredUnlessItsAttemptWasOnlyInterrupted(t *testing.T) {
	for name, tc := range map[string]struct {
		retry     func(*Window, time.Time, *Item, time.Duration)
		wait      time.Duration
		lastError string
		stored    bool
	}{
		"interrupted":             {(*Window).Postponed, 0, "", false},
		"postponed with a delay":  {(*Window).Postponed, time.Second, "", true},
		"postponed with an error": {(*Window).Postponed, 0, "busy", true},
		"failed":                  {(*Window).Failed, 0, "", true},
	} {
		w := windowWithJobs(0, 1)
		loadFirstJob(w)
		it := w.Start(now)
		it.LastError = tc.lastError
		tc.retry(w, now, it, tc.wait)
		require.Equal(t, tc.stored, w.PendingWrites() != nil, name)
	}
}
