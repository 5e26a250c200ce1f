package service

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
	"github.com/samsalog/samsa/service/jobs"
)

// A grantFixture is a cluster that enforces ACLs. The embedded App is exempt from them, and does not run.
type grantFixture struct {
	*appFixture
	cluster *samsatest.Cluster
}

func newGrantFixture(t *testing.T) grantFixture {
	c := samsatest.Start(t, 3)
	require.NoError(t, c.Broker(1).Client().EnforceACLs(t.Context(), true))
	return grantFixture{openFixture(t, Config{Client: c.Broker(1).Client()}), c}
}

// openAs gives grants to a principal, and returns an App that has dialled the cluster with that name.
func (f grantFixture) openAs(principal string, grants ...samsa.Grant) *appFixture {
	for _, g := range grants {
		g.Principal = principal
		require.NoError(f.t, f.Client().Grant(f.t.Context(), g))
	}
	client, err := f.cluster.DialAs(f.t.Context(), principal)
	require.NoError(f.t, err)
	f.t.Cleanup(func() { client.Close() })
	app := openFixture(f.t, Config{Client: client})
	f.t.Cleanup(func() { require.NotContains(f.t, app.logged(), "lacks the permission") })
	return app
}

func (f *appFixture) requeueOnlyDeadLetter(group string) {
	var letters []handle.Letter
	for l, err := range handle.Letters(f.t.Context(), f.Client(), group) {
		require.NoError(f.t, err)
		letters = append(letters, l)
	}
	require.Len(f.t, letters, 1, f.logged())
	require.NoError(f.t, handle.SendBack(f.t.Context(), f.Client(), group, letters...))
}

func TestHandleGrantCoversTheLifeOfAGroup(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	type handler = func(context.Context, string) error
	runPackageHandle := func(source string) func(*appFixture, handler) {
		return func(app *appFixture, fn handler) {
			app.registerGroup("mail", func(ctx context.Context) error {
				return handle.Run(ctx, app.Client(), handle.Config{Group: "mail", Topics: []string{source}, Logger: app.logger},
					func(ctx context.Context, rec samsa.Record) error { return fn(ctx, string(rec.Key)) })
			})
		}
	}
	for name, c := range map[string]struct {
		source   string
		register func(*appFixture, handler)
	}{
		"App":     {"inbox", func(app *appFixture, fn handler) { Handle(app.App, "mail", inbox, fn) }},
		"handle":  {"inbox", runPackageHandle("inbox")},
		"pattern": {"in**", runPackageHandle("in*")},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f, ctx := newGrantFixture(t), t.Context()
				start := func(failures map[string]error) (*appFixture, func() error) {
					app := f.openAs("mailer", samsa.Grant{May: samsa.MayHandle, Name: c.source, Group: "mail"}, samsa.Grant{May: samsa.MaySend, Name: "outbox"})
					c.register(app, func(ctx context.Context, v string) error {
						return errors.Join(outbox.Send(ctx, app.App, v), failures[v])
					})
					stop := app.goRun()
					time.Sleep(10 * time.Second)
					return app, stop
				}
				_, stop := start(map[string]error{"dead": handle.Permanent(errors.New("no mailbox")), "retry": errors.New("busy"), "later": handle.Later(48*time.Hour, nil)})
				shop := f.openAs("shop", samsa.Grant{May: samsa.MaySend, Name: "inbox"})
				for _, v := range []string{"plain", "dead", "retry", "later"} {
					require.NoError(t, inbox.Send(ctx, shop.App, v))
				}
				time.Sleep(time.Minute)
				require.Equal(t, []string{"plain"}, f.values(outbox))
				require.NoError(t, stop())
				require.NoError(t, f.cluster.Kill(2))
				require.NoError(t, f.cluster.Restart(ctx, 2))

				mailer, stop := start(nil)
				mailer.requeueOnlyDeadLetter("mail")
				time.Sleep(3 * time.Minute)
				left, err := jobs.List(ctx, mailer.Client(), "mail", jobs.Query{})
				require.NoError(t, err)
				require.Empty(t, left.Incomplete)
				require.Len(t, left.Jobs, 1)
				_, err = jobs.RunNow(ctx, mailer.Client(), "mail", left.Jobs[0].Ref)
				require.NoError(t, err)
				f.cluster.WaitIdle(t)
				require.Equal(t, []string{"dead", "later", "plain", "retry"}, f.values(outbox))
				require.Subset(t, unexported.KnownTopics(f.Client()), []string{topics.WaitTopic("mail", "inbox"), topics.ControlTopic("mail")})
				require.ErrorIs(t, inbox.Send(ctx, mailer.App, "forged"), samsa.ErrDenied)
				require.NoError(t, stop())

				other := f.openAs("other", samsa.Grant{May: samsa.MayHandle, Name: c.source, Group: "mai"}).Client()
				require.Equal(t, []string{"inbox"}, unexported.KnownTopics(other))
				for _, name := range slices.DeleteFunc(unexported.KnownTopics(f.Client()), func(name string) bool { return name == "inbox" }) {
					_, err := other.Topic(name).Info(ctx)
					require.ErrorIs(t, err, samsa.ErrDenied, name)
				}
				require.ErrorIs(t, handle.Run(ctx, other, handle.Config{Group: "mail", Topics: []string{"inbox"}}, func(context.Context, samsa.Record) error { return nil }), samsa.ErrDenied)
			})
		})
	}
}

