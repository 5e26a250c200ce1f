package backup

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/base/callback"
	"github.com/samsalog/samsa/service/backup/internal/archive"
)

// A Point describes one state of the cluster in an archive.
type Point struct {
	Number  uint64 // counts from 1
	Time    time.Time
	Cluster string // the ID of the cluster
	// Partial means that the point lacks records, because it only saves the progress of a long copy, or
	// because a partition or a coordinator was unavailable. It may have a part of a transaction.
	// It describes the point as it was made. Only [Verify] checks that its records are still stored.
	Partial bool

	Topics, Groups int
	Records, Bytes int64 // of the whole state, most of which is shared with other points
}

// String returns the number and the time, as in "12 of 2026-01-31T08:00:00Z".
func (p Point) String() string { return fmt.Sprintf("%d of %s", p.Number, formatTime(p.Time)) }

func pointOf(h archive.Header) Point {
	return Point{
		Number: h.Number, Time: time.UnixMilli(h.Time.UnixMilli()), Cluster: h.Cluster.String(), Partial: h.Partial,
		Topics: h.TopicCount, Groups: h.GroupCount, Records: h.Records, Bytes: h.Bytes,
	}
}

// Points returns the points of an archive, newest first. It reads a few bytes of each, and does not
// check them; see [Verify]. The iteration continues after an error that matches [ErrDamaged].
func Points(ctx context.Context, store Store) iter.Seq2[Point, error] {
	return func(yield func(Point, error) bool) {
		r := repository{store}
		numbers, err := r.pointNumbers(ctx, 0)
		if err != nil {
			yield(Point{}, wrap("list", store, err))
		}
		for _, n := range slices.Backward(numbers) {
			h, err := r.header(ctx, n)
			switch {
			case err == nil:
				if !yield(pointOf(h), nil) {
					return
				}
			case isMissing(err): // pruned meanwhile
			case !yield(Point{Number: n}, wrap("list", store, err)) || asDamage(err) == nil:
				return
			}
		}
	}
}

// A Phase is a step of a long operation.
type Phase string

// These are the phases. A restore checks the archive, and then loads it.
const (
	Copying  Phase = "copying"
	Checking Phase = "checking"
	Loading  Phase = "loading"
)

// Progress says how far a phase has come. Calls of a progress function do not overlap.
type Progress struct {
	Phase      Phase
	Bytes      int64
	TotalBytes int64 // 0 if unknown
}

// A meter sums the progress of several goroutines. A nil meter does nothing.
type meter struct {
	mu       sync.Mutex
	progress Progress
	report   func(Progress)
}

func newMeter(report func(Progress), phase Phase, total int64) *meter {
	if report == nil {
		return nil
	}
	return &meter{progress: Progress{Phase: phase, TotalBytes: total}, report: report}
}

// add returns an error if the application's function panics.
func (m *meter) add(bytes int64) error {
	if m == nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.progress.Bytes += bytes
	return callback.Run("Progress", func() { m.report(m.progress) })
}
