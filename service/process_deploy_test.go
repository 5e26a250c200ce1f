package service

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/health"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
	"github.com/samsalog/samsa/service/jobs"
)

// These register the builds of a service that copies inbox to outbox. The model in
// internal/test/servicelife covers each rule of package deploy.

func relayAsHandler(f *appFixture) *appFixture {
	f.Sends(outbox)
	Handle(f.App, "relay", inbox, func(ctx context.Context, v string) error { return outbox.Send(ctx, f.App, v) })
	return f
}

func relayAsProcess(f *appFixture) *appFixture {
	f.Sends(outbox)
	p := NewProcess(f.App, "relay", JSONState[int]("relayed"))
	On(p, inbox, nil, func(ctx context.Context, v string, count *int) error {
		time.Sleep(200 * time.Millisecond)
		*count++
		return outbox.Send(ctx, f.App, v)
	})
	p.ExpireAfter(24 * time.Hour)
	return f
}

func (f *appFixture) sendToInbox(values ...string) []string {
	for _, v := range values {
		require.NoError(f.t, inbox.Send(f.t.Context(), f.App, v))
	}
	return values
}

func TestHandlerAndProcessTakeOverWithoutAnOperator(t *testing.T) {
	sample.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		var sent []string
		for i, build := range []func(*appFixture) *appFixture{relayAsHandler, relayAsProcess, relayAsHandler, relayAsProcess} {
			f := build(openFixture(t, Config{Client: c.Client()}))
			stop := c.Go(t, f.Run)
			sent = append(sent, f.sendToInbox(numbered(fmt.Sprint(i, " early %d"), 8)...)...)
			c.WaitIdle(t)
			require.ElementsMatch(t, sent, f.values(outbox), f.logged())

			time.Sleep(10 * time.Second)
			for _, g := range health.Check(t.Context(), health.Config{Client: c.Client()}).Groups {
				require.Zero(t, g.Lag, "retired commits are no lag of %s", g.Name)
			}
			sent = append(sent, f.sendToInbox(numbered(fmt.Sprint(i, " late %d"), 64)...)...)
			time.Sleep(100 * time.Millisecond) // the inbox has unread records
			stop()
			require.NotContains(t, f.logged(), "level=ERROR")
		}
	})
}

func TestHandoverNamesTheGrantsOfTheFormerKind(t *testing.T) {
	sample.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		f := newGrantFixture(t)
		handlerGrants := relayAsHandler(openFixture(t, Config{Client: f.Client()})).Grants("")
		processGrants := relayAsProcess(openFixture(t, Config{Client: f.Client()})).Grants("")
		run := func(app *appFixture, value string) string {
			stop := app.goRun()
			f.sendToInbox(value)
			time.Sleep(20 * time.Second)
			require.NoError(t, stop())
			return app.logged()
		}
		run(relayAsHandler(f.openAs("old", handlerGrants...)), "a")
		denied := openFixture(t, Config{Client: f.openAs("new", processGrants...).Client()})
		require.Contains(t, run(relayAsProcess(denied), "b"), "keep the grants of the former handler")
		run(relayAsProcess(f.openAs("new", handlerGrants...)), "c")
		require.Contains(t, run(relayAsHandler(f.openAs("old")), "d"), "may not be read")
		require.Equal(t, []string{"a", "b", "c"}, f.values(outbox))
		run(relayAsHandler(f.openAs("new")), "e")
		require.Equal(t, []string{"a", "b", "c", "d", "e"}, f.values(outbox))
	})
}

func TestHandlerFindsATimerOnItsWayToTheProcess(t *testing.T) {
	sample.Heavy(t)
	for _, heldBy := range []string{"script.inputs", "script.timers", "script"} {
		synctest.Test(t, func(t *testing.T) {
			c := samsatest.Setup(t)
			s := openScript(t, c, "x")
			stop := c.Go(t, s.Run)
			s.run("k set x 1m")
			require.NoError(t, jobs.Pause(t.Context(), c.Client(), heldBy))
			if heldBy == "script.inputs" { // the timer waits for this record
				require.NoError(t, scriptCommands.Send(t.Context(), s.App, "k count"))
			}
			time.Sleep(10 * time.Minute)
			stop()
			require.NoError(t, jobs.Resume(t.Context(), c.Client(), heldBy))

			f := openFixture(t, Config{Client: c.Client()})
			Handle(f.App, "script", scriptCommands, ignoreValue)
			defer c.Go(t, f.Run)()
			time.Sleep(time.Minute)
			require.Contains(t, f.logged(), "has pending timers", heldBy)
		})
	}
}

func TestDescriptorWarnsOncePerChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		group := c.Client().Group("count")
		warningsOf := func(state string) int {
			f := openFixture(t, Config{Client: c.Client()})
			HandleState(f.App, "count", inbox, JSONState[int](state), func(_ context.Context, _ string, n *int) error {
				*n++
				return nil
			})
			defer c.Go(t, f.Run)()
			f.sendToInbox("k")
			c.WaitIdle(t)
			return strings.Count(f.logged(), "state renamed")
		}
		require.Equal(t, 0, warningsOf("a"))
		require.Equal(t, 1, warningsOf("b"))
		require.Equal(t, 0, warningsOf("b"))
		require.NoError(t, group.Reset(t.Context(), samsa.StartLatest))
		require.Equal(t, 1, warningsOf("a"), "a reset keeps the descriptor")
		require.NoError(t, group.Reset(t.Context(), samsa.StartEarliest, topics.RequeueTopic("count")))
		require.Equal(t, 1, warningsOf("c"), "without a descriptor, the claims show the former state")
		require.NoError(t, group.Delete(t.Context()))
		require.Equal(t, 0, warningsOf("d"), "the descriptor is deleted with its group")
	})
}

func TestMembersWithDifferentTopicsAreNoChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		var all []*appFixture
		for _, topic := range []Topic[string]{inbox, outbox, outbox, inbox, outbox} {
			f := openFixture(t, Config{Client: c.Client()})
			Handle(f.App, "mail", topic, ignoreValue)
			c.Go(t, f.Run)
			c.WaitIdle(t)
			all = append(all, f)
		}
		require.NoError(t, all[0].Close())
		time.Sleep(time.Minute)
		for _, f := range all {
			require.NotContains(t, f.logged(), "input removed")
		}
	})
}

func TestHandlerFindsATimerBehindManyExpiries(t *testing.T) {
	sample.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		s := openScript(t, c, "x")
		s.process.ExpireAfter(time.Hour)
		stop := c.Go(t, s.Run)
		s.run("k set x 48h")
		s.run(numbered("%d count", jobtable.MaxUpcoming)...)
		stop()

		f := openFixture(t, Config{Client: c.Client()})
		Handle(f.App, "script", scriptCommands, ignoreValue)
		defer c.Go(t, f.Run)()
		time.Sleep(10 * time.Second)
		require.Contains(t, f.logged(), "has pending timers")
	})
}

func TestPlainConsumerWarnsOfARetiredCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := openFixture(t, Config{})
		f.sendToInbox("a")
		pos := samsa.Position{Topic: "inbox", Metadata: deploy.Retire("")}
		require.NoError(t, f.Client().Group("relay").Commit(t.Context(), pos))
		consumer, err := f.Client().NewConsumer(samsa.ConsumerConfig{Group: "relay", Topics: []string{"inbox"}})
		require.NoError(t, err)
		defer consumer.Close()
		_, err = consumer.Poll(t.Context(), 1)
		require.NoError(t, err)
		require.Contains(t, f.logged(), "repeats the records of a process")
	})
}
