package consume

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

func TestFinalCommitAndCloseTimeOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.appendRecords(testPartitionID(0), 10)
		f.assignPartitions(testPartitionID(0))
		c := newTestConsumer(t, groupConfig(), f)
		startTime := time.Now()
		for rec, err := range c.Records(t.Context()) {
			require.NoError(t, err)
			if rec.Offset == 2 {
				f.withLock(func() {
					f.dropHeartbeats = true
					f.injectFault = func(kind string) (partition.Code, error) {
						if kind == "commit" {
							return 0, errors.New("broken link")
						}
						return partition.OK, nil
					}
				})
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				err := c.Commit(ctx, rec)
				cancel()
				require.ErrorIs(t, err, ErrOutcomeUnknown)
				require.ErrorIs(t, err, context.DeadlineExceeded)
				break
			}
		}
		require.Equal(t, 6*time.Second, time.Since(startTime))
		require.ErrorIs(t, c.Close(t.Context()), context.DeadlineExceeded)
		require.Equal(t, 11*time.Second, time.Since(startTime))
	})
}

func TestCloseEndsRunningRecordsLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.appendRecords(testPartitionID(0), 3)
		f.assignPartitions(testPartitionID(0))
		c := newTestConsumer(t, groupConfig(), f)
		done := make(chan error)
		var last error
		var first Record
		go func() {
			for rec, err := range c.Records(t.Context()) {
				if err == nil && rec.Offset == 0 {
					first = rec
				}
				if last = err; err == nil && rec.Offset == 2 {
					time.Sleep(2 * time.Second)
					if err := c.Commit(t.Context(), first); err != nil {
						t.Errorf("a body that Close waits for may commit: %v", err)
					}
				}
			}
			close(done)
		}()
		synctest.Wait()
		require.NoError(t, c.Close(t.Context()))
		<-done
		require.ErrorIs(t, last, ErrClosed)
		require.EqualValues(t, 3, f.committedOffset(testPartitionID(0)))
		_, err := Poll(t.Context(), c, 1, copyRecord)
		require.ErrorIs(t, err, ErrClosed)
		require.ErrorIs(t, c.Commit(t.Context()), ErrClosed)
		require.ErrorIs(t, c.Commit(t.Context(), first), ErrClosed)
		require.NoError(t, c.Close(t.Context()))
	})
}

// If Close gives up waiting for a loop body, it must not call OnRevoked while that body is running.
func TestCloseSkipsOnRevokedWhileRecordIsBeingProcessed(t *testing.T) {
	for _, timeout := range []time.Duration{0, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeCluster()
			f.appendRecords(testPartitionID(0), 3)
			f.assignPartitions(testPartitionID(0))
			cfg := groupConfig()
			var inBody atomic.Bool
			cfg.OnRevoked = func([]TopicPartition) { require.False(t, inBody.Load()) }
			c := newTestConsumer(t, cfg, f)
			done := make(chan struct{})
			go func() {
				defer close(done)
				for range c.Records(t.Context()) {
					inBody.Store(true)
					time.Sleep(time.Minute)
					inBody.Store(false)
				}
			}()
			synctest.Wait()
			require.True(t, inBody.Load())
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			_ = c.Close(ctx)
			require.True(t, inBody.Load())
			<-done
		})
	}
}

// If no loop body is running, Close calls OnRevoked even if its context is already done.
func TestCloseCallsOnRevokedWhenNoRecordIsBeingProcessed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.assignPartitions(testPartitionID(0))
		cfg := groupConfig()
		var revoked []TopicPartition
		cfg.OnRevoked = func(partitions []TopicPartition) { revoked = partitions }
		c := newTestConsumer(t, cfg, f)
		done := make(chan struct{})
		go func() {
			defer close(done)
			for _, err := range c.Records(t.Context()) {
				if !errors.Is(err, ErrClosed) {
					t.Error("a record", err)
				}
			}
		}()
		synctest.Wait()
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		_ = c.Close(ended)
		require.Len(t, revoked, 1)
		<-done
	})
}

// Close must not be called from a loop body or callback. If a program does so anyway, Close returns
// within 5 s, and the processed records are committed.
func TestCloseFromRecordsLoopOrCallbackTimesOut(t *testing.T) {
	for _, from := range []string{"loop body", "OnAssigned", "OnRevoked"} {
		t.Run(from, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeCluster()
				f.appendRecords(testPartitionID(0), 3)
				f.assignPartitions(testPartitionID(0))
				cfg := groupConfig()
				var c *Consumer
				var closed time.Duration
				closing := func() {
					startTime := time.Now()
					require.ErrorIs(t, c.Close(t.Context()), context.DeadlineExceeded)
					closed = time.Since(startTime)
				}
				on := func(kind string) func([]TopicPartition) {
					return func(partitions []TopicPartition) {
						if kind == from && partitions[0] == testTopicPartition(1) {
							closing()
						}
					}
				}
				cfg.OnAssigned, cfg.OnRevoked = on("OnAssigned"), on("OnRevoked")
				c = newTestConsumer(t, cfg, f)
				for rec, err := range c.Records(t.Context()) {
					if err != nil {
						require.ErrorIs(t, err, ErrClosed)
						break
					}
					switch {
					case rec.Offset == 2 && from == "loop body":
						closing()
					case rec.Offset == 0:
						f.assignPartitions(testPartitionID(0), testPartitionID(1))
					case rec.Offset == 1 && from == "OnRevoked":
						synctest.Wait()
						f.assignPartitions(testPartitionID(0))
					}
				}
				synctest.Sleep(time.Minute)
				require.Positive(t, closed)
				require.LessOrEqual(t, closed, shutdownTimeout)
				require.Positive(t, f.committedOffset(testPartitionID(0)))
			})
		})
	}
}

// An automatic commit gets no response. Close must not wait for it to time out.
func TestCloseDoesNotWaitForHungAutoCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.appendRecords(testPartitionID(0), 3)
		f.assignPartitions(testPartitionID(0))
		c := newTestConsumer(t, groupConfig(), f)
		_, err := Poll(t.Context(), c, 2, copyRecord)
		require.NoError(t, err)
		f.withLock(func() { f.diskDelay = time.Hour })
		_, err = Poll(t.Context(), c, 1, copyRecord)
		require.NoError(t, err)
		time.Sleep(2 * time.Second)
		f.withLock(func() { f.diskDelay = 0 })
		startTime := time.Now()
		require.NoError(t, c.Close(t.Context()))
		require.Less(t, time.Since(startTime), 10*time.Millisecond)
		require.EqualValues(t, 2, f.committedOffset(testPartitionID(0)))
	})
}