func TestScheduleGrantCoversSendingAndDeliveringJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, ctx, schedule := newGrantFixture(t), t.Context(), samsa.Grant{May: samsa.MaySchedule, Name: "inbox"}
		shop := f.openAs("shop", schedule)
		for range 2 {
			require.NoError(t, inbox.Send(ctx, shop.App, "once", ID("a")))
		}
		require.NoError(t, inbox.Send(ctx, shop.App, "later", After(time.Minute)))
		require.NoError(t, inbox.Send(ctx, shop.App, "never", ID("b"), After(time.Minute)))
		inTime, err := inbox.Cancel(ctx, shop.App, "b")
		require.True(t, inTime, err)
		require.NoError(t, shop.Close())

		mailer := f.openAs("mailer", schedule, samsa.Grant{May: samsa.MayHandle, Name: "inbox", Group: "mail"})
		Handle(mailer.App, "mail", inbox, ignoreValue)
		stop := mailer.goRun()
		time.Sleep(4 * time.Minute)
		require.NoError(t, stop())
		require.Equal(t, []string{"later", "once"}, f.values(inbox))
		require.ErrorIs(t, inbox.Send(ctx, f.openAs("plain", samsa.Grant{May: samsa.MaySend, Name: "inbox"}).App, "x", ID("c")), samsa.ErrDenied)
	})
}

func TestCronGrantCoversARecurringJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newGrantFixture(t)
		var runs atomic.Int32
		for range 2 {
			app := f.openAs("reporter", samsa.Grant{May: samsa.MayRunCron, Name: "report"})
			app.Cron("report", "* * * * *", func(context.Context, time.Time) error { runs.Add(1); return nil })
			stop := app.goRun()
			time.Sleep(70 * time.Second)
			require.NoError(t, stop())
		}
		require.EqualValues(t, 2, runs.Load())
	})
}

func TestStateGrantCoversRequeueAndRenaming(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, ctx, totals := newGrantFixture(t), t.Context(), JSONState[int]("totals")
		reader := f.openAs("reader", samsa.Grant{May: samsa.MayConsume, Name: "totals"})
		former := ""
		for i, group := range []string{"count", "sum", "sum"} {
			total, _, err := totals.Get(ctx, reader.App, "a")
			require.NoError(t, err)
			require.Equal(t, i, total)

			app := f.openAs("counter", samsa.Grant{May: samsa.MayHandle, Name: "inbox", Group: group}, samsa.Grant{May: samsa.MayKeepState, Name: "totals"})
			var failed atomic.Bool
			HandleState(app.App, group, inbox, totals, func(_ context.Context, _ string, n *int) error {
				if *n++; !failed.Swap(true) {
					return handle.Permanent(errors.New("not yet"))
				}
				return nil
			}, func(cfg *handle.Config) { cfg.FormerGroup = former })
			stop := app.goRun()
			require.NoError(t, inbox.Send(ctx, f.App, "a"))
			time.Sleep(20 * time.Second)
			app.requeueOnlyDeadLetter(group)
			time.Sleep(20 * time.Second)
			require.NoError(t, stop())
			former = "count"
		}
	})
}

func TestHandlersContinueOnceARevokedGrantReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, ctx := newGrantFixture(t), t.Context()
		grant := samsa.Grant{Principal: "ANONYMOUS", May: samsa.MayHandle, Name: "inbox", Group: "mail"}
		require.NoError(t, f.Client().Grant(ctx, grant, samsa.Grant{Principal: "ANONYMOUS", May: samsa.MaySend, Name: "outbox"}))
		app, due := openFixture(t, Config{Client: f.cluster.Client()}), time.Now().Add(time.Minute)
		Handle(app.App, "mail", inbox, func(ctx context.Context, v string) error {
			if wait := time.Until(due); wait > 0 {
				return handle.Later(wait, nil)
			}
			return outbox.Send(ctx, app.App, v)
		})
		stop := app.goRun()
		require.NoError(t, inbox.Send(ctx, f.App, "before"))
		time.Sleep(30 * time.Second)
		require.NoError(t, f.Client().Revoke(ctx, grant))
		require.NoError(t, inbox.Send(ctx, f.App, "during"))
		time.Sleep(time.Minute)
		require.Empty(t, f.values(outbox))
		require.NoError(t, f.Client().Grant(ctx, grant))
		time.Sleep(time.Minute)
		require.NoError(t, stop())
		require.Equal(t, []string{"before", "during"}, f.values(outbox), app.logged())
	})
}

