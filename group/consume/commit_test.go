package consume

import (
	"context"
	"errors"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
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
			recs, err := Poll(ctx, c, 2, copyRecord)
			require.NoError(t, err)
			require.Equal(t, []log.Offset{0, 1}, offsetsOf(recs))
			recs, err = Poll(ctx, c, 1, copyRecord)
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
				synctest.Sleep(1100 * time.Millisecond)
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
		recs, err := Poll(t.Context(), c, 100, copyRecord)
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

// newUnstartedConsumer returns a consumer that holds n partitions without a position. They are
// paused, so it sends only the requests that the test causes.
func newUnstartedConsumer(t *testing.T, cfg Config, cluster Cluster, n int) *Consumer {
	c, err := New(cfg, cluster)
	require.NoError(t, err)
	t.Cleanup(c.stop)
	for i := range n {
		p := &partitionState{name: testTopicPartition(i), id: testPartitionID(i), paused: true}
		p.progress.committed = unknownOffset
		c.partitions = append(c.partitions, p)
	}
	return c
}

// A cannedCoordinator gives the same response to all commits, and to all fetches of offsets.
type cannedCoordinator struct {
	*fakeCluster
	commit offsets.CommitResponse
	fetch  offsets.FetchResponse
	err    error
}

func (c cannedCoordinator) Commit(context.Context, offsets.CommitRequest) (offsets.CommitResponse, error) {
	return c.commit, c.err
}

func (c cannedCoordinator) FetchOffsets(context.Context, offsets.FetchRequest) (offsets.FetchResponse, error) {
	return c.fetch, c.err
}

func TestCommitSendsTheHighestRecordOfEachPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		c := newUnstartedConsumer(t, manualCommitConfig(), f, 2)
		for _, p := range c.partitions {
			p.resetPosition(offsetEpoch{0, 1})
			p.progress.markDelivered(9, 1)
		}
		record := func(n partition.PartitionID, offset log.Offset, epoch log.Epoch) Record {
			return Record{Topic: "a", Partition: n, Epoch: epoch, Offset: offset}
		}
		require.NoError(t, c.Commit(t.Context(), record(0, 2, 1), record(1, 7, 1), record(0, 4, 1), record(0, 4, log.NoEpoch), record(1, 6, 1)))
		want := []offsets.PartitionCommit{{ID: testPartitionID(0), Offset: 5, Epoch: 1}, {ID: testPartitionID(1), Offset: 8, Epoch: 1}}
		require.Equal(t, want, f.commitRequests[0].Partitions)
	})
}

func TestCommitValidatesTheHighestRecordOfEachPartition(t *testing.T) {
	record := func(n partition.PartitionID, offset log.Offset) Record {
		return Record{Topic: "a", Partition: n, Epoch: 1, Offset: offset}
	}
	for name, tt := range map[string]struct {
		recs     []Record // offsets 5 to 9 have been delivered
		rejected bool
	}{
		"unread record last":           {[]Record{record(0, 9), record(0, 10)}, true},
		"unread record first":          {[]Record{record(0, 10), record(0, 9)}, true},
		"unread record in the middle":  {[]Record{record(0, 5), record(0, 10), record(0, 6)}, true},
		"in the second partition":      {[]Record{record(0, 9), record(1, 9), record(1, 10)}, true},
		"largest offset":               {[]Record{record(0, 9), record(0, math.MaxInt64), record(0, 8)}, true},
		"only earlier assignment":      {[]Record{record(0, 3), record(0, 4)}, true},
		"earlier assignment, and read": {[]Record{record(0, 4), record(0, 9)}, false},
		"read, and earlier assignment": {[]Record{record(0, 9), record(0, 4)}, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeCluster()
				c := newUnstartedConsumer(t, manualCommitConfig(), f, 2)
				for _, p := range c.partitions {
					p.resetPosition(offsetEpoch{5, 1})
					p.progress.markDelivered(9, 1)
				}
				before := c.Processed()
				err := c.Commit(t.Context(), tt.recs...)
				if tt.rejected {
					require.ErrorIs(t, err, ErrNotAssigned)
					require.Empty(t, f.commitRequests)
					require.Equal(t, before, c.Processed(), "a later commit would store these positions")
					return
				}
				require.NoError(t, err)
				require.EqualValues(t, 10, f.committedOffset(testPartitionID(0)))
			})
		})
	}
}

