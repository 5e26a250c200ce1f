package blackbox

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/jobs"
)

var (
	plainActions = service.JSON[string]("actions", nil).With(samsa.TopicConfig{Partitions: 1})
	actions      = plainActions.UniqueUntilHandled("commit")
)

// A claimFixture has an App that only sends. Each job's value is its ID, and says what its handler does.
type claimFixture struct {
	*fixture
	app      *service.App
	repaired atomic.Bool // no job fails any more
}

func runClaims(t *testing.T, test func(*claimFixture)) {
	run(t, func(f *fixture) {
		c := &claimFixture{fixture: f}
		c.app = c.open()
		test(c)
	})
}

func (f *claimFixture) open() *service.App {
	app, err := service.Open(f.ctx, service.Config{Client: f.client, Logger: slog.New(slog.NewTextHandler(f, nil))})
	f.NoError(err)
	f.t.Cleanup(func() { _ = app.Close() })
	return app
}

// act fails for good if the value starts with "dead", waits for a day if with "later", and hangs if with "hang".
func (f *claimFixture) act(ctx context.Context, value string) error {
	rec, _ := handle.Current(ctx)
	switch {
	case strings.HasPrefix(value, "dead") && !f.repaired.Load():
		return handle.Permanent(errors.New("rejected"))
	case strings.HasPrefix(value, "later") && time.Since(rec.Time) < day:
		return handle.Later(day, nil)
	case strings.HasPrefix(value, "hang"):
		sleep.For(ctx, day)
	}
	return ctx.Err()
}

func (f *claimFixture) handle(group string, t service.Topic[string], options ...service.HandlerOption) (stop func()) {
	app := f.open()
	service.Handle(app, group, t, f.act, options...)
	defer time.Sleep(10 * time.Second)
	return f.cluster.Go(f.t, app.Run)
}

func (f *claimFixture) trySend(id string, options ...service.SendOption) error {
	return actions.Send(f.ctx, f.app, id, append(options, service.ID(id), service.RejectRepeat())...)
}

// requireStatus takes "" for an unknown job.
func (f *claimFixture) requireStatus(id string, want service.JobStatus) {
	f.t.Helper()
	got, err := actions.Status(f.ctx, f.app, id)
	if want == "" {
		f.ErrorIs(err, service.ErrUnknownJob, "%s is %s", id, got)
		return
	}
	f.NoError(err, id)
	f.Equal(want, got, id)
}

// goWait starts Wait, and returns a function that returns its status or error.
func (f *claimFixture) goWait(id string) (result func() string) {
	done := make(chan string, 1)
	go func() {
		status, err := actions.Wait(f.ctx, f.app, id)
		if err != nil {
			status = service.JobStatus(err.Error())
		}
		done <- string(status)
	}()
	time.Sleep(time.Second)
	return func() string {
		select {
		case text := <-done:
			return text
		case <-time.After(1500 * time.Millisecond):
			return "still waiting"
		}
	}
}

// forgetRename deletes the record of the new name of "commit", which a handler with state does not leave.
func (f *claimFixture) forgetRename() {
	time.Sleep(time.Minute)
	f.NoError(f.client.DeleteTopic(f.ctx, topics.DeadLetterTopic("commit")))
}

func TestIDIsInUseUntilItsJobHasEnded(t *testing.T) {
	sample.Heavy(t)
	runClaims(t, func(f *claimFixture) {
		f.requireStatus("ok", "")
		f.NoError(f.trySend("ok", service.After(time.Minute)))
		f.NoError(f.trySend("dead"))
		f.NoError(f.trySend("later"))
		f.requireStatus("ok", service.JobScheduled)
		result := f.goWait("ok")
		time.Sleep(3 * time.Hour) // no handler runs
		for _, id := range []string{"ok", "dead", "later"} {
			f.requireStatus(id, service.JobQueued)
			f.ErrorIs(f.trySend(id), service.ErrRepeatedJob)
		}
		f.Contains(f.logged(), "IDs stay in use for a group that has no progress")

		f.handle("commit", actions)
		f.Equal("done", result())
		f.requireStatus("dead", service.JobDead)
		f.NoError(f.trySend("ok"))
		time.Sleep(59 * time.Minute)
		f.requireStatus("ok", service.JobDone)
		time.Sleep(20 * time.Hour)
		f.requireStatus("ok", "")
		f.ErrorIs(f.trySend("later"), service.ErrRepeatedJob)
		status, err := actions.Wait(f.ctx, f.app, "later")
		f.NoError(err)
		f.Equal(service.JobDone, status)
	})
}

