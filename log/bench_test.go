package log_test

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
)

// These benchmarks compare the log with a baseline that shows the limit of the machine: it handles
// the same bytes with only pwrite, fdatasync, pread and CRC-32C. Each iteration is a round that
// runs both sides in alternating order, each on a new file, so that a temporary slowdown affects
// both and both touch the same number of new pages. The metrics are medians over the rounds:
//
//	share            speed of the log relative to the baseline in the same round
//	limit-ns         time per batch of the baseline
//	log-ns           time per batch of the log
//	limit-of-figure  speed of the baseline relative to the reference machine; below
//	                 0.7, other load has disturbed the run and it should be discarded
//
// For stable results, run: go test -bench . -benchtime 30x

// A benchVariant is one side of a comparison: the baseline or the log.
type benchVariant struct {
	// setUp prepares a round.
	setUp func(b *testing.B)
	// runTimed is the timed part of a round. It returns the number of batches processed.
	runTimed func(b *testing.B) int
	// tearDown cleans up after a round.
	tearDown func(b *testing.B)
}

// compareWithBaseline runs rounds of both sides and reports the medians. reference is the
// baseline's time per batch on the reference machine, or 0 if unknown.
func compareWithBaseline(b *testing.B, reference time.Duration, baseline, ours benchVariant) {
	var baselineTimes, times, ratios []float64
	for i := 0; b.Loop(); i++ {
		order := []*benchVariant{&baseline, &ours}
		if i%2 == 1 {
			slices.Reverse(order)
		}
		var l, o float64
		for _, s := range order {
			ns := s.measureNanosPerBatch(b)
			if s == &baseline {
				l = ns
			} else {
				o = ns
			}
		}
		baselineTimes, times, ratios = append(baselineTimes, l), append(times, o), append(ratios, l/o)
	}
	if reference > 0 {
		b.ReportMetric(float64(reference)/median(baselineTimes), "limit-of-figure")
	}
	b.ReportMetric(median(ratios), "share")
	b.ReportMetric(median(baselineTimes), "limit-ns")
	b.ReportMetric(median(times), "log-ns")
	b.ReportMetric(0, "ns/op") // suppress the time per round, which is meaningless
}

// measureNanosPerBatch runs one round and returns the nanoseconds per batch.
func (s *benchVariant) measureNanosPerBatch(b *testing.B) float64 {
	s.setUp(b)
	runtime.GC() // so that neither side pays for the other's garbage
	began := time.Now()
	n := s.runTimed(b)
	took := time.Since(began)
	s.tearDown(b)
	return float64(took) / float64(n)
}

func median(v []float64) float64 {
	slices.Sort(v)
	return v[len(v)/2]
}

func benchBatch(bytes, records int) log.Batch {
	var b log.Builder
	for range records {
		b.Append(1, nil, make([]byte, bytes), nil)
	}
	return b.Build()
}

// A baselineFile is the baseline for appends. It writes batches consecutively to a plain file.
type baselineFile struct {
	*os.File
	size int64
}

func (f *baselineFile) setUp(b *testing.B, batch []byte) {
	var err error
	f.File, err = os.Create(filepath.Join(b.TempDir(), "raw"))
	require.NoError(b, err)
	f.size = 0
	f.append(b, batch)
}

func (f *baselineFile) append(b *testing.B, batch []byte) {
	if _, err := f.WriteAt(batch, f.size); err != nil {
		b.Fatal(err)
	}
	f.size += int64(len(batch))
}

// tearDown discards the data, so that its writeback does not slow down the next round.
func (f *baselineFile) tearDown(b *testing.B) {
	require.NoError(b, errors.Join(f.Truncate(0), f.Sync(), f.Close()))
}

// A benchLog is the log that is compared with a baselineFile.
type benchLog struct{ *log.Log }

func (l *benchLog) setUp(b *testing.B, batch []byte) {
	var err error
	l.Log, _, err = log.Open(log.OS(), filepath.Join(b.TempDir(), "log"), log.Config{MaxBatchBytes: 16 << 20})
	require.NoError(b, err)
	l.append(b, batch)
	_, err = l.Flush()
	require.NoError(b, err)
}

func (l *benchLog) append(b *testing.B, batch []byte) {
	if _, err := l.Append(0, batch); err != nil {
		b.Fatal(err)
	}
}

func (l *benchLog) tearDown(b *testing.B) {
	require.NoError(b, errors.Join(l.Truncate(0), l.Close()))
}
