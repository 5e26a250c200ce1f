package produce

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/partition"
)

// While callbacks run, the limit on pending bytes may be exceeded only by the size of their batch,
// so that other callers cannot queue more than a slow link delivers in time.
func TestCallbacksMayExceedBufferLimitOnlyByTheirBatchSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := new(budgetAccount)
		b := newMemoryBudget(32 << 20)
		require.NoError(t, b.reserve(t.Context(), nil, a, initialPendingBytesLimit))
		var taken atomic.Int64
		var others sync.WaitGroup
		b.runCallbacks(a, 1000, func() {
			for range 20 {
				others.Go(func() {
					require.NoError(t, b.reserve(t.Context(), nil, a, 100))
					taken.Add(100)
				})
				synctest.Wait()
			}
		})
		require.EqualValues(t, 1000, taken.Load())
		b.release(a, initialPendingBytesLimit)
		others.Wait()
		require.EqualValues(t, 2000, taken.Load())
		b.release(a, int(taken.Load()))
		require.True(t, b.hasNoReservations())
	})
}

// reserveForAMinute returns an error if the budget has no space for n bytes within a minute.
func reserveForAMinute(t *testing.T, b *memoryBudget, a *budgetAccount, n int) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	return b.reserve(ctx, nil, a, n)
}

func TestCallbackNeverWaitsForItsOwnPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		own := new(budgetAccount)
		b := newMemoryBudget(1000)
		require.NoError(t, b.reserve(t.Context(), nil, own, 1000))
		b.chargeOverhead(own, 5000)
		go func() { assert.Error(t, reserveForAMinute(t, b, own, 1)) }()
		synctest.Wait()
		began := time.Now()
		b.runCallbacks(own, 1, func() {
			for range 5 {
				require.NoError(t, reserveForAMinute(t, b, own, 1000))
			}
		})
		require.Zero(t, time.Since(began))
		require.Error(t, reserveForAMinute(t, b, own, 1), "the callback has returned")
		require.Zero(t, b.extraBytesForCallbacks)
	})
}

func TestCallbackWaitsForOtherPartitionsBeyondTheCapacity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		own, other := new(budgetAccount), new(budgetAccount)
		b := newMemoryBudget(1000)
		require.NoError(t, b.reserve(t.Context(), nil, own, 700))
		b.runCallbacks(own, 1, func() {
			require.NoError(t, reserveForAMinute(t, b, other, 1000))
			require.Error(t, reserveForAMinute(t, b, other, 1))
			time.AfterFunc(time.Second, func() { b.release(other, 1) })
			require.NoError(t, reserveForAMinute(t, b, other, 1))
		})
	})
}

func TestCallbacksOfTwoPartitionsDoNotWaitForEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, second := new(budgetAccount), new(budgetAccount)
		b := newMemoryBudget(1000)
		require.NoError(t, b.reserve(t.Context(), nil, second, 1000))
		granted := make(chan error, 1)
		go b.runCallbacks(first, 1, func() { granted <- reserveForAMinute(t, b, second, 600) })
		synctest.Wait()
		require.Empty(t, granted)
		b.runCallbacks(second, 1, func() { require.NoError(t, <-granted) })
	})
}

func TestOtherCallersStayWithinTheCapacityWhileACallbackRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := new(budgetAccount)
		b := newMemoryBudget(1000)
		require.NoError(t, b.reserve(t.Context(), nil, a, 1000))
		b.runCallbacks(a, 1000, func() {
			var others sync.WaitGroup
			others.Go(func() { assert.Error(t, reserveForAMinute(t, b, a, 1)) })
			others.Go(func() {
				newMemoryBudget(1000).runCallbacks(new(budgetAccount), 1000, func() {
					assert.Error(t, reserveForAMinute(t, b, a, 1), "a callback of another producer")
				})
			})
			others.Wait()
		})
	})
}