func TestOtherGroupEndsNoJob(t *testing.T) {
	runClaims(t, func(f *claimFixture) {
		f.handle("commit", actions)()
		f.handle("audit", actions)
		f.NoError(f.trySend("ok"))
		f.NoError(f.trySend("later"))
		time.Sleep(time.Minute)
		_, err := jobs.Cancel(f.ctx, f.client, "audit", jobs.ByID("actions", "later"))
		f.NoError(err)
		time.Sleep(2 * time.Hour)
		f.requireStatus("ok", service.JobQueued)
		f.requireStatus("later", service.JobQueued)
	})
}

func TestCancellationAndDeadLettersKeepTheirOutcome(t *testing.T) {
	runClaims(t, func(f *claimFixture) {
		f.handle("commit", actions)
		f.handle("audit", actions)
		f.NoError(f.trySend("scheduled", service.After(day)))
		for _, id := range []string{"later", "hang", "dead1", "dead2"} {
			f.NoError(f.trySend(id))
		}
		time.Sleep(10 * time.Second)
		for _, id := range []string{"scheduled", "later", "hang"} {
			result := f.goWait(id)
			_, err := jobs.Cancel(f.ctx, f.client, "commit", jobs.ByID("actions", id))
			f.NoError(err)
			f.Equal("canceled", result(), id)
			f.requireStatus(id, service.JobCanceled)
		}
		dead, err := jobs.List(f.ctx, f.client, "commit", jobs.Query{ID: "dead1"})
		f.NoError(err)
		_, err = jobs.Cancel(f.ctx, f.client, "commit", dead.Jobs[0].Name)
		f.NoError(err)
		f.requireStatus("dead1", service.JobDead)

		f.NoError(actions.Send(f.ctx, f.app, "later", service.ID("dead2"), service.RejectRepeat()))
		f.repaired.Store(true)
		for letter, err := range handle.Letters(f.ctx, f.client, "commit") {
			f.NoError(err)
			f.NoError(handle.SendBack(f.ctx, f.client, "commit", letter))
		}
		time.Sleep(time.Minute)
		f.requireStatus("dead2", service.JobQueued) // the letter's success has not ended the later job
		f.NotContains(f.logged(), "stay in use")
	})
}

func TestJobSendsItsSuccessorAndWaitReturnsItsOwnOutcome(t *testing.T) {
	for name, options := range map[string][]service.SendOption{"at once": nil, "delayed": {service.After(time.Minute)}, "Replace": {service.Replace()}} {
		runClaims(t, func(f *claimFixture) {
			f.NoError(f.trySend("first"))
			result := f.goWait("first")
			app := f.open()
			service.Handle(app, "commit", actions, func(ctx context.Context, value string) error {
				if value != "first" {
					return f.act(ctx, value)
				}
				return actions.Send(ctx, app, "later", append(options, service.ID("first"))...)
			})
			f.cluster.Go(f.t, app.Run)
			f.Equal("done", result(), name)
			time.Sleep(2 * time.Minute)
			f.requireValues("actions", `"first"`, `"later"`)
			f.requireStatus("first", service.JobQueued)
		})
	}
}

func TestStateHandlerReportsEnds(t *testing.T) {
	runClaims(t, func(f *claimFixture) {
		keyed, app := actions, f.open()
		keyed.Key = func(value string) string { return value }
		results := service.JSONState[int]("results")
		service.HandleState(app, "commit", keyed, results, func(ctx context.Context, value string, result *int) error {
			*result = len(value)
			return f.act(ctx, value)
		})
		f.cluster.Go(f.t, app.Run)
		for id, want := range map[string]service.JobStatus{"ok": service.JobDone, "dead": service.JobDead} {
			f.NoError(keyed.Send(f.ctx, f.app, id, service.ID(id)))
			status, err := keyed.Wait(f.ctx, f.app, id)
			f.NoError(err)
			f.Equal(want, status)
			_, found, err := results.Get(f.ctx, f.app, id)
			f.NoError(err)
			f.Equal(want == service.JobDone, found)
		}
	})
}

