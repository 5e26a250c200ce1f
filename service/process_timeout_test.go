package service

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/samsatest"
)

// delaySends makes each send take the time d, unless its context ends.
func delaySends(d time.Duration) SendMiddleware {
	return func(ctx context.Context, rec samsa.Record, next func(context.Context, samsa.Record) error) error {
		if !sleep.For(ctx, d) {
			return ctx.Err()
		}
		return next(ctx, rec)
	}
}

func TestLateSuccessOfAProcessStoresItsTimers(t *testing.T) {
	// The Timeout of a minute passes during the call, or while its timer is sent.
	for _, callTime := range []time.Duration{70 * time.Second, 59 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c := samsatest.Setup(t)
			s := openScript(t, c)
			s.UseForSends(delaySends(2 * time.Second))
			var calls atomic.Int32
			slow := func(ctx context.Context, _ string, count *int) error {
				calls.Add(1)
				time.Sleep(callTime)
				*count++
				if *count == 3 {
					return nil
				}
				return SetTimer(ctx, "a", time.Second)
			}
			On(s.process, inbox, nil, slow)
			s.process.OnTimer("a", slow)
			s.process.ExpireAfter(time.Minute)
			c.Go(t, s.Run)
			samsatest.SeedKeyed(t, c, inbox, "k")
			time.Sleep(6 * time.Minute)
			require.EqualValues(t, 3, calls.Load(), s.logged())
			require.False(t, s.hasKey("k"))
		})
	}
}

func TestShutdownInterruptsTheSendOfATimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		s := openScript(t, c, "a")
		s.UseForSends(delaySends(time.Hour))
		stop := s.goRun()
		samsatest.SeedKeyed(t, c, scriptCommands, "k set a 1h")
		time.Sleep(5 * time.Second)
		require.NoError(t, stop())
	})
}
