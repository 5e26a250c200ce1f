package cluster_test

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/test/retrytest"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

func TestAdminCallRetriesCoordinatorUntilContextEnds(t *testing.T) {
	call := func(ctx context.Context, r *cluster.Router, attempt retrytest.Attempt) error {
		return cluster.RetryUnlessDamaged(r, ctx, attempt)
	}
	retrytest.Check(t, call, map[string]string{
		"success":          "1 in 1ms: <nil>",
		"final code":       "2 in 12ms: not allowed by the broker's Config.Authorize",
		"recovery":         "4 in 34ms: <nil>",
		"metadata change":  "4 in 26ms: <nil>",
		"always loading":   "5455 in 1m0s: no controller has answered: context deadline exceeded",
		"always failing":   "5455 in 1m0s: no controller has answered: context deadline exceeded",
		"no response":      "1 in 1m0s: no controller has answered: context deadline exceeded",
		"damaged replica":  "1 in 1ms: offsets: " + partition.ReplicaDamaged.Error(),
		"context canceled": "3 in 25ms: no controller has answered: context canceled",
		"router closed":    "3 in 25ms: closed",
	})
}

// An unchangingView is metadata that never changes, and that nobody reads.
type unchangingView struct{ cluster.View }

func (unchangingView) Changed() (log.Offset, <-chan struct{}) { return 0, nil }

func TestRetryCoordinatorThatGivesUpDuringRetryNamesLastResponse(t *testing.T) {
	for timeout, want := range map[time.Duration]string{
		50 * time.Millisecond:  "the coordinator did not respond",
		250 * time.Millisecond: "the coordinator did not respond; the last response was: disk full",
	} {
		synctest.Test(t, func(t *testing.T) {
			r := cluster.New(unchangingView{}, nil, slog.New(slog.DiscardHandler))
			defer r.Close()
			last, stopped := r.RetryCoordinator(t.Context(), cluster.RetryPolicy{Timeout: timeout}, func(ctx context.Context) (partition.Code, error) {
				select {
				case <-time.After(100 * time.Millisecond):
					return partition.DiskFull, nil
				case <-ctx.Done():
					return partition.OK, ctx.Err()
				}
			})
			require.EqualError(t, last, want)
			require.EqualError(t, stopped, "delivery timeout passed")
		})
	}
}
