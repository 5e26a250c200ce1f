package service

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
)

func withGrace(grace time.Duration) HandlerOption {
	return func(c *handle.Config) {
		c.Timeout, c.Grace, c.Consumer.RebalanceTimeout = time.Hour, grace, grace+time.Minute
	}
}

func TestStopShortensOnlyGraceThatExceedsItsShare(t *testing.T) {
	for _, c := range []struct{ shutdownTimeout, grace, want time.Duration }{
		{100 * time.Second, 59 * time.Second, 59 * time.Second},
		{100 * time.Second, 61 * time.Second, 60 * time.Second},
		{100 * time.Second, 15 * time.Minute, 60 * time.Second},
		{-1, 15 * time.Minute, 15 * time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := openFixture(t, Config{ShutdownTimeout: c.shutdownTimeout})
			started, canceled := make(chan time.Time), make(chan time.Time, 1)
			Handle(f.App, "render", inbox, func(ctx context.Context, _ string) error {
				started <- time.Now()
				<-ctx.Done()
				canceled <- time.Now()
				return ctx.Err()
			}, withGrace(c.grace))
			require.NoError(t, inbox.Send(t.Context(), f.App, "a"))
			stop := f.goRun()
			begun := <-started
			require.NoError(t, stop())
			require.Equal(t, c.want, (<-canceled).Sub(begun))
		})
	}
}

func TestProcessContinuesInOtherPartitionsDuringGrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		var long, short atomic.Int32
		start := func() *appFixture {
			f := openFixture(t, Config{Client: c.Client()})
			On(NewProcess(f.App, "p", scriptCounts, withGrace(15*time.Minute)), inbox, nil, func(ctx context.Context, key string, calls *int) error {
				*calls++
				if key[0] == 's' {
					short.Add(1)
					return nil
				}
				long.Add(1)
				sleep.For(ctx, 10*time.Minute)
				return ctx.Err()
			})
			c.Go(t, f.Run)
			time.Sleep(time.Minute)
			return f
		}
		first := start()
		send := func(prefix string, n int) {
			for i := range n {
				require.NoError(t, inbox.Send(t.Context(), first.App, fmt.Sprint(prefix, i)))
			}
			time.Sleep(time.Minute)
		}
		send("long", 12)
		start()
		send("short", 60)
		require.InDelta(t, 30, short.Load(), 15)

		time.Sleep(10 * time.Minute)
		require.EqualValues(t, 60, short.Load())
		require.EqualValues(t, 12, long.Load())
		require.NotContains(t, first.logged(), handlersCanceled)
	})
}
