package scheduler

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sysmem"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition/limits"
	"github.com/samsalog/samsa/service/internal/logread"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

// maxJobsPerScan bounds the memory of VisitAfter, given ample memory. Tests lower it.
var maxJobsPerScan = 1 << 16

// An Order is the position of a job in the order of delivery.
type Order struct{ At, Sequence int64 }

var lastOrder = Order{math.MaxInt64, math.MaxInt64}

// Order returns the job's position.
func (j Job) Order() Order { return Order{j.order.At, j.order.Sequence} }

func (a Order) compare(b Order) int {
	return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.Sequence, b.Sequence))
}

// VisitAfter calls visit for the pending jobs after a position, in order, until it returns false. Unlike
// [VisitFirst], it always scans the table, but in bounded memory.
func VisitAfter(ctx context.Context, client *samsa.Client, topic string, after Order, visit func(Job) bool) error {
	s, err := openSnapshot(ctx, unexported.Router(client), namesOf(topic))
	for more := s.checkpoint.Pending > 0; err == nil && more && after != lastOrder; {
		var found []scannedJob
		found, after, err = s.scanAfter(ctx, after)
		if err == nil {
			more, err = s.visitInOrder(ctx, found, visit)
		}
	}
	return err
}

// visitInOrder reads jobs until visit returns false. It skips those that have been overwritten and compacted since.
func (s snapshot) visitInOrder(ctx context.Context, jobs []scannedJob, visit func(Job) bool) (more bool, err error) {
	table := logread.NewReadAhead(*s.table)
	defer table.Release()
	upcoming := func(n int) (offsets []samsa.Offset) {
		for _, j := range jobs[:min(n, len(jobs))] {
			offsets = append(offsets, j.offset)
		}
		return offsets
	}
	for ; len(jobs) > 0; jobs = jobs[1:] {
		table.Expect(upcoming)
		rec, err := table.Read(ctx, jobs[0].offset, func() []samsa.Offset { return upcoming(lookahead) })
		if err != nil && !errors.Is(err, logread.ErrCompacted) {
			return false, err
		}
		if job, ok := s.jobOf(&rec); ok && !visit(job) {
			return false, nil
		}
	}
	return true, nil
}

type scannedJob struct {
	Order
	offset samsa.Offset
}

// scanAfter returns all pending jobs in (after, upTo], in order. It chooses upTo so that they fit in memory.
func (s snapshot) scanAfter(ctx context.Context, after Order) (found []scannedJob, upTo Order, err error) {
	jobs, upTo := make(map[jobtable.Key]scannedJob), lastOrder
	maxJobs := max(limits.Scale(maxJobsPerScan, sysmem.Available(), 1), 2)
	sorted := func() []scannedJob {
		return slices.SortedFunc(maps.Values(jobs), func(a, b scannedJob) int { return a.compare(b.Order) })
	}
	err = s.table.Scan(ctx, s.start, s.end, func(rec *log.Record) {
		if !jobtable.IsEntry(rec.Key) {
			return
		}
		e, err := jobtable.DecodeEntry(rec.Value)
		key, order := jobtable.Key(rec.Key), Order{e.At, e.Sequence}
		if err != nil || e.State != jobtable.Pending || order.compare(after) <= 0 || order.compare(upTo) > 0 {
			delete(jobs, key)
			return
		}
		if jobs[key] = (scannedJob{order, rec.Offset}); len(jobs) > maxJobs {
			upTo = sorted()[maxJobs/2].Order
			maps.DeleteFunc(jobs, func(_ jobtable.Key, j scannedJob) bool { return j.compare(upTo) > 0 })
		}
	})
	return sorted(), upTo, err
}
