package log_test

import (
	"fmt"
	"math/rand"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/batchheader"
	"github.com/samsalog/samsa/log/logtest"
)

// A patchFixture is a log, and its committed batches as a backup has them.
type patchFixture struct {
	*testing.T
	disk    *logtest.Disk
	log     *log.Log
	archive []log.Batch
}

func (f *patchFixture) open() {
	var err error
	f.log, _, err = log.Open(f.disk, "log", log.Config{SegmentBytes: 1 << 10, IndexInterval: 200, ZerosAhead: 4 << 10})
	require.NoError(f, err)
}

func newPatchFixture(t *testing.T) *patchFixture {
	f := &patchFixture{T: t, disk: logtest.NewDisk(log.NewMemFS())}
	f.open()
	return f
}

func (f *patchFixture) append(b log.Batch) {
	_, err := f.log.Append(log.Epoch(f.log.End()/16), b)
	require.NoError(f, err)
}

// appendValues appends one batch, which is transactional unless producer is 0.
func (f *patchFixture) appendValues(producer int64, values ...string) {
	var b log.Builder
	if producer > 0 {
		b.Identify(producer, 0, int32(f.log.End()))
		b.SetTransactional()
	}
	for _, v := range values {
		b.Append(1000, nil, []byte(v), nil)
	}
	f.append(b.Build())
}

// fill interleaves ordinary batches with the transactions of three producers.
func (f *patchFixture) fill(rng *rand.Rand) {
	end := func(id int64) {
		f.append(log.Marker{ProducerID: id, Serial: int64(f.log.End()), Commit: rng.Intn(3) > 0}.Batch(1000))
	}
	for i := range 40 {
		id := rng.Int63n(4)
		if state, _ := f.log.TransactionOf(id); state.First >= 0 && rng.Intn(2) == 0 {
			end(id)
		} else {
			f.appendValues(id, slices.Repeat([]string{fmt.Sprint(i)}, 1+rng.Intn(3))...)
		}
	}
	for _, open := range f.log.OpenTransactions() {
		end(open.ProducerID)
	}
	require.NoError(f, f.log.DeleteBefore(log.Offset(rng.Intn(10))))
	f.archive = f.committed(f.log)
	require.NoError(f, f.log.Close())
	f.open()
}

func (f *patchFixture) batches(l *log.Log) (all []log.Batch) {
	for at := l.Start(); at < l.End(); at = all[len(all)-1].Next() {
		data, err := l.Read(at, l.End(), 1)
		require.NoError(f, err)
		all = append(all, slices.Clone(data))
	}
	return all
}

func (f *patchFixture) committed(l *log.Log) (all []log.Batch) {
	require.Empty(f, l.OpenTransactions())
	for _, b := range f.batches(l) {
		if b = l.HideAbortedAndMarkers(b); b.Count() > 0 {
			batchheader.SetAttributes(b, b.Attributes()&^batchheader.AttrTransactional)
			all = append(all, b)
		}
	}
	return all
}

func (f *patchFixture) segmentPath(base log.Offset) string {
	return filepath.Join("log", fmt.Sprintf("%020d.log", base))
}

// damage flips bits in one segment, overwrites a part of it or shortens it.
func (f *patchFixture) damage(rng *rand.Rand) {
	_, err := f.log.Size() // loads the sizes of the segments
	require.NoError(f, err)
	segments := f.log.Segments()
	s := segments[rng.Intn(len(segments))]
	file, err := f.disk.Open(f.segmentPath(s.Base))
	require.NoError(f, err)
	switch at, kind := rng.Int63n(s.Size), rng.Intn(6); {
	case kind == 0 && at < s.Size-20 && s.Base < f.log.ActiveSegmentBase():
		err = file.Truncate(at)
	case kind == 1 && at < s.Size-20:
		_, err = file.WriteAt(make([]byte, min(300, s.Size-at)), at)
	default:
		if kind == 2 {
			require.NoError(f, f.disk.FlipBit(f.segmentPath(s.Base), (at+s.Size/2)%s.Size, 0))
		}
		err = f.disk.FlipBit(f.segmentPath(s.Base), at, uint(rng.Intn(8)))
	}
	require.NoError(f, err)
	require.NoError(f, file.Sync())
	require.NoError(f, file.Close())
}

func (f *patchFixture) findDamage() []log.DamagedRange {
	all, err := f.log.FindDamage(f.Context())
	require.NoError(f, err)
	return all
}

func (f *patchFixture) patch(d log.DamagedRange) error {
	var batches []byte
	for _, b := range f.archive {
		if b.Next() > d.First && b.First() < d.Next {
			batches = append(batches, b...)
		}
	}
	if err := f.log.Roll(); err != nil {
		return err
	}
	return f.log.Patch(f.Context(), d, batches)
}

// requireIntact checks the log, and a new replica that has to derive all verdicts from its batches.
func (f *patchFixture) requireIntact() {
	require.Empty(f, f.findDamage())
	require.Equal(f, f.archive, f.committed(f.log))
	follower := newPatchFixture(f.T).log
	require.NoError(f, follower.Reset(f.log.Start()))
	_, err := follower.Replicate(slices.Concat(f.batches(f.log)...))
	require.NoError(f, err)
	require.Equal(f, f.archive, f.committed(follower))
}

