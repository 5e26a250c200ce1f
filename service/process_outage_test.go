package service

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
)

func TestEachFunctionOfAProcessWaitsForItsOwnOutage(t *testing.T) {
	sample.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		s := registerScript(openFixture(t, Config{Client: c.Client()}), c, []string{"works"}, MaxOutage(time.Hour))
		charge := func(ctx context.Context, key string, _ *int) error {
			if time.Since(s.began) < 30*time.Minute {
				return errPlanned
			}
			return decisions.Send(ctx, s.App, key)
		}
		s.process.OnTimer("charge", charge)
		On(s.process, inbox, nil, charge)
		c.Go(t, s.Run)
		samsatest.SeedKeyed(t, c, scriptCommands, "timer set charge 1s")
		samsatest.SeedKeyed(t, c, inbox, "input")
		for range 9 {
			// The job of a cleared timer succeeds without calling its function.
			samsatest.SeedKeyed(t, c, scriptCommands, "other set works 1s, set charge 1m", "other clear charge")
			c.Advance(t, 5*time.Minute)
		}
		require.Empty(t, s.deadLetterErrors("script"))
		require.Subset(t, s.values(decisions), []string{"timer", "input"})
	})
}
