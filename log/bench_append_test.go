package log_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/samsalog/samsa/log"
)

const roundBytes = 48 << 20 // fits in one segment

// A batchShape gives the record size and the record count of a benchmark batch. unsynced and synced
// are the times that the reference machine takes to append such a batch to a plain file, without
// and with a sync, or 0 if unknown.
type batchShape struct {
	bytes, records   int
	unsynced, synced time.Duration
}

func (s batchShape) String() string { return fmt.Sprintf("%dx%d", s.bytes, s.records) }

var batchShapes = []batchShape{
	{bytes: 100, records: 1, unsynced: timePerBatch(0.83e6, 1)},
	{bytes: 100, records: 100, unsynced: timePerBatch(8.5e6, 100)},
	{bytes: 100, records: 1000},
	{bytes: 1 << 10, records: 1, synced: timePerBatch(6.2e3, 1)},
	{bytes: 1 << 10, records: 100, unsynced: timePerBatch(1.52e6, 100), synced: timePerBatch(426e3, 100)},
	{bytes: 1 << 10, records: 1000, synced: timePerBatch(1.16e6, 1000)},
	{bytes: 10 << 10, records: 1},
	{bytes: 10 << 10, records: 100, unsynced: timePerBatch(0.26e6, 100)},
	{bytes: 10 << 10, records: 1000},
}

// timePerBatch converts a throughput in records per second to the time per batch.
func timePerBatch(perSecond, records float64) time.Duration {
	return time.Duration(records / perSecond * float64(time.Second))
}

// An afterAppend is an operation that follows each append, in one variant for the baseline and one
// for the log.
type afterAppend struct {
	baseline func(b *testing.B, f *rawFile)
	log      func(b *testing.B, l *log.Log)
}

var thenNothing = afterAppend{func(*testing.B, *rawFile) {}, func(*testing.B, *log.Log) {}}

var thenFlush = afterAppend{
	func(b *testing.B, f *rawFile) {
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

// thenRead reads each batch back with Read, while the baseline does nothing. This measures the cost
// of the read, including that a cache buffer cannot be reused once a reader has seen it.
func thenRead(s batchShape) afterAppend {
	return afterAppend{thenNothing.baseline, func(b *testing.B, l *log.Log) {
		if _, err := l.Read(l.End()-log.Offset(s.records), l.End(), 1<<20); err != nil {
			b.Fatal(err)
		}
	}}
}

func BenchmarkAppend(b *testing.B) {
	for _, s := range batchShapes {
		batch := benchBatch(s.bytes, s.records)
		n := roundBytes / len(batch)
		b.Run(s.String()+"/Unsynced", func(b *testing.B) { compareAppends(b, s.unsynced, batch, n, thenNothing) })
		b.Run(s.String()+"/Synced", func(b *testing.B) { compareAppends(b, s.synced, batch, min(n, 300), thenFlush) })
		b.Run(s.String()+"/Followed", func(b *testing.B) { compareAppends(b, s.unsynced, batch, n, thenRead(s)) })
	}
}

// compareAppends appends n batches per round, and runs after following each append.
func compareAppends(b *testing.B, reference time.Duration, batch log.Batch, n int, after afterAppend) {
	var raw rawFile
	var l benchLog
	compareWithBaseline(b, reference, benchSide{
		setUp: func(b *testing.B) { raw.setUp(b, batch) },
		run: func(b *testing.B) int {
			for range n {
				raw.append(b, batch)
				after.baseline(b, &raw)
			}
			return n
		},
		tearDown: raw.tearDown,
	}, benchSide{
		setUp: func(b *testing.B) { l.setUp(b, batch) },
		run: func(b *testing.B) int {
			for range n {
				l.append(b, batch)
				after.log(b, l.Log)
			}
			return n
		},
		tearDown: l.tearDown,
	})
}

// BenchmarkReplicate compares Replicate with validating the same batches and writing them to a
// plain file.
func BenchmarkReplicate(b *testing.B) {
	for _, s := range batchShapes {
		batch := benchBatch(s.bytes, s.records)
		n := roundBytes / len(batch)
		if s.records != 100 {
			continue
		}
		b.Run(s.String(), func(b *testing.B) {
			data := make([]log.Batch, n) // the leader's batches, which are immutable
			for i := range data {
				data[i] = append(log.Batch(nil), batch...)
				data[i].Place(log.Offset((i+1)*s.records), 0)
			}
			var raw rawFile
			var l benchLog
			compareWithBaseline(b, 0, benchSide{
				setUp: func(b *testing.B) { raw.setUp(b, batch) },
				run: func(b *testing.B) int {
					for _, d := range data {
						if err := d.Check(); err != nil {
							b.Fatal(err)
						}
						raw.append(b, d)
					}
					return n
				},
				tearDown: raw.tearDown,
			}, benchSide{
				setUp: func(b *testing.B) { l.setUp(b, batch) },
				run: func(b *testing.B) int {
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
	run := func(writers, each int) benchSide {
		return benchSide{
			setUp: func(b *testing.B) { l.setUp(b, batch) },
			run: func(b *testing.B) int {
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