// A job that waits for a day holds the group's commit, and must neither keep a later ID nor lose its own.
func TestUnreportedEndFreesIDWithinItsWindow(t *testing.T) {
	sample.Heavy(t)
	for name, pass := range map[string]func(*claimFixture){
		"a build without the declaration": func(f *claimFixture) { f.handle("commit", plainActions) },
		"a reset": func(f *claimFixture) {
			f.NoError(f.client.Group("commit").Commit(f.ctx, samsa.Position{Topic: "actions", Offset: 4, Epoch: -1}))
		},
		"retention": func(f *claimFixture) {
			_, err := f.client.Topic("actions").Partition(0).DeleteBefore(f.ctx, 4)
			f.NoError(err)
		},
		"a rename": func(f *claimFixture) {
			f.handle("settle", plainActions, func(c *handle.Config) { c.FormerGroup = "commit" })
		},
		"a rename that the brokers have forgotten": func(f *claimFixture) {
			f.handle("settle", plainActions, func(c *handle.Config) { c.FormerGroup = "commit" })
			f.forgetRename()
			f.NoError(plainActions.UniqueUntilHandled("settle").Send(f.ctx, f.open(), "new", service.ID("new")))
		},
	} {
		t.Run(name, func(t *testing.T) {
			runClaims(t, func(f *claimFixture) {
				f.handle("commit", actions)()
				first := "first"
				if name != "a reset" && name != "retention" {
					first = "later1"
				}
				for _, id := range []string{first, "ok", "later2"} {
					f.NoError(f.trySend(id))
				}
				time.Sleep(100 * time.Minute)
				result := f.goWait("ok")
				pass(f)
				time.Sleep(time.Hour)
				f.Contains(result(), service.ErrUnknownJob.Error())
				f.NoError(f.trySend("ok"))
				f.requireStatus("later2", service.JobQueued)
			})
		})
	}
}

func TestIDStaysInUseIfTheCommitCannotBeTrusted(t *testing.T) {
	for name, spoil := range map[string]func(*claimFixture){
		"it is beyond the end": func(f *claimFixture) {
			f.NoError(f.client.Group("commit").Commit(f.ctx, samsa.Position{Topic: "actions", Offset: 3, Epoch: -1}))
		},
		"its wait topic is gone": func(f *claimFixture) { f.NoError(f.client.DeleteTopic(f.ctx, topics.WaitTopic("commit", "actions"))) },
	} {
		t.Run(name, func(t *testing.T) {
			runClaims(t, func(f *claimFixture) {
				f.NoError(f.trySend("later"))
				stop := f.handle("commit", actions)
				time.Sleep(time.Minute)
				stop()
				spoil(f)
				time.Sleep(time.Hour)
				f.requireStatus("later", service.JobQueued)
			})
		})
	}
}

// The group's commit is behind a record that an unclean election loses, and the job takes its offset.
func TestIDStaysInUseBehindACommitFromBeforeALoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 5})
		f := &claimFixture{fixture: &fixture{Assertions: require.New(t), t: t, ctx: t.Context(), cluster: c, client: c.Client()}}
		f.app = f.open()
		fragile := actions.With(samsa.TopicConfig{Partitions: 1, Replicas: 2, MinISR: 1})
		fragile.IDWindow = time.Minute
		f.NoError(fragile.Send(f.ctx, f.app, "first"))
		info, err := f.client.Topic("actions").Partition(0).Info(f.ctx)
		f.NoError(err)
		follower := info.Replicas[1-slices.Index(info.Replicas, info.Leader)]
		f.NoError(c.Kill(follower))
		time.Sleep(20 * time.Second)
		f.NoError(fragile.Send(f.ctx, f.app, "lost"))
		commit := func() {
			info, err = f.client.Topic("actions").Partition(0).Info(f.ctx)
			f.NoError(err)
			f.NoError(f.client.Group("commit").Commit(f.ctx, samsa.Position{Topic: "actions", Offset: info.End, Epoch: info.Epoch}))
		}
		commit()
		f.NoError(c.Kill(info.Leader))
		f.NoError(c.Restart(f.ctx, follower))
		time.Sleep(20 * time.Second)
		_, err = f.client.ElectUnclean(f.ctx, "actions", 0, follower)
		f.NoError(err)
		f.NoError(c.Restart(f.ctx, info.Leader))

		f.NoError(fragile.Send(f.ctx, f.app, "job", service.ID("job")))
		time.Sleep(time.Minute)
		status, err := fragile.Status(f.ctx, f.app, "job")
		f.NoError(err)
		f.Equal(service.JobQueued, status)
		commit()
		time.Sleep(time.Minute)
		_, err = fragile.Status(f.ctx, f.app, "job")
		f.ErrorIs(err, service.ErrUnknownJob)
	})
}

