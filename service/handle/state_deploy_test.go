package handle_test

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
)

// requireBalance checks that all members have equally many of the first n partitions of "orders".
func (f *fixture) requireBalance(n int) {
	f.Helper()
	info, err := f.client.Group("mail").Info(f.Context())
	require.NoError(f, err)
	for _, m := range info.Members {
		homes := slices.DeleteFunc(m.Assigned, func(tp samsa.TopicPartition) bool { return tp.Topic != "orders" || int(tp.Partition) >= n })
		require.Len(f, homes, n/len(info.Members))
	}
}

func TestRollingDeployAddsAndRemovesState(t *testing.T) {
	sample.Heavy(t)
	withStateFixtures(t, func(f *fixture) {
		require.NoError(f, f.client.AddPartitions(f.Context(), "orders", 6))
		var withoutState atomic.Int64
		startPlain := func() func() {
			stop := f.startHandlers(mailGroupConfig("orders"), func(context.Context, samsa.Record) error {
				withoutState.Add(1)
				return nil
			})
			return func() { require.NoError(f, stop()) }
		}
		keys, sent := strings.Split("abcdefghijklmnopqrstuvwx", ""), 0
		stops := []func(){startPlain(), startPlain(), startPlain()}
		for _, start := range []func() func(){f.startTotals, startPlain} {
			for i, stop := range stops {
				stop()
				stops[i] = start()
				time.Sleep(time.Minute)
				for _, key := range keys {
					f.produce(keyed(key, "1"))
				}
				f.produceToEachPartition(keys...)
				sent += 7 * len(keys)
				time.Sleep(10 * time.Second)
				handled := int(withoutState.Load())
				for total := range maps.Values(readState(f, totalsState)) {
					handled += total
				}
				require.Equal(f, sent, handled, "after member %d", i)
				f.requireBalance(6)
			}
		}
		f.requireLogged(0, statePaused)
	})
}

func TestStateStaysBalancedAfterPartitionsAreAdded(t *testing.T) {
	withStateFixtures(t, func(f *fixture) {
		require.NoError(f, f.client.AddPartitions(f.Context(), "orders", 4))
		f.startTotals()
		f.startTotals()
		f.cluster.WaitIdle(f.T)
		require.NoError(f, f.client.AddPartitions(f.Context(), "orders", 8))
		time.Sleep(time.Minute)
		f.requireBalance(4)
		f.requireBalance(8)
	})
}
