package consume

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

const commitTime = 10 * time.Millisecond

// A refusingCluster rejects the commits of partition 3.
type refusingCluster struct{ *fakeCluster }

func (f refusingCluster) Commit(ctx context.Context, req offsets.CommitRequest) (offsets.CommitResponse, error) {
	resp, err := f.fakeCluster.Commit(ctx, req)
	for i := range resp.Partitions {
		if req.Partitions[i].ID == testPartitionID(3) {
			resp.Partitions[i] = partition.UnknownTopic
		}
	}
	return resp, err
}

// A concurrentCommit is a call of Commit. Each starts after the previous one is in flight or waiting.
type concurrentCommit struct {
	partition int
	offset    log.Offset
	timeout   time.Duration
	wantErr   error
}

func TestConcurrentCommitsShareARequest(t *testing.T) {
	const long = time.Minute
	for name, tc := range map[string]struct {
		calls     []concurrentCommit
		committed [3]log.Offset
		requests  int
	}{
		"one for all that wait": {
			[]concurrentCommit{{0, 0, long, nil}, {1, 1, long, nil}, {2, 2, long, nil}, {0, 3, long, nil}}, [3]log.Offset{4, 2, 3}, 2,
		},
		"an earlier call does not move back": {
			[]concurrentCommit{{0, 0, long, nil}, {1, 0, long, nil}, {2, 1, long, nil}, {2, 4, long, nil}}, [3]log.Offset{1, 1, 5}, 2,
		},
		"a rejection fails only its own call": {
			[]concurrentCommit{{0, 0, long, nil}, {1, 0, long, nil}, {3, 0, long, partition.UnknownTopic}}, [3]log.Offset{1, 1, -1}, 3,
		},
		"also if that call sends the request": {
			[]concurrentCommit{{0, 0, long, nil}, {3, 0, long, partition.UnknownTopic}, {1, 0, long, nil}}, [3]log.Offset{1, 1, -1}, 2,
		},
		"a call that ends in flight has an unknown outcome": {
			[]concurrentCommit{{0, 0, long, nil}, {1, 0, long, nil}, {2, 0, commitTime * 3 / 2, ErrOutcomeUnknown}}, [3]log.Offset{1, 1, 1}, 2,
		},
		"a call that ends earlier is not sent": {
			[]concurrentCommit{{0, 0, long, nil}, {1, 0, long, nil}, {2, 0, commitTime / 2, context.DeadlineExceeded}}, [3]log.Offset{1, 1, -1}, 2,
		},
		"the others outlast the sender's deadline": {
			[]concurrentCommit{{0, 0, long, nil}, {1, 0, commitTime * 3 / 2, ErrOutcomeUnknown}, {2, 0, long, nil}}, [3]log.Offset{1, -1, 1}, 2,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeCluster()
				c := pollFourPartitions(t, f)
				var calls sync.WaitGroup
				errs := make([]error, len(tc.calls))
				for i, call := range tc.calls {
					calls.Go(func() {
						ctx, cancel := context.WithTimeout(t.Context(), call.timeout)
						defer cancel()
						errs[i] = c.Commit(ctx, recordAt(call.partition, call.offset))
					})
					synctest.Wait()
				}
				calls.Wait()
				for i, call := range tc.calls {
					require.ErrorIs(t, errs[i], call.wantErr, "call %d", i)
				}
				for n, want := range tc.committed {
					require.Equal(t, want, f.committedOffset(testPartitionID(n)), "partition %d", n)
				}
				require.Len(t, f.commitRequests, tc.requests)
				for _, req := range f.commitRequests {
					listed := make(map[partition.ID]bool)
					for _, p := range req.Partitions {
						listed[p.ID] = true
					}
					require.Len(t, req.Partitions, len(listed), "each partition is listed once")
				}
				require.Empty(t, c.commitCalls)
			})
		})
	}
}

func recordAt(n int, offset log.Offset) Record {
	return Record{Topic: "a", Partition: partition.PartitionID(n), Offset: offset}
}

// startCommit returns when the call is in flight or waiting.
func startCommit(t *testing.T, c *Consumer, rec Record) <-chan error {
	result := make(chan error, 1)
	go func() { result <- c.Commit(t.Context(), rec) }()
	synctest.Wait()
	return result
}

func TestWaitingCommitKeepsItsPositionAfterSeek(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		c := pollFourPartitions(t, f)
		first, waiting := startCommit(t, c, recordAt(0, 0)), startCommit(t, c, recordAt(1, 2))
		require.NoError(t, c.Seek(testTopicPartition(1), 0))
		require.NoError(t, <-first)
		require.NoError(t, <-waiting)
		require.EqualValues(t, 3, f.committedOffset(testPartitionID(1)))
	})
}

func TestSharedCommitFailsIfItsPartitionIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := pollFourPartitions(t, newFakeCluster())
		first, sender := startCommit(t, c, recordAt(0, 0)), startCommit(t, c, recordAt(1, 0))
		rejected := startCommit(t, c, recordAt(3, 0))
		require.NoError(t, <-first)
		synctest.Wait()
		c.mu.Lock()
		c.removePartitions([]*partitionState{c.findPartition(testTopicPartition(3))})
		c.mu.Unlock()
		require.NoError(t, <-sender)
		require.ErrorIs(t, <-rejected, ErrNotAssigned)
	})
}

// pollFourPartitions returns a consumer with manual commits that has delivered five records of each partition.
func pollFourPartitions(t *testing.T, f *fakeCluster) *Consumer {
	var ids []partition.ID
	for n := range 4 {
		ids = append(ids, testPartitionID(n))
		f.appendRecords(ids[n], 5)
	}
	f.assignPartitions(ids...)
	f.diskDelay = commitTime
	cfg := groupConfig()
	cfg.Manual = true
	c, err := New(cfg, refusingCluster{f})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, c.Close(context.Background())) })
	for left := 20; left > 0; {
		recs, err := Poll(t.Context(), c, 20, copyRecord)
		require.NoError(t, err)
		left -= len(recs)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	_, err = Poll(ctx, c, 1, copyRecord) // marks them as processed, which must not affect a manual commit
	require.ErrorIs(t, err, context.DeadlineExceeded)
	return c
}