// The caller holds a mutex that the callback needs. Neither the limit nor the overhead may stop it.
func TestCallerThatBlocksACallbackCanFillTheCapacity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const capacity = 8 * initialPendingBytesLimit
		a := new(budgetAccount)
		b := newMemoryBudget(capacity)
		require.NoError(t, b.reserve(t.Context(), nil, a, initialPendingBytesLimit))
		b.chargeOverhead(a, 2<<10)
		unlocked := make(chan struct{})
		defer close(unlocked)
		go b.runCallbacks(a, 1, func() { <-unlocked })
		synctest.Wait()
		began := time.Now()
		for range 7 << 10 {
			require.NoError(t, reserveForAMinute(t, b, a, 1<<10))
		}
		require.Less(t, time.Since(began), time.Second)
		require.Error(t, reserveForAMinute(t, b, a, 1))
	})
}

func TestStalledCallerDoesNotOvertakeAWaitingCallback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		own, other := new(budgetAccount), new(budgetAccount)
		b := newMemoryBudget(1000)
		b.chargeOverhead(other, 1000)
		b.runCallbacks(own, 1, func() {
			var caller sync.WaitGroup
			caller.Go(func() {
				time.Sleep(time.Second)
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				assert.Error(t, b.reserve(ctx, nil, other, 1))
			})
			require.Error(t, reserveForAMinute(t, b, other, 1))
			caller.Wait()
		})
	})
}

func TestFailedBatchIsKeptForResendsOnlyAfterACallbackHasMetAFullBuffer(t *testing.T) {
	a := new(budgetAccount)
	b := newMemoryBudget(2 * initialPendingBytesLimit)
	for _, want := range []int{0, 0, 100} { // within the limit, within the capacity, beyond it
		b.runCallbacks(a, 1, func() { require.NoError(t, b.reserve(t.Context(), nil, a, initialPendingBytesLimit)) })
		require.Equal(t, want, b.keepForResends(a, 100))
	}
}

func TestCallbacksResendThroughAnOutageWithinTheBuffer(t *testing.T) {
	sample.Heavy(t)
	const bufferBytes, outage = 256 << 10, 6 * time.Minute
	for _, tc := range []struct{ partitions, valueBytes, records int }{
		{1, 10, 10_000}, {1, 10_000, 200}, {12, 10, 10_000}, {12, 10_000, 200}, {30, 1000, 1000},
	} {
		t.Run(fmt.Sprintf("%+v", tc), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeCluster()
				f.partitions = tc.partitions
				began := time.Now()
				f.injectFault = func(context.Context, int) injectedProduceResult {
					if time.Since(began) < outage {
						return injectedProduceResult{code: partition.NotLeader}
					}
					return injectedProduceResult{}
				}
				p := startProducer(t, Config{BufferBytes: bufferBytes, BatchBytes: 16 << 10}, f)
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				var accepted, stored atomic.Int64
				var send func()
				done := ReceiverFunc(func(_ RecordMetadata, err error) {
					if err == nil {
						stored.Add(1)
					} else if ctx.Err() == nil {
						send()
					}
				})
				send = func() { p.Send(ctx, &Record{Topic: "t", Value: make([]byte, tc.valueBytes)}, done) }
				go func() {
					for range tc.records {
						send()
						accepted.Add(1)
					}
				}()
				time.Sleep(2 * time.Minute)
				early := accepted.Load()
				time.Sleep(outage - 2*time.Minute - time.Second)
				require.InEpsilon(t, early, accepted.Load(), 0.1, "only the overhead of the batches varies")
				require.Less(t, accepted.Load()*int64(max(tc.valueBytes, entryOverhead)), int64(2*bufferBytes))
				time.Sleep(2 * time.Second)
				require.EqualValues(t, tc.records, stored.Load())
				require.Equal(t, bufferBytes, p.memoryBudget.unusedCapacity())
			})
		})
	}
}