func TestPatchKeepsRecordsAndVerdictsUnderRandomDamage(t *testing.T) {
	sample.Heavy(t)
	forEachSeed(t, repetitionsToRun(2000), func(t *testing.T, seed int64) {
		f, rng := newPatchFixture(t), rand.New(rand.NewSource(seed))
		f.fill(rng)
		before, _ := f.log.TransactionOf(1)
		f.damage(rng)
		damage := f.findDamage()
		require.Len(t, damage, 1)
		require.NoError(t, f.patch(damage[0]))
		f.requireIntact()

		require.NoError(t, f.disk.PowerFail(rng))
		f.disk.Revive()
		f.open()
		f.requireIntact()
		after, _ := f.log.TransactionOf(1)
		require.Equal(t, before, after)
		report, err := log.Verify(f.disk, "log")
		require.NoError(t, err)
		require.Empty(t, slices.Concat(report.Damage, report.Hints))
	})
}

func TestPatchSurvivesPowerFailureAtEachStep(t *testing.T) {
	for n, done := 1, false; !done; n++ {
		f := newPatchFixture(t)
		f.fill(rand.New(rand.NewSource(1)))
		require.NoError(t, f.log.Roll())
		f.appendValues(0, "above the recovery point")
		f.archive = f.committed(f.log)
		require.NoError(t, f.disk.FlipBit(f.segmentPath(f.log.ActiveSegmentBase()), 64, 0))
		d := f.findDamage()[0]
		f.disk.Crash(n)
		done = f.patch(d) == nil
		require.NoError(t, f.disk.PowerFail(rand.New(rand.NewSource(int64(n)))))
		f.disk.Revive()
		f.open()
		if !done && len(f.findDamage()) > 0 {
			require.NoError(t, f.patch(d))
		}
		f.requireIntact()
	}
}

func TestPatchRequiresProducerSnapshot(t *testing.T) {
	f := newPatchFixture(t)
	f.appendValues(1, "committed")
	f.append(log.Marker{ProducerID: 1, Serial: 1, Commit: true}.Batch(1000))
	f.archive = f.committed(f.log)
	require.NoError(t, f.disk.FlipBit(f.segmentPath(0), 64, 0))
	end := f.disk.Inject(logtest.Fault{Op: logtest.Write, Name: "*.snapshot*", Every: 1, Err: syscall.ENOSPC})
	d := f.findDamage()[0]
	require.ErrorIs(t, f.patch(d), syscall.ENOSPC)
	end()
	require.NoError(t, f.patch(d))
	f.requireIntact()
}

func TestPatchReplacesUnreadableSegment(t *testing.T) {
	f := newPatchFixture(t)
	f.fill(rand.New(rand.NewSource(1)))
	_, err := f.log.Size() // the fault would fail File.Size too
	require.NoError(t, err)
	segments := f.log.Segments()
	d := log.DamagedRange{First: segments[1].Base, Next: segments[2].Base}
	end := f.disk.Inject(logtest.Fault{Op: logtest.Read, Name: filepath.Base(f.segmentPath(d.First)), Every: 1, Err: log.ErrCorrupt})
	require.Equal(t, []log.DamagedRange{d}, f.findDamage())
	require.NoError(t, f.patch(d))
	end()
	f.requireIntact()
}

func TestFindDamageIgnoresBatchInsideARecord(t *testing.T) {
	f := newPatchFixture(t)
	inner := log.Marker{}.Batch(0)
	inner.Place(2, 0)
	f.appendValues(0, string(inner))
	f.appendValues(0, "b")
	f.appendValues(0, "c")
	require.NoError(t, f.disk.FlipBit(f.segmentPath(0), 30, 0))
	require.Equal(t, []log.DamagedRange{{First: 0, Next: 1}}, f.findDamage())
}

func TestPatchRefusesWrongInput(t *testing.T) {
	f, ctx := newPatchFixture(t), t.Context()
	f.appendValues(1, "open")
	f.appendValues(0, "intact")
	intact := f.batches(f.log)[1]
	require.NoError(t, f.disk.FlipBit(f.segmentPath(0), 30, 0))
	d := log.DamagedRange{First: 0, Next: 1}
	require.ErrorIs(t, f.log.Patch(ctx, d, nil), log.ErrOutOfRange, "the segment is active")
	require.NoError(t, f.log.Roll())
	require.ErrorIs(t, f.log.Patch(ctx, log.DamagedRange{First: 0, Next: 2}, nil), log.ErrOutOfRange)
	require.ErrorIs(t, f.log.Patch(ctx, d, intact), log.ErrOutOfOrder)
	require.ErrorIs(t, f.log.Patch(ctx, d, nil), log.ErrOpenTransaction)
	require.Equal(t, []log.DamagedRange{d}, f.findDamage())
}

func TestFilterCopiesTheAcceptedRecords(t *testing.T) {
	const records = 5
	var b log.Builder
	for i := range records {
		b.Append(int64(i), nil, []byte{byte(i)}, nil)
	}
	for accepted := 1; accepted < 1<<records; accepted++ { // a bit for each offset
		original := slices.Clone(b.Build())
		filtered, err := original.Filter(func(offset log.Offset, _ []byte) bool { return accepted&(1<<offset) != 0 })
		require.NoError(t, err)
		require.Equal(t, b.Build(), original)
		clear(original)
		require.NoError(t, filtered.Check())
		found := 0
		for rec, err := range filtered.Records() {
			require.NoError(t, err)
			require.Equal(t, []byte{byte(rec.Offset)}, rec.Value)
			found += 1 << rec.Offset
		}
		require.Equal(t, accepted, found)
	}
}
