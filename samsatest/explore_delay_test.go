package samsatest_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
)

// redeployScenario replaces a service with a build that prefixes its idempotency keys.
func redeployScenario(prefix string) func(*testing.T, *samsatest.Cluster) {
	return func(t *testing.T, c *samsatest.Cluster) {
		bank := newFakeBank()
		d := c.Deploy(t, openPayments(bank.chargeOnce))
		samsatest.SeedKeyed(t, c, trips, "a")
		time.Sleep(3 * time.Second)
		d.Replace(t, openPayments(func(ride string) { bank.chargeOnce(prefix + ride) }))
		c.WaitIdle(t)
		require.Equal(t, 1, bank.count("a")+bank.count("v2/a"))
	}
}

// billingScenario has a cron job that bills a ride at the first slot after it, or with catchUp at any later one too.
func billingScenario(catchUp bool) func(*testing.T, *samsatest.Cluster) {
	return func(t *testing.T, c *samsatest.Cluster) {
		var stored, billed atomic.Bool
		var slots sync.Map
		began := time.Now()
		c.Deploy(t, func(client *samsa.Client) (samsatest.Service, error) {
			s, err := openPayments(func(string) { stored.Store(true) })(client)
			require.NoError(t, err)
			s.(*service.App).Cron("bill", "*/10 * * * *", func(_ context.Context, slot time.Time) error {
				if slots.Store(slot.Minute(), true); stored.Load() && (catchUp || slot.Sub(began) <= 10*time.Minute) {
					billed.Store(true)
				}
				return nil
			})
			return s, nil
		})
		samsatest.SeedKeyed(t, c, trips, "a")
		c.Advance(t, 35*time.Minute)
		require.True(t, billed.Load())
		var minutes []any
		for minute := range slots.Range {
			minutes = append(minutes, minute)
		}
		require.ElementsMatch(t, []any{10, 20, 30}, minutes)
	}
}

func TestSlowRestartPassesBuildsThatAgree(t *testing.T) {
	sample.Heavy(t)
	only(samsatest.Crash).Run(t, redeployScenario(""))
}

func TestOutageBesideCronJobKeepsItsSlots(t *testing.T) {
	sample.Heavy(t)
	only(samsatest.Outage).Run(t, billingScenario(true))
}

func TestLongOutageBesideCronJobKeepsItsSlots(t *testing.T) {
	sample.Heavy(t)
	e := only(samsatest.Outage)
	e.LongOutages = true
	e.Run(t, billingScenario(true))
}

func TestOnlyLongOutagesDelayTheWorkerOfACronJob(t *testing.T) {
	sample.Heavy(t)
	for _, long := range []bool{false, true} {
		var late atomic.Bool
		e := only(samsatest.Outage)
		e.LongOutages = long
		e.Run(t, func(t *testing.T, c *samsatest.Cluster) {
			var open atomic.Int64
			claims := service.JSON[time.Time]("claims", nil)
			c.Deploy(t, func(client *samsa.Client) (samsatest.Service, error) {
				s, err := openPayments(func(string) {})(client)
				require.NoError(t, err)
				app := s.(*service.App)
				app.Cron("poll", "*/2 * * * *", func(ctx context.Context, _ time.Time) error {
					open.Add(1)
					return claims.Send(ctx, app, time.Now())
				})
				service.Handle(app, "worker", claims, func(_ context.Context, claimed time.Time) error {
					open.Add(-1)
					if time.Since(claimed) > 5*time.Minute {
						late.Store(true)
					}
					return nil
				})
				return app, nil
			})
			c.Advance(t, 11*time.Minute)
			require.Zero(t, open.Load(), "the worker catches up within the Advance")
		})
		require.Equal(t, long, late.Load())
	}
}

// claimScenario has a handler whose claim expires after five minutes, beside a cron job that runs every minute.
func claimScenario(t *testing.T, c *samsatest.Cluster) {
	var late atomic.Bool
	expiry := time.Now().Add(5 * time.Minute)
	c.Deploy(t, func(client *samsa.Client) (samsatest.Service, error) {
		s, err := openPayments(func(string) { late.Store(time.Now().After(expiry)) })(client)
		require.NoError(t, err)
		s.(*service.App).Cron("poll", "* * * * *", func(context.Context, time.Time) error { return nil })
		return s, nil
	})
	samsatest.SeedKeyed(t, c, trips, "a")
	c.Advance(t, 8*time.Minute)
	require.False(t, late.Load())
}

func TestExploreWaitsForLockOutsideItsBubble(t *testing.T) {
	sample.SkipInPlainRun(t)
	var outside sync.Mutex
	outside.Lock()
	time.AfterFunc(5*time.Second, outside.Unlock)
	samsatest.Exploration{Runs: 1}.Run(t, func(t *testing.T, c *samsatest.Cluster) {
		bank := newFakeBank()
		c.Deploy(t, openPayments(func(ride string) {
			outside.Lock()
			defer outside.Unlock()
			bank.chargeOnce(ride)
		}))
		samsatest.SeedKeyed(t, c, trips, "a")
		c.WaitIdle(t)
		require.Equal(t, 1, bank.count("a"))
	})
}