// problems returns the findings of a health check by the App's client.
func (f *appFixture) problems() []health.Problem {
	return health.Check(f.t.Context(), health.Config{Client: f.Client()}).Problems
}

func TestAppWithOnlyItsGrantsReportsNoProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, ctx := newGrantFixture(t), t.Context()
		Handle(f.App, "mail", inbox, func(context.Context, string) error { return handle.Permanent(errors.New("no mailbox")) })
		HandleState(f.App, "count", outbox, JSONState[int]("totals"), func(_ context.Context, _ string, n *int) error { *n++; return nil })
		f.Cron("report", "0 0 1 1 *", func(context.Context, time.Time) error { return nil })
		stop := f.goRun()
		require.NoError(t, inbox.Send(ctx, f.App, "dead"))
		require.NoError(t, inbox.Send(ctx, f.App, "later", After(time.Hour)))
		require.NoError(t, f.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "unused"}))
		time.Sleep(30 * time.Second)
		for i, grants := range [][]samsa.Grant{
			{{May: samsa.MaySend, Name: "inbox"}},
			{{May: samsa.MaySend, Name: "**"}},
			{{May: samsa.MaySchedule, Name: "inbox"}},
			{{May: samsa.MayConsume, Name: "totals"}},
			{{May: samsa.MayConsume, Name: "**"}},
			{{May: samsa.MayConsume, Name: "inbox", Group: "mail"}, {May: samsa.MaySend, Name: "mail.**"}},
			{{May: samsa.MayHandle, Name: "outbox", Group: "count"}, {May: samsa.MayKeepState, Name: "totals"}},
			{{May: samsa.MayRunCron, Name: "report"}},
		} {
			app := f.openAs(fmt.Sprint("app", i), grants...)
			require.Empty(t, app.problems(), grants)
			require.NotRegexp(t, `kind="unchecked".*} [1-9]`, app.get("metrics").Body.String(), grants)
			require.NotContains(t, app.get("").Body.String(), "samsa acl", grants)
		}
		require.NoError(t, stop())
	})
}

func TestDeniedTopicKeepsItsJobsFromListingsAndBackups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, ctx := newGrantFixture(t), t.Context()
		Handle(f.App, "mail", inbox, ignoreValue)
		stop := f.goRun()
		require.NoError(t, inbox.Send(ctx, f.App, "secret", ID("a"), After(time.Hour)))
		time.Sleep(20 * time.Second)
		ann := f.openAs("ann", samsa.Grant{May: samsa.MayConsume, Name: "**", Group: "mail"}).Client()
		require.NoError(t, f.Client().CreateACLs(ctx,
			samsa.ACL{Principal: "ann", Operation: samsa.ACLAlter, Resource: samsa.ResourceCluster},
			samsa.ACL{Principal: "ann", Operation: samsa.ACLDescribe, Resource: samsa.ResourceGroup, Name: "*"}))
		list := func() (jobs.Page, error) { return jobs.List(ctx, ann, "mail", jobs.Query{}) }
		backUp := func() error {
			_, err := backup.Once(ctx, ann, storetest.Memory(), backup.Config{Topics: []string{topics.JobTableTopic("inbox")}})
			return err
		}
		listed, err := list()
		require.NoError(t, errors.Join(err, backUp()))
		require.Len(t, listed.Jobs, 1)

		require.NoError(t, f.Client().CreateACLs(ctx, samsa.ACL{Principal: "ann", Operation: samsa.ACLRead, Resource: samsa.ResourceTopic, Name: "inbox", Deny: true}))
		listed, err = list()
		require.NoError(t, err)
		require.Empty(t, listed.Jobs)
		require.Contains(t, fmt.Sprint(listed.Incomplete), `lacks the permission Read on topic "inbox"`)
		require.ErrorIs(t, backUp(), samsa.ErrDenied)
		require.NoError(t, stop())
	})
}

