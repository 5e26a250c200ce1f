package log_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/samsalog/samsa/log"
)

const bytesPerBenchRound = 48 << 20 // fits in one segment

// A benchBatchSize gives the record size and the record count of a benchmark batch.
// unsyncedAppendTime and syncedAppendTime are the times that the reference machine takes to append
// such a batch to a plain file, without and with a sync, or 0 if unknown.
type benchBatchSize struct {
	recordBytes, recordCount             int
	unsyncedAppendTime, syncedAppendTime time.Duration
}

func (s benchBatchSize) String() string { return fmt.Sprintf("%dx%d", s.recordBytes, s.recordCount) }

var benchBatchSizes = []benchBatchSize{
	{recordBytes: 100, recordCount: 1, unsyncedAppendTime: timePerBatch(0.83e6, 1)},
	{recordBytes: 100, recordCount: 100, unsyncedAppendTime: timePerBatch(8.5e6, 100)},
	{recordBytes: 100, recordCount: 1000},
	{recordBytes: 1 << 10, recordCount: 1, syncedAppendTime: timePerBatch(6.2e3, 1)},
	{recordBytes: 1 << 10, recordCount: 100, unsyncedAppendTime: timePerBatch(1.52e6, 100), syncedAppendTime: timePerBatch(426e3, 100)},
	{recordBytes: 1 << 10, recordCount: 1000, syncedAppendTime: timePerBatch(1.16e6, 1000)},
	{recordBytes: 10 << 10, recordCount: 1},
	{recordBytes: 10 << 10, recordCount: 100, unsyncedAppendTime: timePerBatch(0.26e6, 100)},
	{recordBytes: 10 << 10, recordCount: 1000},
}

// timePerBatch converts a throughput in records per second to the time per batch.
func timePerBatch(perSecond, records float64) time.Duration {
	return time.Duration(records / perSecond * float64(time.Second))
}

// A postAppendStep is an operation that follows each append, in one variant for the baseline and
// one for the log.
type postAppendStep struct {
	onBaselineFile func(b *testing.B, f *baselineFile)
	onLog          func(b *testing.B, l *log.Log)
}

var noopAfterAppend = postAppendStep{func(*testing.B, *baselineFile) {}, func(*testing.B, *log.Log) {}}

var flushAfterAppend = postAppendStep{
	func(b *testing.B, f *baselineFile) {
		if err := datasync(f.File); err != nil {
			b.Fatal(err)
		}
	},
	func(b *testing.B, l *log.Log) {
		if _, err := l.Flush(); err != nil {
			b.Fatal(err)
		}
	},
}

// readAfterAppend reads each batch back with Read, while the baseline does nothing. This measures
// the cost of the read, including that a cache buffer cannot be reused once a reader has seen it.
func readAfterAppend(s benchBatchSize) postAppendStep {
	return postAppendStep{noopAfterAppend.onBaselineFile, func(b *testing.B, l *log.Log) {
		if _, err := l.Read(l.End()-log.Offset(s.recordCount), l.End(), 1<<20); err != nil {
			b.Fatal(err)
		}
	}}
}

func BenchmarkAppend(b *testing.B) {
	for _, s := range benchBatchSizes {
		batch := benchBatch(s.recordBytes, s.recordCount)
		n := bytesPerBenchRound / len(batch)
		b.Run(s.String()+"/Unsynced", func(b *testing.B) { benchAppendsAgainstBaseline(b, s.unsyncedAppendTime, batch, n, noopAfterAppend) })
		b.Run(s.String()+"/Synced", func(b *testing.B) {
			benchAppendsAgainstBaseline(b, s.syncedAppendTime, batch, min(n, 300), flushAfterAppend)
		})
		b.Run(s.String()+"/Followed", func(b *testing.B) { benchAppendsAgainstBaseline(b, s.unsyncedAppendTime, batch, n, readAfterAppend(s)) })
	}
}

// benchAppendsAgainstBaseline appends n batches per round, and runs after following each append.
func benchAppendsAgainstBaseline(b *testing.B, reference time.Duration, batch log.Batch, n int, after postAppendStep) {
	var raw baselineFile
	var l benchLog
	compareWithBaseline(b, reference, benchVariant{
		setUp: func(b *testing.B) { raw.setUp(b, batch) },
		runTimed: func(b *testing.B) int {
			for range n {
				raw.append(b, batch)
				after.onBaselineFile(b, &raw)
			}
			return n
		},
		tearDown: raw.tearDown,
	}, benchVariant{
		setUp: func(b *testing.B) { l.setUp(b, batch) },
		runTimed: func(b *testing.B) int {
			for range n {
				l.append(b, batch)
				after.onLog(b, l.Log)
			}
			return n
		},
		tearDown: l.tearDown,
	})
}

// BenchmarkReplicate compares Replicate with validating the same batches and writing them to a
// plain file.
func BenchmarkReplicate(b *testing.B) {
	for _, s := range benchBatchSizes {
		batch := benchBatch(s.recordBytes, s.recordCount)
		n := bytesPerBenchRound / len(batch)
		if s.recordCount != 100 {
			continue
		}
		b.Run(s.String(), func(b *testing.B) {
			data := make([]log.Batch, n) // the leader's batches, which are immutable
			for i := range data {
				data[i] = append(log.Batch(nil), batch...)
				data[i].Place(log.Offset((i+1)*s.recordCount), 0)
			}
			var raw baselineFile
			var l benchLog
			compareWithBaseline(b, 0, benchVariant{
				setUp: func(b *testing.B) { raw.setUp(b, batch) },
				runTimed: func(b *testing.B) int {
					for _, d := range data {
						if err := d.Check(); err != nil {
							b.Fatal(err)
						}
						raw.append(b, d)
					}
					return n
				},
				tearDown: raw.tearDown,
			}, benchVariant{
				setUp: func(b *testing.B) { l.setUp(b, batch) },
				runTimed: func(b *testing.B) int {
					for _, d := range data {
						if _, err := l.Replicate(d); err != nil {
							b.Fatal(err)
						}
					}
					return n
				},
				tearDown: l.tearDown,
			})
		})
	}
}

// BenchmarkFlushTogether compares many writers that serialize their appends and share flushes with
// a single writer. The share metric is the speedup over the single writer.
func BenchmarkFlushTogether(b *testing.B) {
	batch := benchBatch(100, 1)
	var l benchLog
	run := func(writers, each int) benchVariant {
		return benchVariant{
			setUp: func(b *testing.B) { l.setUp(b, batch) },
			runTimed: func(b *testing.B) int {
				var appendMu sync.Mutex
				var all sync.WaitGroup
				for range writers {
					all.Go(func() {
						for range each {
							appendMu.Lock()
							_, err := l.Append(0, batch)
							appendMu.Unlock()
							if err == nil {
								_, err = l.Flush()
							}
							if err != nil {
								b.Error(err)
								return
							}
						}
					})
				}
				all.Wait()
				return writers * each
			},
			tearDown: l.tearDown,
		}
	}
	compareWithBaseline(b, 0, run(1, 400), run(64, 200))
}
