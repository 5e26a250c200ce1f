package keyindex

import (
	"context"
	"errors"
	"fmt"
	"math/rand"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/cryptotest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

// The model changes a log in every way that a broker of any release can, damages the index, and compares each lookup
// with a scan of the log.
func TestModelLookupsAgreeWithTheLog(t *testing.T) {
	sample.Seeds(t, 1, sample.Of(400), func(t *testing.T, seed uint64) {
		m := newModel(t, seed)
		for range 150 {
			m.step()
		}
		m.checkLookup()
	})
}

// This model also takes disk space from the index, and gives it back.
func TestModelLookupsSurviveAFullDisk(t *testing.T) {
	sample.Seeds(t, 1, sample.Of(200), func(t *testing.T, seed uint64) {
		m := newModel(t, seed)
		m.budget.entries = 1 + m.budget.entries/3
		m.keys = min(m.keys, 32) // a count takes a pass for every few keys
		for range 100 {
			m.stepOnFullDisk()
		}
		m.checkLookup()
		m.freeDisk()
	})
}

func newModel(t *testing.T, seed uint64) *model {
	cryptotest.SetGlobalRandom(t, seed) // the salts decide which entries a flipped bit hits
	rng := rand.New(rand.NewSource(int64(seed)))
	return &model{replica: newReplica(t, 1+rng.Int63n(24), 256<<rng.Intn(5)), rng: rng, keys: 4 << rng.Intn(6), lossy: seed%3 == 0}
}

type model struct {
	*replica
	rng    *rand.Rand
	keys   int
	lossy  bool // committed records may be lost
	values int

	removedBelow log.Offset // the greatest RemovedBelow so far
	// countMayBeStale is set once a truncation has removed records for which compaction had dropped others. The
	// index then learns of the latter only through a lookup.
	countMayBeStale bool
}

func (m *model) step() {
	switch n := m.rng.Intn(100); {
	case n < 55:
		m.changeLog()
	case n < 65:
		m.updateWhileLogChanges()
	case n < 80:
		m.checkLookup()
	case n < 85:
		m.update()
		m.compactAndNoteRemovals()
	case n < 88: // another release runs for a while
		m.index.Close()
		for range m.rng.Intn(20) {
			m.changeLog()
		}
		m.restart()
	case n < 92:
		m.crashDuringUpdate()
	case n < 96:
		m.damageIndexFile()
	default:
		end := m.disk.Inject(logtest.Fault{Op: logtest.Create | logtest.Write | logtest.Rename | logtest.Remove, Nth: 1 + m.rng.Intn(6), Err: syscall.ENOSPC, Short: true})
		_ = m.index.Update(m.Context())
		end()
	}
}

func (m *model) stepOnFullDisk() {
	switch n := m.rng.Intn(100); {
	case n < 6:
		m.space = &indexSpace{bytes: m.rng.Int63n(2) * m.rng.Int63n(12*blockSize), reported: m.rng.Intn(2) == 0}
	case n < 7:
		m.freeDisk()
	case n < 12:
		m.checkUpdateOnFullDisk()
	case n < 20:
		m.abandonScan()
	case n < 35 && !m.countMayBeStale:
		m.checkQuery(m.frequentQuery())
	case n < 60:
		m.changeLog()
	default:
		m.step()
	}
	m.checkMemoryOfScans()
}

// frequentQuery returns one of a few queries, so that their scans are used again after the log has changed.
func (m *model) frequentQuery() Query {
	q := queryOf(numberedKey(0), numberedKey(1+m.rng.Intn(3)))
	q.CountKeys = m.rng.Intn(2) == 0
	return q
}

// freeDisk requires that one update then does all the work that was put off.
func (m *model) freeDisk() {
	m.space = nil
	m.update()
	x := m.index
	if x.checkpoint.end < x.indexableEnd(m.highWatermark()) || len(x.recent) >= m.budget.entriesPerIndex() || x.shortage.err != nil || x.planMerge().inputs != nil {
		m.Fatalf("violates recovery: the index stays at %+v, with %d runs", x.checkpoint, len(x.runs))
	}
}

// checkUpdateOnFullDisk requires that only a flush that does not fit stops an update, and that nothing is repeated.
func (m *model) checkUpdateOnFullDisk() {
	earlierFiles := m.indexFiles() // an injected fault may have prevented their removal
	m.update()
	x := m.index
	if x.checkpoint.end < x.indexableEnd(m.highWatermark()) && !x.shortage.excludes(int64(len(x.recent))) {
		m.Fatalf("violates progress: the index stays at %+v, although its %d entries may fit", x.checkpoint, len(x.recent))
	}
	for _, path := range m.indexFiles() {
		if !strings.HasSuffix(path, runSuffix) && !slices.Contains(earlierFiles, path) {
			m.Fatalf("violates space: %s remains", path)
		}
	}
	before := m.disk.Mutations()
	m.requireNoErrorButSpace(x.Advance(m.Context()))
	if m.disk.Mutations() != before {
		m.Fatalf("violates backoff: a run that did not fit was attempted again")
	}
}

// abandonScan leaves a scan unfinished, as a request does that times out.
func (m *model) abandonScan() {
	q := m.frequentQuery()
	if _, err := m.index.Lookup(m.Context(), q); !errors.Is(err, ErrMustScan) {
		return
	}
	ctx, cancel := context.WithCancel(m.Context())
	defer cancel()
	defer m.onceDuringReads(cancel)()
	m.scan(ctx, q)
}

func (m *model) checkMemoryOfScans() {
	x := m.index
	if len(x.keyScans) > maxKeyScans || x.countScan != nil && len(x.countScan.locations) > m.budget.entriesPerIndex() {
		m.Fatalf("violates memory: %d scans for keys, and the count is %+v", len(x.keyScans), x.countScan)
	}
}

// update tolerates the discovery of damage, and a full disk.
func (m *model) update() {
	err := ErrBehind
	for errors.Is(err, ErrBehind) {
		err = m.index.Update(m.Context())
	}
	m.requireNoErrorButSpace(err)
}

func (m *model) changeLog() {
	switch n := m.rng.Intn(100); {
	case n < 30:
		m.appendAs(noProducer, m.randomRecords()...)
	case n < 52:
		m.appendAs(m.rng.Int63n(2), m.randomRecords()...)
	case n < 70:
		m.endTransaction(m.rng.Int63n(2), m.rng.Intn(3) > 0)
	case n < 88:
		m.commitAll()
	case n < 93 && m.history:
		m.deleteOldRecords()
	case n < 93:
		m.compactAndNoteRemovals()
	case n < 96 || !m.lossy:
		m.truncate(m.highWatermark())
	case n < 99:
		m.truncateCommitted(max(m.log.FirstUndeletedOffset(), m.log.End()-log.Offset(m.rng.Intn(30))))
	default:
		start := m.log.FirstUndeletedOffset()
		require.NoError(m, m.log.DeleteRecordsBefore(max(start, min(start+5, m.log.Stable(m.highWatermark())))))
	}
}

func (m *model) randomRecords() []log.Record {
	records := make([]log.Record, 1+m.rng.Intn(6))
	for i := range records {
		m.values++
		rec := put(numberedKey(m.rng.Intn(m.keys)), fmt.Sprint(m.values))
		switch m.rng.Intn(8) {
		case 0, 1:
			rec.Value = nil
		case 2:
			rec.Value = []byte{}
		}
		if m.rng.Intn(4) == 0 {
			rec.Headers = []log.Header{{Key: "timers", Value: fmt.Append(nil, m.values)}}
		}
		records[i] = rec
	}
	return records
}

func (m *model) compactAndNoteRemovals() {
	m.compact()
	m.removedBelow = max(m.removedBelow, m.log.RemovedBelow())
}

func (m *model) truncateCommitted(end log.Offset) {
	compacted := m.log.CompactedBelow()
	m.truncate(end)
	m.countMayBeStale = m.countMayBeStale || m.log.End() < compacted
	m.abortTransactionsBelow(compacted)
}

// abortTransactionsBelow acts as the leader after a loss of committed records. A transaction that has lost its marker
// can begin inside a compacted batch. All readers then wait for the leader to abort it.
func (m *model) abortTransactionsBelow(compacted log.Offset) {
	for _, open := range m.log.OpenTransactions() {
		if open.First < compacted {
			m.endTransaction(open.ProducerID, false)
			m.commitAll()
		}
	}
}

// onceDuringReads has change called before one of the next reads of the index, if there are enough.
func (m *model) onceDuringReads(change func()) (stop func()) {
	calls := m.rng.Intn(6)
	m.beforeRead = func() {
		if calls--; calls == -1 {
			change()
		}
	}
	return func() { m.beforeRead = nil }
}

func (m *model) updateWhileLogChanges() {
	defer m.onceDuringReads(func() {
		for range m.rng.Intn(8) {
			m.changeLog()
		}
	})()
	m.update()
}

func (m *model) crashDuringUpdate() {
	end := m.log.End()
	if !m.lossy {
		_, err := m.log.Flush()
		require.NoError(m, err)
	}
	m.disk.Crash(1 + m.rng.Intn(30))
	_ = m.index.Update(m.Context())
	m.index.Close()
	if m.rng.Intn(2) == 0 {
		require.NoError(m, m.disk.PowerFail(m.rng))
	} else {
		m.disk.Fail(logtest.ErrCrashed)
		m.disk.Revive()
	}
	m.openLog()
	m.openIndex()
	if m.epoch++; m.log.End() < end {
		m.high.Store(int64(min(m.highWatermark(), m.log.End())))
		m.abortTransactionsBelow(m.log.CompactedBelow())
	}
}

func (m *model) damageIndexFile() {
	files := m.indexFiles()
	if len(files) == 0 {
		return
	}
	path, choice := files[m.rng.Intn(len(files))], m.rng.Uint64()
	switch size := m.sizeOf(path); {
	case choice%4 == 0 || size == 0:
		require.NoError(m, m.disk.Remove(path))
	case choice%4 == 1:
		f, err := m.disk.Open(path)
		require.NoError(m, err)
		require.NoError(m, errors.Join(f.Truncate(int64(choice>>8)%size), f.Close()))
	default: // the first entries of a block are the likeliest to exist
		block := int64(choice>>8) % ((size + blockSize - 1) / blockSize)
		require.NoError(m, m.disk.FlipBit(path, min(block*blockSize+int64(choice>>32%100), size-1), uint(choice>>2%8)))
	}
}

// A snapshot has the latest committed record of each key.
type snapshot map[string]log.Record

func (m *model) scanLog() snapshot {
	s := make(snapshot)
	stable := min(m.log.Stable(m.highWatermark()), m.highWatermark())
	for at := m.log.Start(); at < stable; {
		data, err := m.log.Read(at, m.log.End(), 1)
		require.NoError(m, err)
		b := log.Batch(m.log.HideAbortedAndMarkers(data))
		require.NotEmpty(m, b)
		for rec, err := range b.Records() {
			require.NoError(m, err)
			if rec.Offset >= m.log.FirstUndeletedOffset() {
				key := string(rec.Key)
				rec.Key = nil
				s[key] = rec
			}
		}
		at = b.Next()
	}
	return s
}

func (s snapshot) liveKeys() (n int64) {
	for _, rec := range s {
		if rec.Value != nil {
			n++
		}
	}
	return n
}

// allows reports whether got is the right result for a key.
func (m *model) allows(s snapshot, key []byte, got *log.Record) bool {
	want, exists := s[string(key)]
	if got.Offset < 0 {
		return !exists || want.Value == nil && want.Offset < m.removedBelow
	}
	return reflect.DeepEqual(want, *got)
}

func (m *model) checkLookup() {
	q := queryOf("never written")
	for i := range m.keys {
		if m.countMayBeStale || m.rng.Intn(2) == 0 {
			q.Keys = append(q.Keys, []byte(numberedKey(i)))
		}
	}
	if m.countMayBeStale {
		m.lookUp(q)
	} else if got, want := m.liveKeys(), m.scanLog().liveKeys(); got != want {
		m.Fatalf("violates count: %d live keys, want %d", got, want)
	}
	if m.rng.Intn(2) == 0 { // the lookup has to read the log again
		m.restart()
		m.damageIndexFile()
	}
	m.checkQuery(q)
}

// checkQuery requires a result that was right before or after a concurrent write and compaction.
func (m *model) checkQuery(q Query) {
	before := m.scanLog()
	stop := m.onceDuringReads(func() {
		m.write(m.randomRecords()...)
		m.compactAndNoteRemovals()
	})
	result := m.lookUp(q)
	stop()
	after := m.scanLog()
	if got := result.LiveKeys; q.CountKeys && !m.countMayBeStale && got != before.liveKeys() && got != after.liveKeys() {
		m.Fatalf("violates count: %d live keys, want %d or %d", got, before.liveKeys(), after.liveKeys())
	}
	for i, key := range q.Keys {
		if got := result.Records[i]; !m.allows(before, key, got) && !m.allows(after, key, got) {
			m.Fatalf("violates lookup: key %s has %+v, want %+v or %+v", key, *got, before[string(key)], after[string(key)])
		}
	}
}
