package produce

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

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
