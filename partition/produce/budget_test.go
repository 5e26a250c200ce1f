package produce

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// While callbacks run, the window may be exceeded only by the size of their batch, so that other
// callers cannot queue more than a slow link delivers in time.
func TestBudgetAllowanceDuringCallbacksIsBatchSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newMemoryBudget(32 << 20)
		require.NoError(t, b.reserve(t.Context(), nil, initialWindow))
		var taken atomic.Int64
		var others sync.WaitGroup
		b.runCallbacks(1000, func() {
			for range 20 {
				others.Go(func() {
					require.NoError(t, b.reserve(t.Context(), nil, 100))
					taken.Add(100)
				})
				synctest.Wait()
			}
		})
		require.EqualValues(t, 1000, taken.Load())
		b.release(initialWindow, false)
		others.Wait()
		require.EqualValues(t, 2000, taken.Load())
		b.release(int(taken.Load()), false)
		require.True(t, b.idle())
	})
}

// A callback that sends far more than the size of its batch is delayed briefly, but does not
// deadlock.
func TestCallbackExceedingAllowanceDoesNotDeadlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newMemoryBudget(8 * initialWindow)
		require.NoError(t, b.reserve(t.Context(), nil, initialWindow))
		began := time.Now()
		b.runCallbacks(1, func() {
			for range 7 << 10 {
				require.NoError(t, b.reserve(t.Context(), nil, 1<<10))
			}
		})
		require.Less(t, time.Since(began), time.Second)
		require.Zero(t, b.callbackAllowance)
		require.Equal(t, 7*initialWindow, -b.free, "the full capacity is used, but no more")
	})
}
