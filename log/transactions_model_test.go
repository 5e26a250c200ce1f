package log_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

// A batchRole is the part that a batch plays in a transaction.
type batchRole uint8

const (
	rolePlain batchRole = iota
	roleData
	roleCommit
	roleAbort
)

const modelProducers = 3

// A transactionPart describes a batch to the reference implementation of transactions.
type transactionPart struct {
	role     batchRole
	producer int64
}

func transactionPartOf(b log.Batch) transactionPart {
	switch m, marker := b.Marker(); {
	case marker && m.Commit:
		return transactionPart{roleCommit, m.ProducerID}
	case marker:
		return transactionPart{roleAbort, m.ProducerID}
	case b.Transactional():
		return transactionPart{roleData, b.ProducerID()}
	}
	return transactionPart{}
}

// withTransaction turns most batches of a logModel into transactional batches or markers. The choice
// depends only on the number of the batch, so it does not change the script.
func (m *logModel) withTransaction(b *log.Builder, at int64) log.Batch {
	h := uint32(m.batchCount) * 0x9e3779b1 >> 16
	producer := int64(h % modelProducers)
	switch kind := h / modelProducers % 8; {
	case !m.transactional || kind == 0:
	case kind < 4:
		return log.Marker{ProducerID: producer, Serial: int64(m.batchCount), Commit: kind == 1}.Batch(at)
	default:
		b.Identify(producer, 0, int32(m.batchCount))
		b.SetTransactional()
	}
	return b.Build()
}

// outcomeOf returns the role of the marker that decides batches[i], or roleData if there is none.
func outcomeOf(batches []modelBatch, i int) batchRole {
	for _, e := range batches[i:] {
		if e.role > roleData && e.producer == batches[i].producer {
			return e.role
		}
	}
	return roleData
}

// checkTransactions compares the log's transaction state with one derived from its batches.
func (m *logModel) checkTransactions(batches []modelBatch) {
	l, start := m.log, m.log.Start()
	open, serials := map[int64]log.Offset{}, map[int64]bool{}
	for i, e := range batches {
		data, err := l.Read(e.firstOffset, e.nextOffset, 1)
		require.NoError(m.t, err)
		got := l.HideAbortedAndMarkers(data)
		switch outcome := outcomeOf(batches, i); {
		case e.role == rolePlain || e.role == roleData && outcome == roleCommit:
			require.Len(m.t, got, len(data), "visible batch at %d", e.firstOffset)
		case outcome == roleData:
			require.Empty(m.t, got, "undecided batch at %d", e.firstOffset)
			if _, ok := open[e.producer]; !ok {
				open[e.producer] = e.firstOffset
			}
		default:
			require.Len(m.t, got, log.BatchOverhead, "hidden batch at %d", e.firstOffset)
		}
		serials[e.producer] = serials[e.producer] || e.role > roleData
	}
	stable := l.End()
	for _, o := range l.OpenTransactions() {
		if o.First < start { // the log may know that the transaction began among the deleted batches
			require.True(m.t, m.openAtStart[o.ProducerID] && !serials[o.ProducerID], "%+v", o)
		} else {
			require.Equal(m.t, open[o.ProducerID], o.First)
		}
		delete(open, o.ProducerID)
		stable = min(stable, max(o.First, start))
	}
	require.Empty(m.t, open)
	require.Equal(m.t, stable, l.Stable(l.End()))
}

// A changelogEntry is the reference's record of one batch, which has one record.
type changelogEntry struct {
	transactionPart
	key, value string // an empty value is a tombstone
	first      int    // for a marker: the offset of its transaction's first batch, or -1
	marker     int    // for roleData: the offset of the marker, or -1
}

// A changelogModel writes transactions to a compacted log, which a follower copies. It keeps every
// batch ever written as the reference.
type changelogModel struct {
	*testing.T
	rng              *rand.Rand
	now              time.Time
	leader, follower *changelogReplica
	history          []changelogEntry // indexed by offset
	high             log.Offset
}