func TestHandleGrantSeesJobsButLeavesTheirDeliveryToOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, ctx := newGrantFixture(t), t.Context()
		mailer := f.openAs("mailer", samsa.Grant{May: samsa.MayHandle, Name: "inbox", Group: "mail"})
		var handled atomic.Int32
		Handle(mailer.App, "mail", inbox, func(context.Context, string) error { handled.Add(1); return nil })
		stop := mailer.goRun()
		shop := f.openAs("shop", samsa.Grant{May: samsa.MaySchedule, Name: "inbox"})
		require.NoError(t, inbox.Send(ctx, shop.App, "now", ID("a")))
		require.NoError(t, inbox.Send(ctx, shop.App, "later", ID("b"), After(time.Minute)))
		time.Sleep(20 * time.Second)
		f.cluster.WaitIdle(t)
		require.EqualValues(t, 1, handled.Load())
		require.Empty(t, mailer.problems())
		for _, path := range []string{"ready", "metrics", ""} {
			mailer.requireGet(path, http.StatusOK, "")
		}
		counts, err := jobs.Count(ctx, mailer.Client(), "mail")
		require.NoError(t, err)
		require.Equal(t, jobs.Counts{Scheduled: 1}, counts)
		listed, err := jobs.List(ctx, mailer.Client(), "mail", jobs.Query{})
		require.NoError(t, err)
		_, err = jobs.RunNow(ctx, mailer.Client(), "mail", listed.Jobs[0].Ref)
		require.ErrorIs(t, err, samsa.ErrDenied)

		require.NoError(t, shop.Close())
		time.Sleep(7 * time.Minute)
		for _, problems := range [][]health.Problem{f.problems(), mailer.problems()} {
			require.Len(t, problems, 1)
			require.Contains(t, problems[0].Remedy, "samsa acl grant PRINCIPAL schedule inbox")
		}
		require.Equal(t, 1, strings.Count(mailer.logged(), "jobs left to other processes"))
		require.NoError(t, f.Client().Grant(ctx, samsa.Grant{Principal: "mailer", May: samsa.MaySchedule, Name: "inbox"}))
		time.Sleep(20 * time.Second)
		require.EqualValues(t, 2, handled.Load())
		require.NoError(t, stop())
		require.NotRegexp(t, "level=(WARN|ERROR)", mailer.logged())
	})
}

func TestDeniedSchedulerDeliversSoonAfterAGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, ctx := newGrantFixture(t), t.Context()
		shop := f.openAs("shop", samsa.Grant{May: samsa.MaySchedule, Name: "inbox"})
		require.NoError(t, inbox.Send(ctx, shop.App, "later", After(time.Minute)))
		require.NoError(t, shop.Close())
		require.NoError(t, f.Client().Grant(ctx, samsa.Grant{Principal: "ANONYMOUS", May: samsa.MayConsume, Name: "**"}))
		stop := openFixture(t, Config{Client: f.cluster.Client()}).goRun()
		time.Sleep(4 * time.Minute)
		require.Empty(t, f.values(inbox))
		require.NoError(t, f.Client().Grant(ctx, samsa.Grant{Principal: "ANONYMOUS", May: samsa.MaySchedule, Name: "inbox"}))
		time.Sleep(20 * time.Second)
		require.Equal(t, []string{"later"}, f.values(inbox))
		require.NoError(t, stop())
	})
}

// The sender delivers the jobs at first, but may not check which of them are finished.
func TestGrantsOfAppsSufficeForUniqueIDs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, unique := newGrantFixture(t), outbox.UniqueUntilHandled("mail")
		schedule, handles := samsa.Grant{May: samsa.MaySchedule, Name: "outbox"}, samsa.Grant{May: samsa.MayHandle, Name: "outbox", Group: "mail"}
		sender := f.openAs("sender", schedule)
		require.NoError(t, unique.Send(t.Context(), sender.App, "a", ID("reported")))

		var calls atomic.Int32
		worker := f.openAs("worker", handles)
		Handle(worker.App, "mail", unique, func(ctx context.Context, value string) error {
			calls.Add(1)
			return nil
		})
		require.Contains(t, worker.Grants(""), schedule)
		stop := worker.goRun()
		time.Sleep(time.Minute)
		require.Zero(t, calls.Load())
		require.Contains(t, worker.logged(), "schedule outbox")
		schedule.Principal = "worker"
		require.NoError(t, f.Client().Grant(t.Context(), schedule))
		status, err := unique.Wait(t.Context(), sender.App, "reported")
		require.NoError(t, err)
		require.Equal(t, JobDone, status)
		require.NoError(t, stop())
		worker.log.Reset()

		require.NoError(t, unique.Send(t.Context(), sender.App, "b", ID("unreported")))
		earlierBuild := f.openAs("worker")
		Handle(earlierBuild.App, "mail", outbox, ignoreValue)
		defer earlierBuild.goRun()()
		time.Sleep(time.Hour)
		_, err = unique.Status(t.Context(), sender.App, "unreported")
		require.ErrorIs(t, err, ErrUnknownJob)
		require.Contains(t, sender.logged(), "IDs of queued jobs not checked")
		require.NoError(t, sender.Close())
		sender.log.Reset()
	})
}
