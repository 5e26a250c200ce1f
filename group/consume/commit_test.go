package consume

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/stretchr/testify/require"
)

// Each case leaves the loop in a different way. The loop has received records 0 to 2, and its body
// has returned from the first two.
func TestLeavingRecordsLoopCommitsOnlyProcessedRecords(t *testing.T) {
	errPanic := errors.New("panic in the loop body")
	tests := []struct {
		name      string
		leave     func(c *Consumer, ctx context.Context, cancel func())
		committed log.Offset
		next      log.Offset
	}{{
		name:      "break leaves the current record unfinished",
		leave:     func(c *Consumer, ctx context.Context, _ func()) { readRecords(t, ctx, c, 3) },
		committed: 2, next: 2,
	}, {
		name: "panic leaves the current record unfinished",
		leave: func(c *Consumer, ctx context.Context, _ func()) {
			defer func() { require.Equal(t, errPanic, recover()) }()
			n := 0
			for range c.Records(ctx) {
				if n++; n == 3 {
					panic(errPanic)
				}
			}
		},
		committed: 2, next: 2,
	}, {
		name: "cancellation is noticed after the body returns, so its record is finished",
		leave: func(c *Consumer, ctx context.Context, cancel func()) {
			n := 0
			for _, err := range c.Records(ctx) {
				require.NoError(t, err)
				if n++; n == 3 {
					cancel()
				}
			}
			require.Equal(t, 3, n)
		},
		committed: 3, next: 3,
	}, {
		name: "Commit before break finishes the current record",
		leave: func(c *Consumer, ctx context.Context, _ func()) {
			for rec, err := range c.Records(ctx) {
				require.NoError(t, err)
				if rec.Offset == 2 {
					require.NoError(t, c.Commit(ctx, rec))
					break
				}
			}
		},
		committed: 3, next: 3,
	}, {
		name: "Commit without records commits only finished records",
		leave: func(c *Consumer, ctx context.Context, _ func()) {
			for rec, err := range c.Records(ctx) {
				require.NoError(t, err)
				if rec.Offset == 2 {
					require.NoError(t, c.Commit(ctx))
					break
				}
			}
		},
		committed: 2, next: 2,
	}, {
		name: "Poll finishes the records of the previous Poll",
		leave: func(c *Consumer, ctx context.Context, _ func()) {
			recs, err := c.Poll(ctx, 2)
			require.NoError(t, err)
			require.Equal(t, []log.Offset{0, 1}, offsetsOf(recs))
			recs, err = c.Poll(ctx, 1)
			require.NoError(t, err)
			require.Equal(t, []log.Offset{2}, offsetsOf(recs))
			require.NoError(t, c.Commit(ctx))
		},
		committed: 2, next: 3,
	}}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeCluster()
				f.appendRecords(testPartitionID(0), 10)
				f.assignPartitions(testPartitionID(0))
				c := newTestConsumer(t, groupConfig(), f)
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				tt.leave(c, ctx, cancel)
				require.Equal(t, tt.committed, f.committedOffset(testPartitionID(0)))
				require.Equal(t, tt.next, readRecords(t, t.Context(), c, 1)[0].Offset)
			})
		})
	}
}

func TestProcessedRecordsAreAutoCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.appendRecords(testPartitionID(0), 10)
		f.assignPartitions(testPartitionID(0))
		c := newTestConsumer(t, groupConfig(), f)
		for rec, err := range c.Records(t.Context()) {
			require.NoError(t, err)
			if rec.Offset == 4 {
				time.Sleep(1100 * time.Millisecond)
				synctest.Wait()
				require.EqualValues(t, 4, f.committedOffset(testPartitionID(0)), "the current record is not finished")
				require.EqualValues(t, 1, f.commitRequests[0].Partitions[0].Epoch)
				break
			}
		}
	})
}

func TestManualCommitModeDisablesAutoCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.appendRecords(testPartitionID(0), 10)
		f.assignPartitions(testPartitionID(0))
		cfg := groupConfig()
		cfg.Manual = true
		c := newTestConsumer(t, cfg, f)
		for rec, err := range c.Records(t.Context()) {
			require.NoError(t, err)
			if rec.Offset == 5 {
				time.Sleep(3 * time.Second)
				break
			}
		}
		require.EqualValues(t, -1, f.committedOffset(testPartitionID(0)))
		recs, err := c.Poll(t.Context(), 100)
		require.NoError(t, err)
		require.Equal(t, []log.Offset{5, 6, 7, 8, 9}, offsetsOf(recs))
		require.NoError(t, c.Commit(t.Context(), recs[1], recs[0]))
		require.EqualValues(t, 7, f.committedOffset(testPartitionID(0)))
		require.NoError(t, c.Close(t.Context()))
		require.EqualValues(t, 7, f.committedOffset(testPartitionID(0)))
	})
}

func TestCommitOfEarlierRecordDoesNotRewindOffset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.appendRecords(testPartitionID(0), 10)
		f.assignPartitions(testPartitionID(0))
		c := newTestConsumer(t, groupConfig(), f)
		var second Record
		for rec, err := range c.Records(t.Context()) {
			require.NoError(t, err)
			if rec.Offset == 1 {
				second = rec
			}
			if rec.Offset == 5 {
				require.NoError(t, c.Commit(t.Context(), second))
				require.EqualValues(t, 5, f.committedOffset(testPartitionID(0)))
				break
			}
		}
	})
}
