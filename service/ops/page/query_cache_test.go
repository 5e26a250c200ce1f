package page

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/sleep"
)

// countingCache returns a cache whose queries take the time in their key, and return their number.
func countingCache() (*queryCache[time.Duration, int32], *atomic.Int32) {
	calls := new(atomic.Int32)
	return newQueryCache(4, func(ctx context.Context, cost time.Duration) (int32, error) {
		n := calls.Add(1)
		sleep.For(ctx, cost)
		return n, ctx.Err()
	}), calls
}

func TestQueryCacheLimitsExpensiveQueriesForAllVisitors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, calls := countingCache()
		c.get(t.Context(), time.Second, false)
		start := time.Now()
		var visitors sync.WaitGroup
		for i := range 20 {
			visitors.Go(func() {
				for range 50 {
					c.get(t.Context(), time.Second, i%2 == 0)
					time.Sleep(refreshInterval)
				}
			})
		}
		visitors.Wait()
		require.Equal(t, 50*refreshInterval, time.Since(start), "no visitor waits")
		require.EqualValues(t, 9, calls.Load())

		c.invalidate(func(time.Duration) bool { return true })
		require.EqualValues(t, 10, c.get(t.Context(), time.Second, true).value)
	})
}

func TestQueryCacheRepeatsCheapQueryOnlyForPageLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := countingCache()
		require.EqualValues(t, 1, c.get(t.Context(), time.Millisecond, true).value)
		require.EqualValues(t, 1, c.get(t.Context(), time.Millisecond, true).value)
		require.EqualValues(t, 2, c.get(t.Context(), time.Millisecond, false).value)
	})
}

func TestQueryCacheBoundsQueriesAndResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, calls := countingCache()
		size := func() int {
			c.mu.Lock()
			defer c.mu.Unlock()
			return len(c.entries)
		}
		for i := range 10 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			require.ErrorIs(t, c.get(ctx, time.Second+time.Duration(i), false).err, errPending)
			cancel()
			if i == 3 {
				require.EqualValues(t, maxConcurrentQueries, calls.Load())
			}
		}
		require.Equal(t, 4, size())
		require.NoError(t, c.get(t.Context(), time.Second+9, true).err, "the query outlives its first request")
		time.Sleep(2 * resultExpiry)
		require.Zero(t, size())
	})
}
