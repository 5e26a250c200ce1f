package produce

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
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
		b.runCallbacks(1000, func() {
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

// A callback that sends far more than the size of its batch is delayed briefly, but does not
// deadlock.
func TestCallbackThatSendsManyRecordsDoesNotDeadlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := new(budgetAccount)
		b := newMemoryBudget(8 * initialPendingBytesLimit)
		require.NoError(t, b.reserve(t.Context(), nil, a, initialPendingBytesLimit))
		began := time.Now()
		b.runCallbacks(1, func() {
			for range 7 << 10 {
				require.NoError(t, b.reserve(t.Context(), nil, a, 1<<10))
			}
		})
		require.Less(t, time.Since(began), time.Second)
		require.Zero(t, b.extraBytesForCallbacks)
		require.Equal(t, 7*initialPendingBytesLimit, -b.freeBytes, "the full capacity is used, but no more")
	})
}

func TestPendingBytesLimitGrowsOnDeliveryAndHalvesOnTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := new(budgetAccount)
		b := newMemoryBudget(4 << 20)
		require.Equal(t, 1<<20, b.freeBytes, "initial window")
		require.NoError(t, b.reserve(t.Context(), nil, a, 3<<20), "a record larger than the window fits if nothing else is pending")
		b.releaseWritten(a, 3<<20, deliveryPrompt)
		require.Equal(t, 4<<20, b.freeBytes, "the window is capped at the capacity")

		begun := time.Now()
		time.Sleep(time.Second)
		require.True(t, b.halvePendingBytesLimit(begun))
		require.Equal(t, 2<<20, b.freeBytes)
		require.False(t, b.halvePendingBytesLimit(begun), "records queued before the last halving are ignored")
		for range 10 {
			require.True(t, b.halvePendingBytesLimit(time.Now()))
		}
		require.Equal(t, minPendingBytesLimit, b.freeBytes)
		require.Equal(t, 500, newMemoryBudget(500).freeBytes)
	})
}

func TestMemoryBudgetServesNextWaiterAfterCancellation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := new(budgetAccount)
		b := newMemoryBudget(10)
		require.NoError(t, b.reserve(t.Context(), nil, a, 6))
		ctx, cancel := context.WithCancel(t.Context())
		var waiters sync.WaitGroup
		waiters.Go(func() { require.ErrorIs(t, b.reserve(ctx, nil, a, 8), context.Canceled) })
		synctest.Wait()
		waiters.Go(func() { require.NoError(t, b.reserve(t.Context(), nil, a, 3)) })
		synctest.Wait()
		require.Equal(t, 4, b.freeBytes, "a later waiter must not overtake the first")
		cancel()
		waiters.Wait()
		require.Equal(t, 1, b.freeBytes)
	})
}
