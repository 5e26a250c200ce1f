package keyindex

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

const (
	testLogDir   = "partition"
	tombstoneAge = time.Hour
)

var testIndexDir = filepath.Join(testLogDir, dirName)

// A replica is a log with its index, on a disk that can fail.
type replica struct {
	*testing.T
	disk  *logtest.Disk
	fs    *countingFS
	log   *log.Log
	index *Index

	history      bool
	segmentBytes int64
	budget       *Budget
	epoch        log.Epoch
	high         atomic.Int64
	now          time.Time
	spaceErr     error
	space        *indexSpace // nil if it is unlimited
	discards     []log.Offset

	beforeRead func() // called whenever the index asks for the high watermark; may be nil
}

// newReplica returns a replica whose index writes a run for about that many keys.
func newReplica(t *testing.T, entriesInMemory, segmentBytes int64) *replica {
	r := &replica{T: t, disk: logtest.NewDisk(log.NewMemFS()), segmentBytes: segmentBytes, budget: NewBudget(), now: time.Unix(1e9, 0)}
	r.budget.entries, r.budget.minEntries = entriesInMemory, 1
	r.fs = &countingFS{FS: limitedFS{r.disk, r}}
	r.openLog()
	r.openIndex()
	return r
}

func (r *replica) openLog() {
	var err error
	r.log, _, err = log.Open(r.fs, testLogDir, log.Config{SegmentBytes: r.segmentBytes, ZerosAhead: -1, Memory: log.NewMemory(1)})
	require.NoError(r, err)
}

func (r *replica) openIndex() {
	r.index = New(Config{
		FS: r.fs, LogDir: testLogDir, Log: r.log, Budget: r.budget, History: r.history,
		HighWatermark: func() log.Offset {
			if r.beforeRead != nil {
				r.beforeRead()
			}
			return r.highWatermark()
		},
		CheckSpace: r.checkSpace,
		Discarded:  func(from log.Offset, _ error) { r.discards = append(r.discards, from) },
	})
}

func (r *replica) restart() {
	r.index.Close()
	require.NoError(r, r.log.Close())
	r.openLog()
	r.openIndex()
}

func (r *replica) highWatermark() log.Offset { return log.Offset(r.high.Load()) }
func (r *replica) commitAll()                { r.high.Store(int64(r.log.End())) }

func put(key, value string) log.Record { return log.Record{Key: []byte(key), Value: []byte(value)} }
func tombstone(key string) log.Record  { return log.Record{Key: []byte(key)} }
func numberedKey(i int) string         { return fmt.Sprint("key-", i) }

// noProducer stands for a batch outside of transactions.
const noProducer = -1

func (r *replica) appendAs(producer int64, records ...log.Record) {
	var b log.Builder
	b.Reset(nil)
	if producer != noProducer {
		b.Identify(producer, 0, 0)
		b.SetTransactional()
	}
	for _, rec := range records {
		b.Append(r.now.UnixMilli(), rec.Key, rec.Value, rec.Headers)
	}
	_, err := r.log.Append(r.epoch, b.Build())
	require.NoError(r, err)
}

func (r *replica) endTransaction(producer int64, commit bool) {
	_, err := r.log.Append(r.epoch, log.Marker{ProducerID: producer, Commit: commit}.Batch(r.now.UnixMilli()))
	require.NoError(r, err)
}

// write appends one batch and commits it.
func (r *replica) write(records ...log.Record) {
	r.appendAs(noProducer, records...)
	r.commitAll()
}

// fill writes the numbered keys from first to end, in batches of the given size, and keeps the index current.
func (r *replica) fill(first, end, perBatch int, value string) {
	for i := first; i < end; {
		var batch []log.Record
		for ; i < end && len(batch) < perBatch; i++ {
			batch = append(batch, put(numberedKey(i), value))
		}
		r.write(batch...)
		r.update()
	}
}

