package service

import (
	"context"
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/jobs"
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
		require.GreaterOrEqual(t, short.Load(), int32(15))

		time.Sleep(10 * time.Minute)
		require.EqualValues(t, 60, short.Load())
		require.EqualValues(t, 12, long.Load())
		require.NotContains(t, first.logged(), handlersCanceled)
	})
}

func TestLongJobsWarnsIfAStopCutsThemShort(t *testing.T) {
	for shutdownTimeout, warns := range map[time.Duration]bool{0: true, 49 * time.Minute: true, 50 * time.Minute: false, -1: false} {
		synctest.Test(t, func(t *testing.T) {
			f := openFixture(t, Config{ShutdownTimeout: shutdownTimeout})
			var cfg handle.Config
			Handle(f.App, "encode", inbox, ignoreValue, LongJobs(30*time.Minute), LongJobs(0), func(c *handle.Config) { cfg = *c })
			require.Equal(t, []time.Duration{30 * time.Minute, 30 * time.Minute, 31 * time.Minute}, []time.Duration{cfg.Timeout, cfg.Grace, cfg.Consumer.RebalanceTimeout})
			stop := f.goRun()
			time.Sleep(time.Second)
			require.NoError(t, stop())
			require.Equal(t, warns, strings.Contains(f.logged(), "waits, to 50m0s"), "%v: %s", shutdownTimeout, f.logged())
		})
	}
}

const longestJobs = math.MaxInt32*time.Millisecond - time.Minute

func TestLongestLongJobsRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := openFixture(t, Config{ShutdownTimeout: -1})
		Handle(f.App, "encode", inbox, ignoreValue, LongJobs(longestJobs))
		stop := f.goRun()
		time.Sleep(time.Minute)
		require.NoError(t, stop())
		require.NotContains(t, f.logged(), "ERROR")
	})
}

func TestIsolationNamesItsRecordAndBlamesNoOtherHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		var latest atomic.Pointer[appFixture]
		var mails atomic.Int32
		workers := c.Deploy(t, func(client *samsa.Client) (samsatest.Service, error) {
			f := openFixture(t, Config{Client: client})
			latest.Store(f)
			Handle(f.App, "encode", inbox, func(ctx context.Context, _ string) error {
				sleep.For(ctx, 4*time.Minute)
				return ctx.Err()
			}, LongJobs(time.Hour))
			Handle(f.App, "mail", outbox, func(context.Context, string) error {
				mails.Add(1)
				return nil
			})
			return f.App, nil
		})
		samsatest.SeedKeyed(t, c, inbox, "film")
		for range 3 {
			time.Sleep(time.Minute)
			workers.Crash()
		}
		time.Sleep(30 * time.Second)
		samsatest.SeedKeyed(t, c, outbox, "mail")
		time.Sleep(2 * time.Minute)
		require.Zero(t, mails.Load())
		require.Regexp(t, `record runs in isolation after repeated crashes.* group=encode topic=inbox`, latest.Load().logged())
		running, err := jobs.List(t.Context(), c.Client(), "mail", jobs.Query{State: jobs.Running})
		require.NoError(t, err)
		require.Empty(t, running.Jobs)

		time.Sleep(3 * time.Minute)
		require.EqualValues(t, 1, mails.Load())
		require.NotContains(t, latest.Load().logged(), "handler has not returned")
	})
}
