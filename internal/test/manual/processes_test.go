package manual

import (
	"testing"

	"github.com/samsalog/samsa/internal/test/sample"
)

// matchingTest is completed by the first Go block of the page about processes.
const matchingTest = `package page

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
)

func TestMatching(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		app, err := service.Open(t.Context(), service.Config{Client: c.Client()})
		require.NoError(t, err)
		addMatching(app)
		c.Go(t, app.Run)
		request := func(wait time.Duration) {
			samsatest.SeedKeyed(t, c, requested, Request{"early", "ann"}, Request{"in time", "bob"}, Request{"late", "cy"})
			c.Advance(t, wait)
		}
		accept := func(ride string) {
			samsatest.SeedKeyed(t, c, accepted, Acceptance{ride, "dee"})
			c.WaitIdle(t)
		}

		accept("early")
		request(time.Minute)
		accept("in time")
		request(90 * time.Second) // must not move the deadline
		accept("late")
		request(time.Hour)
		want := []Ride{{"ann", "dee", true}, {"bob", "dee", true}, {"cy", "", true}}
		require.ElementsMatch(t, want, samsatest.CollectKeyed(t, c, decided, 0))
	})
}
`

func TestProcessOfTheManualDecidesEachRideOnce(t *testing.T) {
	sample.SkipInPlainRun(t)
	requireFirstBlockPasses(t, "processes.md", matchingTest, "TestMatching")
}
