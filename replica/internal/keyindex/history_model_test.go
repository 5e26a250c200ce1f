package keyindex

import (
	"errors"
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition/keyhistory"
)

// This model deletes old records instead of compacting them, and compares each history with a scan of the log.
func TestModelHistoriesAgreeWithTheLog(t *testing.T) {
	sample.Heavy(t)
	sample.Seeds(t, 1, sample.Of(300), func(t *testing.T, seed uint64) {
		m := newModel(t, seed)
		m.keys = 1 << m.rng.Intn(6)
		m.budget.entries *= 1 + m.rng.Int63n(4)
		m.useHistory()
		for range 200 {
			m.stepOfHistory()
		}
		m.checkHistories()
	})
}

func (m *model) stepOfHistory() {
	switch n := m.rng.Intn(100); {
	case n < 60:
		m.changeLog()
	case n < 70:
		m.updateWhileLogChanges()
	case n < 85:
		m.checkHistories()
	case n < 88:
		m.restart()
	case n < 91:
		m.crashDuringUpdate()
	case n < 95:
		m.damageIndexFile()
	case n < 97:
		m.space = &indexSpace{bytes: m.rng.Int63n(8 * blockSize), reported: m.rng.Intn(2) == 0}
	default:
		m.space = nil
		m.update()
	}
}

func (m *model) deleteOldRecords() {
	start := m.log.FirstUndeletedOffset()
	before := min(start+log.Offset(m.rng.Intn(20)), m.log.Stable(m.highWatermark()))
	require.NoError(m, m.log.DeleteRecordsBefore(max(start, before)))
}

// A scannedRecord is a record that is not absent.
type scannedRecord struct {
	keyhistory.Record
	presence keyhistory.Presence
}

// scanHistory returns the records of a key from an offset to the high watermark.
func (m *model) scanHistory(key string, from log.Offset) (found []scannedRecord) {
	for at := m.log.Start(); at < m.highWatermark(); {
		data, err := m.log.Read(at, m.log.End(), 1)
		require.NoError(m, err)
		b := log.Batch(data)
		at = b.Next()
		presence := keyhistory.Committed
		if visible := log.Batch(m.log.HideAbortedAndMarkers(b)); len(visible) == 0 {
			presence = keyhistory.Undecided
		} else if visible.Count() == 0 {
			continue
		}
		for rec, err := range b.Records() {
			require.NoError(m, err)
			if string(rec.Key) == key && rec.Offset >= max(from, m.log.FirstUndeletedOffset()) {
				found = append(found, scannedRecord{keyhistory.Record{Record: *copyWithoutKey(&rec), Epoch: b.Epoch()}, presence})
			}
		}
	}
	return found
}

func (m *model) checkHistories() {
	for range 3 {
		key := numberedKey(m.rng.Intn(m.keys + 1))
		from := log.Offset(m.rng.Int63n(2)*m.rng.Int63n(int64(m.log.End())+3)) - 1
		if all := m.scanHistory(key, 0); len(all) > 0 && m.rng.Intn(2) == 0 {
			from = all[max(len(all)-1-m.rng.Intn(3), 0)].Offset
		}
		checks := []func(string, log.Offset){m.checkHistory, m.checkState} // the first finds the index behind
		first := m.rng.Intn(2)
		checks[first](key, from)
		checks[1-first](key, from)
	}
	if limit := m.budget.maxEntriesPerIndex() + int(m.segmentBytes); m.index.entriesInMemory() > limit {
		m.Fatalf("violates memory: %d entries", m.index.entriesInMemory())
	}
}

func (m *model) checkHistory(key string, from log.Offset) {
	scanned := m.scanHistory(key, from)
	isUndecided := func(r scannedRecord) bool { return r.presence == keyhistory.Undecided }
	wantNext, wantOpen := m.highWatermark(), false
	if i := slices.IndexFunc(scanned, isUndecided); i >= 0 {
		wantNext = scanned[i].Offset
		wantOpen = len(slices.DeleteFunc(slices.Clone(scanned[i:]), isUndecided)) == 0
		scanned = scanned[:i]
	}
	var want []keyhistory.Record
	for _, r := range scanned {
		want = append(want, r.Record)
	}
	got := m.readHistory(key, from, 1<<m.rng.Intn(12))
	if !slices.EqualFunc(got.Records, want, isSameRecord) || got.Next != wantNext || len(got.Open) > 0 != wantOpen {
		m.Fatalf("violates history: key %s from %d has %+v, want %+v up to %d, open: %v", key, from, got, want, wantNext, wantOpen)
	}
}

func isSameRecord(a, b keyhistory.Record) bool {
	return a.Offset == b.Offset && a.Epoch == b.Epoch && string(a.Value) == string(b.Value) && len(a.Headers) == len(b.Headers)
}

func (m *model) checkState(key string, last log.Offset) {
	want := keyhistory.State{Start: m.log.FirstUndeletedOffset(), End: m.highWatermark()}
	scanned := m.scanHistory(key, last)
	if len(scanned) > 0 && scanned[0].Offset == last {
		want.Last, scanned = scanned[0].presence, scanned[1:]
	}
	if len(scanned) > 0 {
		want.Next, want.NextOffset = scanned[0].presence, scanned[0].Offset
	}
	isUnchanged := want.Next == keyhistory.Absent && (want.Last == keyhistory.Committed || last < want.Start)
	if _, ok := m.index.InspectInMemory([]byte(key), last, want.End); ok && !isUnchanged {
		m.Fatalf("violates state: key %s counts as unchanged after %d, but has %+v", key, last, want)
	}
	got, _ := m.inspect(key, last)
	if got.Last != want.Last || got.Next != want.Next || got.NextOffset != want.NextOffset || got.Start != want.Start || got.End != want.End {
		m.Fatalf("violates state: key %s after %d has %+v, want %+v", key, last, got, want)
	}
}

// useHistory replaces the replica's index with one that keeps every entry.
func (r *replica) useHistory() {
	r.index.Close()
	r.history = true
	r.openIndex()
}

// retry updates the index while do finds it behind, as a broker does.
func (r *replica) retry(do func() error) {
	for range 20 {
		err := do()
		if !errors.Is(err, ErrBehind) {
			require.NoError(r, err)
			return
		}
		if err := r.index.Update(r.Context()); !errors.Is(err, ErrBehind) {
			r.requireNoErrorButSpace(err)
		}
	}
	r.Fatalf("violates liveness: the index stays at %+v, with %d runs", r.index.checkpoint, len(r.index.runs))
}

// readHistory joins pages until one is empty.
func (r *replica) readHistory(key string, from log.Offset, pageBytes int) Page {
	var all []keyhistory.Record
	for {
		var page Page
		r.retry(func() (err error) {
			q := HistoryQuery{Key: []byte(key), From: from, Until: r.highWatermark(), MaxBytes: pageBytes, Meter: new(limitedMeter(math.MaxInt))}
			page, err = r.index.ReadHistory(r.Context(), q)
			return err
		})
		all, from = append(all, page.Records...), page.Next
		if len(page.Records) == 0 {
			page.Records = all
			return page
		}
	}
}

func (r *replica) inspect(key string, last log.Offset) (s keyhistory.State, isProvisional bool) {
	r.retry(func() (err error) {
		s, isProvisional, err = r.index.Inspect(r.Context(), []byte(key), last)
		return err
	})
	return s, isProvisional
}
