package blackbox

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/jobs"
)

func TestIDOfAForwardedJobStaysInUse(t *testing.T) {
	for name, deletesGroup := range map[string]bool{"running group": false, "deleted group": true} {
		runClaims(t, func(f *claimFixture) {
			keyed, app := actions, f.open()
			keyed.Key = func(value string) string { return value }
			service.HandleState(app, "commit", keyed, service.JSONState[int]("results"), func(ctx context.Context, value string, _ *int) error {
				return f.act(ctx, value)
			})
			stop := f.cluster.Go(f.t, app.Run)
			time.Sleep(10 * time.Second)
			f.NoError(f.client.AddPartitions(f.ctx, "actions", 3))
			time.Sleep(time.Minute)
			for i := range 6 {
				id := fmt.Sprint("later", i)
				f.NoError(keyed.Send(f.ctx, app, id, service.ID(id)))
			}
			time.Sleep(5 * time.Minute)
			page, err := jobs.List(f.ctx, f.client, "commit", jobs.Query{Topic: "actions"})
			f.NoError(err)
			f.Len(page.Jobs, 6, name)
			if deletesGroup {
				stop()
				f.NoError(f.client.Group("commit").Delete(f.ctx))
				for p := range samsa.PartitionID(3) {
					_, err := f.client.Topic("actions").Partition(p).DeleteBefore(f.ctx, -1)
					f.NoError(err)
				}
			}
			time.Sleep(40 * time.Minute)
			for i := range 6 {
				f.requireStatus(fmt.Sprint("later", i), service.JobQueued)
			}
		})
	}
}

func TestWaitSeesTheEndOfAScheduledJobBeforeItsSuccessor(t *testing.T) {
	runClaims(t, func(f *claimFixture) {
		app := f.open()
		service.Handle(app, "commit", actions, func(ctx context.Context, value string) error {
			if value == "dead" {
				return f.act(ctx, value)
			}
			return actions.Send(ctx, app, "dead", service.ID(value))
		})
		f.cluster.Go(f.t, app.Run)
		time.Sleep(10 * time.Second)
		f.cluster.Disk(1).Delay(2 * time.Millisecond)
		for i := range 5 {
			id := fmt.Sprint(i)
			f.NoError(f.trySend(id, service.After(2*time.Second)))
			f.Equal("done", f.goWait(id)())
		}
	})
}

func TestHandlerCannotQueryAJobThatItsCallHasSent(t *testing.T) {
	runClaims(t, func(f *claimFixture) {
		f.handle("commit", actions)
		f.NoError(f.trySend("report"))
		f.NoError(f.trySend("other"))
		f.Equal("done", f.goWait("report")())

		var statusErr, waitErr error
		var other service.JobStatus
		app, requests := f.open(), service.JSON[string]("requests", nil)
		service.Handle(app, "request", requests, func(ctx context.Context, id string) error {
			if err := actions.Send(ctx, app, id, service.ID(id)); err != nil {
				return err
			}
			_, statusErr = actions.Status(ctx, app, id)
			_, waitErr = actions.Wait(ctx, app, id)
			other, _ = actions.Status(ctx, app, "other")
			return nil
		})
		stop := f.cluster.Go(f.t, app.Run)
		f.NoError(requests.Send(f.ctx, f.app, "report"))
		time.Sleep(time.Minute)
		stop()
		f.ErrorIs(statusErr, samsa.ErrUnsupported)
		f.ErrorIs(waitErr, samsa.ErrUnsupported)
		f.Equal(service.JobDone, other)
	})
}

func TestByIDSparesTheLetterOfAUniqueJob(t *testing.T) {
	runClaims(t, func(f *claimFixture) {
		f.handle("commit", actions)
		f.NoError(f.trySend("dead"))
		f.Equal("dead", f.goWait("dead")())
		for _, change := range []func(context.Context, *samsa.Client, string, string) (bool, error){jobs.Cancel, jobs.RunNow} {
			inTime, err := change(f.ctx, f.client, "commit", jobs.ByID("actions", "dead"))
			f.ErrorIs(err, jobs.ErrUnknownJob)
			f.ErrorContains(err, "the dead letter actions/0@0 has this ID")
			f.False(inTime)
		}
		inTime, err := jobs.Cancel(f.ctx, f.client, "commit", "actions/0@0")
		f.NoError(err)
		f.True(inTime)
	})
}
