package service

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
)

func TestTimerOfAnOverwrittenValueBecomesADeadLetter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		s := openScript(t, c, "x")
		stop := c.Go(t, s.Run)
		s.run("kept set x 1m", "overwritten set x 1m", "cleared count, set x 1m", "cleared clear x", "deleted set x 1m", "deleted delete")
		stop()
		require.NotContains(t, s.logged(), "level=WARN")
		c.Seed(t, "counts", samsatest.Record{Key: "overwritten", Value: "7"})

		s = openScript(t, c, "x")
		c.Go(t, s.Run)
		c.Advance(t, 2*time.Minute)
		require.Regexp(t, `^\[kept x \w+\]$`, fmt.Sprint(s.values(decisions)))
		letters := s.deadLetterErrors("script")
		require.Len(t, letters, 1)
		require.Contains(t, letters[0], `timer "x" is lost`)
		require.Contains(t, s.logged(), "first_key=overwritten")
	})
}

func TestProcessRefusesASecondStateBeforeItsFirstRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		c.Go(t, openScript(t, c).Run) // the state of another process is no obstacle
		c.WaitIdle(t)
		m := openMatching(t, c.Client())
		c.Go(t, m.Run)
		c.WaitIdle(t)

		other := openFixture(t, Config{Client: c.Client()})
		On(NewProcess(other.App, "matching", JSONState[int]("other")), inbox, nil, func(context.Context, string, *int) error { return nil })
		defer c.Go(t, other.Run)()
		time.Sleep(time.Minute)
		require.Contains(t, other.logged(), "give each process its own name")
		m.request(numbered("%d", 12)...)
		time.Sleep(noDriverTimeout + time.Minute)
		m.requireDecisions(numbered("%d canceled", 12)...)
	})
}

// Two programs can claim different states if they start at once, or if ACLs hide their claims from each other.
func TestTimerOfAnotherStateBecomesADeadLetter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		s := openScript(t, c, "x")
		c.Go(t, s.Run)
		s.run("own set x 1s")
		c.Advance(t, 2*time.Second)
		job := c.Collect(t, topics.TimerTopic("script"), 1)[0].Value
		c.Seed(t, topics.TimerTopic("script"), samsatest.Record{Key: "foreign", Value: strings.Replace(job, "counts", "other", 1)})
		c.Advance(t, time.Second)
		require.Contains(t, fmt.Sprint(s.deadLetterErrors("script")), `the timer is in state "other"`)
	})
}