func TestFailedCommitReportsItsCauseAndTheStoredOffsets(t *testing.T) {
	each := func(codes ...partition.Code) offsets.CommitResponse { return offsets.CommitResponse{Partitions: codes} }
	none := []log.Offset{-1, -1}
	for _, tt := range []struct {
		name      string
		response  offsets.CommitResponse
		err, want error
		unknown   bool
		committed []log.Offset
	}{
		{"the first partition fails", each(partition.StaleMember, partition.OK), nil, partition.StaleMember, false, []log.Offset{-1, 5}},
		{"the first error counts", each(partition.StaleMember, partition.Malformed), nil, partition.StaleMember, false, none},
		{"unless a limit is exceeded", each(partition.StaleMember, partition.TooManyOffsets), nil, partition.TooManyOffsets, false, none},
		{"one partition is denied", each(partition.OK, partition.Denied), partition.Denied, partition.Denied, false, []log.Offset{5, -1}},
		{"the group is denied", each(), partition.Denied, partition.Denied, false, none},
		{"a partition is missing", each(partition.OK), nil, errResponseMismatch, true, none},
		{"the member is fenced", offsets.CommitResponse{Code: partition.FencedMember}, nil, partition.FencedMember, false, none},
		{"the coordinator has moved", offsets.CommitResponse{Code: partition.NotCoordinator}, nil, partition.NotCoordinator, true, none},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newUnstartedConsumer(t, groupConfig(), cannedCoordinator{commit: tt.response, err: tt.err}, 2)
				for _, p := range c.partitions {
					p.resetPosition(offsetEpoch{5, 1})
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				err := c.Commit(ctx)
				require.ErrorIs(t, err, tt.want)
				require.Equal(t, tt.unknown, errors.Is(err, ErrOutcomeUnknown))
				for i, p := range c.partitions {
					require.Equal(t, tt.committed[i], p.progress.committed.offset, p.name)
				}
			})
		})
	}
}

func TestOffsetRequestsAreRetriedWithBoundedExponentialBackoff(t *testing.T) {
	for name, call := range map[string]func(context.Context, *Consumer) error{
		"CommitAt": func(ctx context.Context, c *Consumer) error {
			return c.CommitAt(ctx, Position{Place: testTopicPartition(0)})
		},
		"Committed": func(ctx context.Context, c *Consumer) error {
			_, err := c.Committed(ctx)
			return err
		},
		"SeekTime": func(ctx context.Context, c *Consumer) error { return c.seekTime(ctx, testTopicPartition(0), 0) },
		"start offsets": func(_ context.Context, c *Consumer) error {
			c.resolveStartOffsets()
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				wantMs := []int64{0, 5, 10, 20, 40, 80, 160, 250, 250}
				var delaysMs []int64
				previous := time.Now()
				f := newFakeCluster()
				f.injectFault = func(string) (partition.Code, error) {
					delaysMs = append(delaysMs, time.Since(previous).Milliseconds())
					previous = time.Now()
					if len(delaysMs) < len(wantMs) {
						return partition.OK, errors.New("link is down")
					}
					return partition.OK, nil
				}
				require.NoError(t, call(t.Context(), newUnstartedConsumer(t, manualCommitConfig(), f, 1)))
				require.Equal(t, wantMs, delaysMs)
			})
		})
	}
}

func TestRetriedCommitReportsTheErrorOfItsLastAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newUnstartedConsumer(t, groupConfig(), newFakeCluster(), 2)
		commitErr := &CommitError{}
		require.True(t, commitErr.recordAttempt(partition.NotCoordinator, nil))

		commits := []pendingCommit{{partition: c.partitions[0]}, {partition: c.partitions[1]}}
		err := c.handleCommitResponse(commitErr, commits, []partition.Code{partition.OK, partition.StaleMember})
		require.ErrorIs(t, err, partition.StaleMember)
		require.ErrorIs(t, err, ErrOutcomeUnknown, "the first attempt may have succeeded")
	})
}

func TestCommitThatGivesUpDuringRetryNamesLastResponse(t *testing.T) {
	const unanswered = "context deadline exceeded: the group's coordinator did not answer"
	for timeout, want := range map[time.Duration]string{
		50 * time.Millisecond:  unanswered,
		250 * time.Millisecond: unanswered + "; the last response was: disk full",
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeCluster()
			f.diskDelay = 100 * time.Millisecond
			f.injectFault = func(string) (partition.Code, error) { return partition.DiskFull, nil }
			c := newUnstartedConsumer(t, manualCommitConfig(), f, 1)
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()

			var commitErr *CommitError
			require.ErrorAs(t, c.CommitAt(ctx, Position{Place: testTopicPartition(0)}), &commitErr)
			require.EqualError(t, commitErr.Err, want)
			require.True(t, commitErr.Unknown)
		})
	}
}