type changelogReplica struct {
	*log.Log
	disk *logtest.Disk
}

func (m *changelogModel) open(r *changelogReplica) {
	r.Log = openLog(m, r.disk, "d", log.Config{SegmentBytes: 500, IndexInterval: 150, ZerosAhead: -1, Now: func() time.Time { return m.now }})
}

// link derives the offsets by which the entries refer to each other.
func (m *changelogModel) link() {
	var open [modelProducers][]int
	for i := range m.history {
		e := &m.history[i]
		e.first, e.marker = -1, -1
		if e.role == roleData {
			open[e.producer] = append(open[e.producer], i)
		} else if e.role > roleData {
			for _, j := range slices.Backward(open[e.producer]) {
				m.history[j].marker, e.first = i, j
			}
			open[e.producer] = nil
		}
	}
}

func (m *changelogModel) stable(high log.Offset) log.Offset {
	for i, e := range m.history[:high] {
		if e.role == roleData && (e.marker < 0 || e.marker >= int(high)) {
			return log.Offset(i)
		}
	}
	return high
}

func (m *changelogModel) visible(off log.Offset) bool {
	e := m.history[off]
	return e.role == rolePlain || e.role == roleData && e.marker >= 0 && m.history[e.marker].role == roleCommit
}

func (m *changelogModel) append() {
	e := changelogEntry{
		producer: m.rng.Int63n(modelProducers),
		key:      fmt.Sprint("k", m.rng.Intn(6)),
		role:     []batchRole{rolePlain, roleData, roleData, roleData, roleCommit, roleCommit, roleAbort}[m.rng.Intn(7)],
	}
	var value []byte
	if m.rng.Intn(5) > 0 {
		value = fmt.Append(nil, m.rng.Int())
	}
	e.value = string(value)
	var b log.Builder
	b.Append(m.now.UnixMilli()-m.rng.Int63n(3e6), []byte(e.key), value, nil)
	if e.role == roleData {
		b.Identify(e.producer, 0, int32(len(m.history)))
		b.SetTransactional()
	}
	batch := b.Build()
	if e.role > roleData {
		batch = log.Marker{ProducerID: e.producer, Serial: m.now.Unix(), Commit: e.role == roleCommit}.Batch(m.now.UnixMilli())
	}
	_, err := m.leader.Append(1, batch)
	require.NoError(m, err)
	m.history = append(m.history, e)
	m.link()
}

// follow copies some committed batches to the follower, and rebuilds it as a replica would.
func (m *changelogModel) follow() {
	l, f := m.leader, m.follower
	if f.End() < l.Start() || f.End() < l.RemovedBelow() && f.RemovedBelow() < l.RemovedBelow() {
		require.NoError(m, f.Reset(l.Start()))
		require.NoError(m, f.NoteRemoved(l.RemovedBelow()))
	}
	data, err := l.Read(f.End(), m.high, m.rng.Intn(1500))
	require.NoError(m, err)
	if b, _, err := log.SplitBatch(data); err == nil && b.First() < f.End() {
		data, _ = b.Rest(f.End())
	}
	_, err = f.Replicate(data)
	require.NoError(m, err)
}

func (m *changelogModel) compact(r *changelogReplica) error {
	cfg := log.CompactConfig{UpTo: min(m.high, r.End()), TombstoneAge: time.Hour, MinDirty: 0.01, Memory: 48 + m.rng.Intn(300)}
	cfg.DropRedundantMarkers = len(m.history)%2 == 0
	cfg.MinFreed = float64(len(m.history)%3) * 0.3
	_, err := r.Compact(context.Background(), m.now, cfg)
	return err
}

