package handle_test

import (
	"context"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/service/handle"
)

// produceToKeys sends an amount to the keys below n.
func (f *fixture) produceToKeys(n int, amount string) {
	recs := make([]samsa.Record, n)
	for i := range recs {
		recs[i] = keyed(strconv.Itoa(i), amount)
	}
	f.produce(recs...)
}

func TestStateReachesDeletionsBehindRecordsThatWaitForSpace(t *testing.T) {
	sample.Heavy(t)
	const keys, maxKeys = 1500, 50
	handle.LimitWaitingRecords(t, 100, 2*keys)
	withFixture(t, func(f *fixture) {
		f.produceToKeys(keys, "1")
		f.produceToKeys(keys, "-1")
		var deleted atomic.Int64
		startState(f, handle.Config{Attempts: 1, MaxStateKeys: maxKeys}, totalsState, func(ctx context.Context, n int, total *int) error {
			if n > 0 {
				*total = n
				return nil
			}
			if *total == 1 { // otherwise the records of the key are out of order
				deleted.Add(1)
			}
			return handle.DeleteState(ctx)
		})
		time.Sleep(10 * time.Minute)
		require.EqualValues(f, keys, deleted.Load())
		f.requireState(map[string]int{})
		require.Zero(f, handle.ReservedJobs())
	})
}

func TestStateWithoutDeletionsStopsAtItsLimits(t *testing.T) {
	sample.Heavy(t)
	const keys, maxKeys, budget, reserve = 3000, 50, 100, 1000
	handle.LimitWaitingRecords(t, budget, reserve)
	withFixture(t, func(f *fixture) {
		f.produceToKeys(keys, "1")
		var calls atomic.Int64
		stats := new(handle.Stats)
		stop := startState(f, handle.Config{Workers: 1, MaxStateKeys: maxKeys, Stats: stats}, totalsState, func(ctx context.Context, n int, total *int) error {
			calls.Add(1)
			return addAmount(ctx, n, total)
		})
		time.Sleep(90 * time.Second)
		_, jobs := stats.MemoryUsage()
		require.InDelta(f, budget+reserve+150, jobs, 150, "the last write may have a whole window")
		require.Len(f, readState(f, totalsState), maxKeys)

		calls.Store(0)
		time.Sleep(time.Minute)
		require.Less(f, calls.Load(), int64(700), "the probes, and the records in memory")
		stop()
		require.Zero(f, handle.ReservedJobs())
	})
}
