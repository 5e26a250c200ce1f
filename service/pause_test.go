package service

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
)

func TestMissingGrantPausesAHandlerAndIsNamed(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	grants := map[string]samsa.Grant{
		"handle inbox -group mail": {May: samsa.MayHandle, Name: "inbox", Group: "mail"},
		"state totals":             {May: samsa.MayKeepState, Name: "totals"},
		"send outbox":              {May: samsa.MaySend, Name: "outbox"},
		"schedule reminders":       {May: samsa.MaySchedule, Name: "reminders"},
		"cron report":              {May: samsa.MayRunCron, Name: "report"},
	}
	reminders := JSON[string]("reminders", nil)
	for missing := range grants {
		t.Run(missing, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := samsatest.Setup(t)
				admin, ctx := openFixture(t, Config{Client: c.Broker(1).Client()}), t.Context()
				give := func(g samsa.Grant) { g.Principal = "mailer"; require.NoError(t, admin.Client().Grant(ctx, g)) }
				for name, g := range grants {
					if name != missing {
						give(g)
					}
				}
				require.NoError(t, admin.Client().EnforceACLs(ctx, true))
				client, err := c.DialAs(ctx, "mailer")
				require.NoError(t, err)
				t.Cleanup(func() { client.Close() })
				app := openFixture(t, Config{Client: client})
				HandleState(app.App, "mail", inbox, JSONState[int]("totals"), func(ctx context.Context, v string, n *int) error {
					*n++
					return errors.Join(outbox.Send(ctx, app.App, v), reminders.Send(ctx, app.App, v, After(time.Second)))
				}, func(cfg *handle.Config) { cfg.Attempts = 1 })
				app.Cron("report", "4 0 * * *", func(ctx context.Context, _ time.Time) error { return outbox.Send(ctx, app.App, "report") })
				stop := app.goRun()
				require.NoError(t, inbox.Send(ctx, admin.App, "a"))
				time.Sleep(2 * time.Minute)
				command := "samsa acl grant mailer " + missing
				require.Contains(t, app.logged(), command)
				require.Contains(t, fmt.Sprint(app.problems()), command)

				give(grants[missing])
				time.Sleep(3 * time.Minute)
				require.Equal(t, []string{"a", "report"}, admin.values(outbox), app.logged())
				require.Equal(t, []string{"a"}, admin.values(reminders))
				require.Empty(t, app.problems())
				require.NoError(t, stop())
			})
		})
	}
}

func TestStoredTopicThatDoesNotFitPausesOnlyItsHandler(t *testing.T) {
	for _, obstacle := range []string{"mail.dead", "totals"} {
		synctest.Test(t, func(t *testing.T) {
			app, ctx := openFixture(t, Config{}), t.Context()
			require.NoError(t, app.Client().CreateTopic(ctx, samsa.TopicConfig{Name: obstacle})) // it is not compacted
			_, err := app.producer.Send(ctx, samsa.Record{Topic: obstacle, Value: []byte("in use")})
			require.NoError(t, err)
			send := func(prefix string) func(context.Context, string) error {
				return func(ctx context.Context, v string) error { return outbox.Send(ctx, app.App, prefix+v) }
			}
			HandleState(app.App, "mail", inbox, JSONState[int]("totals"), func(ctx context.Context, v string, _ *int) error { return send("mail ")(ctx, v) })
			Handle(app.App, "tax", inbox, send("tax "))
			stop := app.goRun()
			require.NoError(t, inbox.Send(ctx, app.App, "a"))
			time.Sleep(time.Minute)
			require.Equal(t, []string{"tax a"}, app.values(outbox))
			require.Regexp(t, "group mail .*"+obstacle, fmt.Sprint(app.problems()))

			require.NoError(t, app.Client().DeleteTopic(ctx, obstacle))
			time.Sleep(time.Minute)
			require.Equal(t, []string{"mail a", "tax a"}, app.values(outbox))
			require.Empty(t, app.problems())
			require.NoError(t, stop())
		})
	}
}

func TestStateOfAnotherGroupFailsRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		open := func(group string) *appFixture {
			app := openFixture(t, Config{Client: c.Client()})
			HandleState(app.App, group, inbox, JSONState[int]("totals"), func(context.Context, string, *int) error { return nil })
			return app
		}
		c.Go(t, open("mail").Run)
		c.WaitIdle(t)
		require.ErrorContains(t, open("tax").Run(t.Context()), `holds the state of group "mail"`)
	})
}

func TestRenamedCronJobRunsEachSlotOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		reader := openFixture(t, Config{Client: c.Client()})
		deploy := func(name, former string) (stop func()) {
			app := openFixture(t, Config{Client: c.Client()})
			app.Cron(name, "*/2 * * * *", func(ctx context.Context, slot time.Time) error {
				return outbox.Send(ctx, app.App, slot.Format("04 ")+name)
			}, func(cfg *handle.Config) { cfg.FormerGroup = former })
			return c.Go(t, app.Run)
		}
		stop := deploy("report", "")
		time.Sleep(3 * time.Minute)
		stopNext := deploy("digest", "report")
		time.Sleep(2 * time.Minute)
		stop()
		time.Sleep(2 * time.Minute)
		stopNext()
		time.Sleep(2 * time.Minute) // the rollback must make up for this slot
		deploy("report", "")
		time.Sleep(2 * time.Minute)
		want := []string{"02 report", "04 report", "06 digest", "08 report", "10 report"}
		require.Equal(t, want, reader.values(outbox))
	})
}

func TestRenamedCronJobRunsSlotThatPassedDuringDeploy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t, "idle")
		deploy := func(name, former string) (*appFixture, func()) {
			app := openFixture(t, Config{Client: c.Client()})
			app.Cron(name, "5 * * * *", func(ctx context.Context, slot time.Time) error {
				return outbox.Send(ctx, app.App, slot.Format("15:04 ")+name)
			}, func(cfg *handle.Config) { cfg.FormerGroup = former })
			return app, c.Go(t, app.Run)
		}
		_, stop := deploy("report", "")
		time.Sleep(time.Minute)
		stop()
		time.Sleep(5 * time.Minute)

		// This member delays the rename until the new job has written its first entry.
		member, err := c.Client().NewConsumer(samsa.ConsumerConfig{Group: "report", Topics: []string{"idle"}, Manual: true})
		require.NoError(t, err)
		go func() { _, _ = member.Poll(t.Context(), 1) }()
		time.Sleep(time.Second)
		app, _ := deploy("digest", "report")
		time.Sleep(10 * time.Second)
		require.NoError(t, member.Close())
		time.Sleep(time.Minute)
		require.Equal(t, []string{"00:05 digest"}, app.values(outbox))
	})
}