// crash cuts the power, possibly during a compaction, and may damage the derived files.
func (m *changelogModel) crash(r *changelogReplica) {
	end, err := r.Flush()
	require.NoError(m, err)
	if end == 0 {
		return // the directory may not be durable yet
	}
	r.disk.Crash(1 + m.rng.Intn(60))
	if err := m.compact(r); err != nil {
		require.ErrorIs(m, err, logtest.ErrCrashed)
	}
	r.disk.Fail(logtest.ErrCrashed)
	_ = r.Close()
	require.NoError(m, r.disk.PowerFail(m.rng))
	names, err := r.disk.ReadDir("d")
	require.NoError(m, err)
	for _, name := range names {
		if (name == "aborted" || strings.HasSuffix(name, ".snapshot")) && m.rng.Intn(3) == 0 {
			m.damage(r.disk, "d/"+name)
		}
	}
	m.open(r)
}

func (m *changelogModel) damage(fsys log.FS, name string) {
	if m.rng.Intn(2) == 0 {
		require.NoError(m, fsys.Remove(name))
		return
	}
	f, err := fsys.Open(name)
	require.NoError(m, err)
	_, err = f.WriteAt([]byte{0x55}, m.rng.Int63n(120))
	require.NoError(m, errors.Join(err, f.Close()))
}

// check reads the committed records of l, and compares them with the reference.
func (m *changelogModel) check(l *log.Log, exact bool) {
	high := min(m.high, l.End())
	stable := l.Stable(high)
	if exact {
		require.Equal(m, max(m.stable(high), l.Start()), stable)
	} else if high == m.high { // compaction may have resolved batches before the follower got them
		require.GreaterOrEqual(m, stable, m.stable(high))
	}
	var records []log.Record
	seen := map[log.Offset]bool{}
	for from := l.Start(); from < stable; {
		data, err := l.Read(from, stable, 1+m.rng.Intn(600))
		require.NoError(m, err)
		if len(data) == 0 {
			break // a filler extends beyond the stable offset
		}
		data = l.HideAbortedAndMarkers(data)
		require.NotEmpty(m, data)
		for _, b := range splitAll(m, data) {
			require.LessOrEqual(m, b.First(), from)
			for r, err := range b.Records() {
				require.NoError(m, err)
				require.True(m, m.visible(r.Offset), "offset %d", r.Offset)
				require.Equal(m, m.history[r.Offset].value, string(r.Value))
				records, seen[r.Offset] = append(records, r), true
			}
			from = b.Next()
		}
	}
	m.checkTimeLookups(l, high, records)

	// Only a later committed record of its key, or its expiry as a tombstone, removes a record.
	superseded := map[string]bool{}
	for off := m.stable(m.high) - 1; off >= l.Start(); off-- {
		if e := m.history[off]; m.visible(off) {
			require.True(m, off >= stable || seen[off] || superseded[e.key] || e.value == "", "offset %d is lost", off)
			superseded[e.key] = true
		}
	}
}

func (m *changelogModel) checkTimeLookups(l *log.Log, high log.Offset, records []log.Record) {
	t := m.now.UnixMilli() - m.rng.Int63n(6e6)
	off, ok, err := l.CommittedOffsetAt(t, high)
	require.NoError(m, err)
	i := slices.IndexFunc(records, func(r log.Record) bool { return r.Timestamp >= t })
	require.Equal(m, i >= 0, ok)
	if ok {
		require.Equal(m, records[i].Offset, off)
	}
	off, ok, err = l.CommittedOffsetOfMaxTimestamp(high)
	require.NoError(m, err)
	require.Equal(m, len(records) > 0, ok)
	if ok {
		require.Equal(m, slices.MaxFunc(records, func(a, b log.Record) int { return int(a.Timestamp - b.Timestamp) }).Offset, off)
	}
}

