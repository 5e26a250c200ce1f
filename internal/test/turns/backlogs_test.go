package turns

import (
	"context"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/service/handle"
)

// awaitImports waits until the reader has processed so many records of the backlogs.
func (s *shop) awaitImports(n int) {
	s.await(func() bool {
		total, _ := s.imports()
		return total >= n
	})
}

// Ideally, the program takes as long as the goroutine of the largest backlog.
func TestPollKeepsAGoroutinePerPartitionBusy(t *testing.T) {
	unequal := make([]int, 48)
	for i := range unequal {
		unequal[i] = int(1000 * math.Pow(100, float64(i)/47))
	}
	for name, tc := range map[string]struct {
		backlogs     []int
		batchRecords int
		limit        float64
	}{
		"equal backlogs in small batches":   {slices.Repeat([]int{2000}, 12), 2, 1.3},
		"equal backlogs in large batches":   {slices.Repeat([]int{2000}, 12), 2000, 1.3},
		"more backlogs than full turns":     {slices.Repeat([]int{200}, 100), 1, 1.3},
		"unequal backlogs in small batches": {unequal, 10, 1.5},
		"unequal backlogs in large batches": {unequal, 100_000, 1.8},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newShop(t, len(tc.backlogs))
				total := 0
				for p, n := range tc.backlogs {
					total += n
					for ; n > 0; n -= tc.batchRecords {
						s.send("imports", p, min(n, tc.batchRecords), 0)
					}
				}
				began := time.Now()
				s.start(pollInParallel)
				s.awaitImports(total)
				ratio := float64(time.Since(began)) / float64(time.Duration(slices.Max(tc.backlogs))*work)
				t.Logf("%.2f times the ideal", ratio)
				assert.Less(t, ratio, tc.limit)
			})
		})
	}
}

// The consumer keeps 32 MiB for the partitions that the handler has paused.
func TestHandlerFetchesBacklogsAboutOnce(t *testing.T) {
	if sample.Race {
		t.Skip("a million records take minutes with the race detector")
	}
	for name, tc := range map[string]struct {
		backlogs, records, valueBytes int
		limit                         float64
	}{
		"the batches fit":                {50, 1800, 1000, 1.1},
		"they take 1.5 times the memory": {100, 900, 1000, 1.3},
		"they have many records":         {100, 10_000, 80, 1.8},
		"they take 3 times the memory":   {300, 1500, 200, 2.5},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newShop(t, tc.backlogs)
				s.fillBacklogs(tc.records, tc.valueBytes)
				s.start(func(ctx context.Context, s *shop) error {
					return handle.Run(ctx, s.remote, handle.Config{Group: "mail", Topics: topics}, func(_ context.Context, rec samsa.Record) error {
						s.process(work, rec)
						return nil
					})
				})
				total := tc.backlogs * tc.records
				s.awaitImports(total / 2)
				_, fewest := s.imports()
				assert.Greater(t, fewest, tc.records*45/100, "the backlogs have equal shares")
				s.awaitImports(total)
				const recordOverhead = 14
				ratio := float64(s.receivedBytes.Load()) / float64(total*(tc.valueBytes+recordOverhead))
				t.Logf("%.2f times the backlog", ratio)
				assert.Less(t, ratio, tc.limit)
			})
		})
	}
}