func (r *replica) truncate(end log.Offset) {
	require.NoError(r, r.log.Truncate(end))
	r.high.Store(int64(min(r.highWatermark(), r.log.End())))
	r.epoch++
}

func (r *replica) update() { require.NoError(r, r.index.Update(r.Context())) }

// save has the runs cover the whole log.
func (r *replica) save() {
	require.NoError(r, r.log.Roll())
	r.update()
}

// compact runs one pass over the whole log, and lets its tombstones expire for the next.
func (r *replica) compact() {
	require.NoError(r, r.log.Roll())
	_, err := r.log.Compact(r.Context(), r.now, log.CompactConfig{UpTo: r.highWatermark(), TombstoneAge: tombstoneAge, MinDirty: math.SmallestNonzeroFloat64})
	require.NoError(r, err)
	r.now = r.now.Add(2 * tombstoneAge)
}

// limitedMeter admits that many bytes.
type limitedMeter int

func (m *limitedMeter) Charge(n int) bool {
	*m -= limitedMeter(n)
	return *m >= 0
}

func queryOf(keys ...string) Query {
	q := Query{CountKeys: true, MaxBytes: math.MaxInt, Meter: new(limitedMeter(math.MaxInt))}
	for _, key := range keys {
		q.Keys = append(q.Keys, []byte(key))
	}
	return q
}

// lookUp updates the index or scans the log as the index requires, as a broker does.
func (r *replica) lookUp(q Query) Result {
	for range 10 {
		result, err := r.index.Lookup(r.Context(), q)
		if err == nil {
			return result
		}
		if errors.Is(err, ErrMustScan) {
			r.scan(r.Context(), q)
			continue
		}
		require.ErrorIs(r, err, ErrBehind)
		if err := r.index.Update(r.Context()); !errors.Is(err, ErrBehind) {
			r.requireNoErrorButSpace(err)
		}
	}
	r.Fatalf("violates liveness: the index stays at %+v, with %d runs, after discards from %v", r.index.checkpoint, len(r.index.runs), r.discards)
	return Result{}
}

// requireValues takes pairs of a key and its value, "deleted" or "absent".
func (r *replica) requireValues(pairs ...string) {
	r.Helper()
	for i := 0; i < len(pairs); i += 2 {
		rec := r.lookUp(queryOf(pairs[i])).Records[0]
		got := string(rec.Value)
		if rec.Offset < 0 {
			got = "absent"
		} else if rec.Value == nil {
			got = "deleted"
		}
		require.Equal(r, pairs[i+1], got, "key %q", pairs[i])
	}
}

func (r *replica) liveKeys() int64 { return r.lookUp(queryOf()).LiveKeys }

// indexFiles returns the paths of the index's files.
func (r *replica) indexFiles() []string {
	names, err := r.disk.ReadDir(testIndexDir)
	if !errors.Is(err, fs.ErrNotExist) {
		require.NoError(r, err)
	}
	for i := range names {
		names[i] = filepath.Join(testIndexDir, names[i])
	}
	return names
}

func (r *replica) sizeOf(path string) int64 {
	f, err := r.disk.Open(path)
	require.NoError(r, err)
	defer f.Close()
	size, err := f.Size()
	require.NoError(r, err)
	return size
}

// bytesReadBy counts the reads of the log and the index.
func (r *replica) bytesReadBy(do func()) int64 {
	before := r.fs.read.Load()
	do()
	return r.fs.read.Load() - before
}

type countingFS struct {
	log.FS
	read atomic.Int64
}

func (c *countingFS) Open(name string) (log.File, error)   { return c.wrap(c.FS.Open(name)) }
func (c *countingFS) Create(name string) (log.File, error) { return c.wrap(c.FS.Create(name)) }

func (c *countingFS) wrap(f log.File, err error) (log.File, error) {
	if err != nil {
		return nil, err
	}
	return countingFile{f, c}, nil
}

type countingFile struct {
	log.File
	fs *countingFS
}

func (f countingFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	f.fs.read.Add(int64(n))
	return n, err
}
