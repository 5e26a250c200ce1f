package samsatest_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
)

// serialRetries has one run for each call of a handler. Its timeout is beyond the reach of a busy machine.
var serialRetries = samsatest.Exploration{
	RealTime: true,
	Parallel: 1,
	Runs:     2,
	Skip:     only(samsatest.Retry).Skip,
	Cluster:  samsatest.Config{Timeout: 10 * time.Minute},
}

// pausedScenario handles two records, and counts its calls. In the listed ones, it is paused and then calls fail.
func pausedScenario(calls *int, fail func(*testing.T, *samsatest.Cluster), paused ...int) func(*testing.T, *samsatest.Cluster) {
	return func(t *testing.T, c *samsatest.Cluster) {
		*calls++
		if slices.Contains(paused, *calls) {
			c.BeginWithPause(time.Minute)
			fail(t, c)
			t.Error("the scenario has reached its assertions")
		}
		paymentScenario((*fakeBank).chargeOnce, "a", "b")(t, c)
	}
}

func failCall(t *testing.T, c *samsatest.Cluster) { c.Collect(t, "rides", -1) }

func failFirstInstance(t *testing.T, c *samsatest.Cluster) {
	failures := make(chan error, 1)
	failures <- errors.New("i/o timeout")
	close(failures)
	c.Deploy(t, func(*samsa.Client) (samsatest.Service, error) {
		return samsatest.ServiceFunc(func(context.Context) error { return nil }), <-failures
	})
}

func panicInService(t *testing.T, c *samsatest.Cluster) {
	c.Deploy(t, func(*samsa.Client) (samsatest.Service, error) { panic("nil map") })
}

var failingInRealTime = map[string]failingExploration{
	"inconclusive_baseline": {serialRetries, pausedScenario(new(int), failFirstInstance, 1, 2, 3, 4), "inconclusive in 4 attempts"},
	"inconclusive_faults":   {serialRetries, pausedScenario(new(int), failFirstInstance, 3, 4, 5, 6), "inconclusive in 4 attempts"},
	"panic_after_pause":     {serialRetries, pausedScenario(new(int), panicInService, 1), "the machine was busy"},
}

func TestExploreRepeatsAnInconclusiveRun(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	for name, fail := range map[string]func(*testing.T, *samsatest.Cluster){"call": failCall, "service": failFirstInstance} {
		t.Run(name, func(t *testing.T) {
			// A run without faults passes at the second attempt, and one with a fault at the fourth.
			calls := 0
			serialRetries.Run(t, pausedScenario(&calls, fail, 1, 4, 5, 6))
			require.Equal(t, 8, calls)
		})
	}
}
