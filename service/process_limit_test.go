package service

import (
	"context"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/service/handle"
)

// startTwoSteps runs a process whose keys are deleted by the second of two timers, and sends it that many keys.
func startTwoSteps(t *testing.T, cfg Config, keys int) (closed *atomic.Int64, stop func() error) {
	f, closed := openFixture(t, cfg), new(atomic.Int64)
	p := NewProcess(f.App, "checkout", scriptCounts)
	On(p, scriptCommands, func(key string) string { return key }, func(ctx context.Context, _ string, _ *int) error {
		return SetTimer(ctx, "remind", 10*time.Second)
	})
	p.OnTimer("remind", func(ctx context.Context, _ string, _ *int) error {
		return SetTimer(ctx, "close", 10*time.Second)
	})
	p.OnTimer("close", func(ctx context.Context, _ string, _ *int) error {
		closed.Add(1)
		return handle.DeleteState(ctx)
	})
	p.ExpireAfter(24 * time.Hour)
	stop = f.goRun()
	for key := range keys {
		require.NoError(t, scriptCommands.Send(t.Context(), f.App, strconv.Itoa(key)))
	}
	return closed, stop
}

func TestProcessHandlesMoreKeysThanItsLimits(t *testing.T) {
	for name, cfg := range map[string]Config{"keys": {MaxStateKeys: 4}, "job IDs": {MaxJobIDs: 2}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const keys = 10
				closed, stop := startTwoSteps(t, cfg, keys)
				defer stop()
				time.Sleep(45 * time.Second)
				require.Less(t, closed.Load(), int64(keys), "the limit holds back new keys")
				time.Sleep(15 * time.Minute)
				require.EqualValues(t, keys, closed.Load())
			})
		})
	}
}