func (m *changelogModel) step() {
	m.now = m.now.Add(time.Duration(1+m.rng.Intn(300)) * time.Second)
	r := []*changelogReplica{m.leader, m.follower}[m.rng.Intn(2)]
	switch n := m.rng.Intn(40); {
	case n < 20:
		m.append()
		return
	case n < 25:
		m.high += log.Offset(m.rng.Intn(int(m.leader.End()-m.high) + 1))
	case n < 30:
		m.follow()
	case n < 32:
		m.history = m.history[:int(m.high)+m.rng.Intn(int(m.leader.End()-m.high)+1)]
		m.link()
		require.NoError(m, m.leader.Truncate(log.Offset(len(m.history))))
	case n < 35:
		require.NoError(m, m.compact(r))
	case n < 36:
		stable := r.Stable(min(m.high, r.End()))
		require.NoError(m, r.DeleteBefore(r.Start()+log.Offset(m.rng.Intn(int(stable-r.Start())+1))))
	case n < 37:
		r.ExpireProducers(m.now, time.Minute)
	case n < 39:
		m.crash(r)
	default:
		view, _, err := log.View(m.leader.disk, "d", log.Config{})
		if !errors.Is(err, fs.ErrNotExist) {
			require.NoError(m, err)
			m.check(view, true)
			require.NoError(m, view.Close())
		}
	}
	m.check(m.leader.Log, true)
	m.check(m.follower.Log, false)
}

// finish ends all transactions, and checks that both logs shrink to one record for each key.
func (m *changelogModel) finish() {
	for producer := range int64(modelProducers) {
		_, err := m.leader.Append(1, log.Marker{ProducerID: producer}.Batch(m.now.UnixMilli()))
		require.NoError(m, err)
		m.history = append(m.history, changelogEntry{transactionPart: transactionPart{roleAbort, producer}})
	}
	m.link()
	for m.high = m.leader.End(); m.follower.End() < m.high; {
		m.follow()
	}
	for _, r := range []*changelogReplica{m.leader, m.follower} {
		require.NoError(m, r.Roll())
		for range 2 {
			m.now = m.now.Add(2 * time.Hour)
			r.ExpireProducers(m.now, time.Minute)
			_, err := r.Compact(context.Background(), m.now, log.CompactConfig{UpTo: m.high, TombstoneAge: time.Hour, MinDirty: 1e-9})
			require.NoError(m, err)
		}
		m.check(r.Log, true)
		want, got := map[string]string{}, map[string]string{}
		for off := r.Start(); off < m.high; off++ {
			if e := m.history[off]; m.visible(off) {
				if want[e.key] = e.value; e.value == "" {
					delete(want, e.key)
				}
			}
		}
		for _, rec := range readRecords(m, r.Log) {
			require.NotContains(m, got, string(rec.Key))
			got[string(rec.Key)] = string(rec.Value)
		}
		require.Equal(m, want, got)
		require.NoError(m, r.Close())
	}
}

func splitAll(t testing.TB, data []byte) (all []log.Batch) {
	for len(data) > 0 {
		b, rest, err := log.SplitBatch(data)
		require.NoError(t, err)
		require.NoError(t, b.Check())
		all, data = append(all, b), rest
	}
	return all
}

// readRecords returns all records of l, including markers and aborted ones.
func readRecords(t testing.TB, l *log.Log) (all []log.Record) {
	for from := l.Start(); from < l.End(); {
		data, err := l.Read(from, l.End(), 1<<20)
		require.NoError(t, err)
		for _, b := range splitAll(t, data) {
			for r, err := range b.Records() {
				require.NoError(t, err)
				all = append(all, r)
			}
			from = b.Next()
		}
	}
	return all
}

func TestTransactionsSurviveCompactionCrashesAndDamagedFiles(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	forEachSeed(t, repetitionsToRun(60), func(t *testing.T, seed int64) {
		m := &changelogModel{T: t, rng: rand.New(rand.NewSource(seed)), now: time.Unix(1e9, 0)}
		m.leader, m.follower = &changelogReplica{disk: logtest.NewDisk(log.NewMemFS())}, &changelogReplica{disk: logtest.NewDisk(log.NewMemFS())}
		m.open(m.leader)
		m.open(m.follower)
		for range 400 {
			m.step()
		}
		m.finish()
	})
}
