package model

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/transport"
)

func TestStateIsNotLoadedFromStaleLeader(t *testing.T) {
	withClusterOf(t, unindexedBroker, 1, func(c *cluster) {
		totals := samsa.JSON[int]("totals")
		handleOne := func(intercept interceptor) {
			m := c.start(intercept, func(ctx context.Context, client *samsa.Client, cfg handle.Config) error {
				return handle.RunState(ctx, client, cfg, samsa.JSON[int]("in"), totals, func(_ context.Context, n int, total *int) error {
					*total += n
					return nil
				})
			})
			c.produce(samsa.Record{Topic: "in", Key: []byte("a"), Value: []byte("1")})
			time.Sleep(30 * time.Second)
			m.stop()
		}
		handleOne(nil)

		var joined atomic.Bool
		until := time.Now().Add(5 * time.Second)
		handleOne(func(ctx context.Context, kind transport.Kind, call request) (transport.Frame, error) {
			switch {
			case kind == protocol.GroupHeartbeat.Kind:
				joined.Store(true)
			case kind == protocol.PartitionInfo.Kind && joined.Load() && time.Now().Before(until):
				return protocol.PartitionInfo.ResponseFrame(partition.InfoResponse{}, nil), nil // an empty partition
			}
			return call(ctx)
		})

		table, err := totals.OpenTable(c.t.Context(), c.broker.Client())
		require.NoError(c.t, err)
		total, _, err := table.Get("a")
		require.NoError(c.t, err)
		require.Equal(c.t, 2, total, "violates exact:")
	})
}
