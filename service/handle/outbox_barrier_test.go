package handle_test

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

var totals = samsa.JSON[int]("totals")

func (f *fixture) openTotals() *samsa.Table[int] {
	require.NoError(f, f.client.EnsureTopic(f.Context(), samsa.TopicConfig{Name: totals.Name, Compact: true, Partitions: 2}))
	table, err := totals.OpenTable(f.Context(), f.client)
	require.NoError(f, err)
	return table
}

// countByKey returns a handler that adds 1 to the total of each record's key.
func countByKey(table *samsa.Table[int], work time.Duration) handle.Func {
	return func(ctx context.Context, rec samsa.Record) error {
		if err := table.Sync(ctx); err != nil {
			return err
		}
		total, _, err := table.Get(string(rec.Key))
		if err != nil {
			return err
		}
		time.Sleep(work)
		return handle.Send(ctx, samsa.Record{Topic: totals.Name, Key: rec.Key, Value: []byte(strconv.Itoa(total + 1))})
	}
}

func (f *fixture) requireTotals(keys, each int) {
	f.Helper()
	want, got := make(map[string]int), make(map[string]int)
	for key := range keys {
		want[strconv.Itoa(key)] = each
	}
	for e, err := range f.openTotals().All() {
		require.NoError(f, err)
		got[e.Key] = e.Value
	}
	require.Equal(f, want, got)
}

func fiveKeys(i int) string { return strconv.Itoa(i % 5) }

func TestSyncSeesEarlierOutputAcrossRebalances(t *testing.T) {
	withFixture(t, func(f *fixture) {
		require.NoError(f, f.client.AddPartitions(f.Context(), "orders", 4))
		f.produce(numbered(200, fiveKeys)...)
		stop := f.startHandlers(mailGroupConfig("orders"), countByKey(f.openTotals(), 100*time.Millisecond))
		for range 3 {
			time.Sleep(550 * time.Millisecond)
			next := f.startHandlers(mailGroupConfig("orders"), countByKey(f.openTotals(), 100*time.Millisecond))
			time.Sleep(550 * time.Millisecond)
			require.NoError(f, stop())
			stop = next
		}
		time.Sleep(time.Minute)
		f.requireTotals(5, 40)
	})
}

func TestSyncSeesOutputOfEarlierBatches(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.produce(numbered(100, fiveKeys)...)
		count := countByKey(f.openTotals(), 0)
		f.runBatchesFor(time.Minute, mailGroupConfig("orders"), func(ctx context.Context, recs []samsa.Record) error {
			results := make(handle.Results, len(recs))
			for i, rec := range recs {
				results[i] = count(ctx, rec)
			}
			return results
		})
		f.requireTotals(5, 20)
	})
}

func TestSyncWaitsWhileOutputIsRefused(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.produce(numbered(20, fiveKeys)...)
		f.deniedOperations.Store("write totals", true)
		f.startHandlers(mailGroupConfig("orders"), countByKey(f.openTotals(), 0))
		time.Sleep(20 * time.Second)
		f.deniedOperations.Clear()
		time.Sleep(time.Minute)
		f.requireTotals(5, 4)
	})
}

func TestRangeSeesEarlierOutput(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.produce(numbered(5, sameKey)...)
		f.runHandlersBriefly(mailGroupConfig("orders"), func(ctx context.Context, _ samsa.Record) error {
			seen := 0
			for _, err := range f.client.Topic("refunds").Partition(0).Range(ctx, 0, -1) {
				if err != nil {
					return err
				}
				seen++
			}
			return handle.Send(ctx, refund(strconv.Itoa(seen)))
		})
		require.Equal(f, []string{"0", "1", "2", "3", "4"}, f.values("refunds"))
	})
}
