package service

import (
	"context"
	"errors"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/service/handle"
)

// The expiry of each key takes an ID for a day, so the key could not set the second timer, which deletes it.
func TestProcessSetsFurtherTimersOfAKeyAtMaxJobIDs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keys = 6
		var closed atomic.Int64
		f := openFixture(t, Config{MaxJobIDs: 2})
		p := NewProcess(f.App, "checkout", scriptCounts)
		On(p, scriptCommands, func(key string) string { return key }, func(ctx context.Context, _ string, _ *int) error {
			return SetTimer(ctx, "remind", 10*time.Second)
		})
		p.OnTimer("remind", func(ctx context.Context, _ string, _ *int) error {
			return errors.Join(SetTimer(ctx, "close", 10*time.Second), SetTimer(ctx, "remind", time.Hour))
		})
		p.OnTimer("close", func(ctx context.Context, _ string, _ *int) error {
			closed.Add(1)
			return handle.DeleteState(ctx)
		})
		p.ExpireAfter(24 * time.Hour)
		defer f.goRun()()
		for key := range keys {
			require.NoError(t, scriptCommands.Send(t.Context(), f.App, strconv.Itoa(key)))
			time.Sleep(3 * time.Second)
		}
		time.Sleep(30 * time.Second)
		require.Less(t, closed.Load(), int64(keys), "the limit holds back new keys")
		time.Sleep(10 * time.Minute)
		require.EqualValues(t, keys, closed.Load())
	})
}