func TestRenamedGroupEndsJobsOfItsFormerName(t *testing.T) {
	runClaims(t, func(f *claimFixture) {
		f.handle("commit", actions)()
		f.NoError(f.trySend("ok"))
		f.NoError(f.trySend("later"))
		f.handle("settle", plainActions.UniqueUntilHandled("settle"), func(c *handle.Config) { c.FormerGroup = "commit" })
		time.Sleep(time.Minute)
		f.requireStatus("ok", service.JobDone)
		f.forgetRename()
		_, err := f.client.Topic("actions").Partition(0).DeleteBefore(f.ctx, 4) // only the wait topic has the job now
		f.NoError(err)
		time.Sleep(3 * time.Hour)
		f.requireStatus("later", service.JobQueued)
		_, err = jobs.Cancel(f.ctx, f.client, "settle", jobs.ByID("actions", "later"))
		f.NoError(err)
		f.requireStatus("later", service.JobCanceled)
	})
}

func TestWaitFollowsAReplacement(t *testing.T) {
	runClaims(t, func(f *claimFixture) {
		f.handle("commit", actions)
		f.NoError(f.trySend("later"))
		result := f.goWait("later")
		f.NoError(actions.Send(f.ctx, f.app, "dead", service.ID("later"), service.Replace()))
		f.Equal("dead", result())
	})
}

func TestHandlerWarnsIfTheTopicNamesAGroupThatDoesNotExist(t *testing.T) {
	const warning = "UniqueUntilHandled names a group that does not exist"
	runClaims(t, func(f *claimFixture) {
		stop := f.handle("commit", actions)
		f.handle("audit", actions)()
		time.Sleep(time.Minute)
		f.NotContains(f.logged(), warning)
		stop()

		f.handle("settle", actions, func(c *handle.Config) { c.FormerGroup = "commit" })
		time.Sleep(time.Minute)
		f.Equal(1, strings.Count(f.logged(), warning))
		f.handle("comit", actions)
		time.Sleep(time.Minute)
		f.Equal(2, strings.Count(f.logged(), warning))
	})
}

func TestWaitingCallsShareTheirRounds(t *testing.T) {
	runClaims(t, func(f *claimFixture) {
		const calls = 1000
		var senders, waiters sync.WaitGroup
		for n := range calls {
			senders.Go(func() { assert.NoError(t, f.trySend(fmt.Sprint("ok", n))) })
		}
		senders.Wait()
		for n := range calls {
			waiters.Go(func() {
				status, err := actions.Wait(f.ctx, f.app, fmt.Sprint("ok", n))
				assert.NoError(t, err)
				assert.Equal(t, service.JobDone, status)
			})
		}
		time.Sleep(10 * time.Second)
		commands := f.client.Topic(topics.JobCommandTopic("actions")).Partition(0)
		_, before, err := commands.Bounds(f.ctx)
		f.NoError(err)
		time.Sleep(20 * time.Minute)
		_, after, err := commands.Bounds(f.ctx)
		f.NoError(err)
		f.Equal(before, after, "no call polls")
		f.handle("commit", actions)
		waiters.Wait()
	})
}

func TestInvalidUsesOfUniqueIDsFail(t *testing.T) {
	runClaims(t, func(f *claimFixture) {
		_, err := plainActions.Status(f.ctx, f.app, "a")
		f.ErrorIs(err, samsa.ErrUnsupported)
		f.ErrorContains(plainActions.UniqueUntilHandled("").Send(f.ctx, f.app, "a"), "the group of UniqueUntilHandled")
		f.NoError(f.trySend("a"))
		f.ErrorContains(plainActions.Send(f.ctx, f.app, "a"), "differ in UniqueUntilHandled")

		app := f.open()
		service.On(service.NewProcess(app, "commit", service.JSONState[int]("s")), actions, nil, func(context.Context, string, *int) error { return nil })
		f.ErrorContains(app.Run(f.ctx), "cannot name a process")
	})
}
