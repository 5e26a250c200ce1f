package handle_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

// Of five records, one is waiting for a retry, one is queued behind it, and three are handled.
func TestLagCountsOnlyOpenRecords(t *testing.T) {
	withCluster(t, func(ctx context.Context, client *samsa.Client, send func(...string)) {
		send("ann 1", "bob 1", "cat 1", "bob 2", "ann 2")
		runFor(t, ctx, client, time.Minute, handle.Config{Backoff: func(int) time.Duration { return time.Hour }}, func(_ context.Context, rec samsa.Record) error {
			if string(rec.Key) == "ann" {
				return errors.New("mailbox is full")
			}
			return nil
		})
		lag := func() handle.Lag {
			info, err := client.Group("mail").Info(ctx)
			require.NoError(t, err)
			lags, err := handle.LagOf(ctx, client, info)
			require.NoError(t, err)
			require.Equal(t, "orders", lags[len(lags)-1].Topic)
			return lags[len(lags)-1]
		}
		got := lag()
		require.Equal(t, samsa.Offset(2), got.Records)
		require.InDelta(t, 60, got.Age.Seconds(), 1)
		send("dan 1", "dan 2", "dan 3")
		require.Equal(t, samsa.Offset(5), lag().Records)
	})
}

// With an InstanceID the member is static, so it stays in the group after Run returns.
func TestRunAppliesConsumerConfig(t *testing.T) {
	withCluster(t, func(ctx context.Context, client *samsa.Client, _ func(...string)) {
		cfg := handle.Config{Consumer: samsa.ConsumerConfig{InstanceID: "mail-0", Assignor: "range"}}
		runFor(t, ctx, client, 10*time.Second, cfg, noopHandler)
		info, err := client.Group("mail").Info(ctx)
		require.NoError(t, err)
		require.Equal(t, "range", info.Assignor)
		require.Len(t, info.Members, 1)
		require.Equal(t, "mail-0", info.Members[0].InstanceID)
		require.True(t, info.Members[0].Away)
	})
}
