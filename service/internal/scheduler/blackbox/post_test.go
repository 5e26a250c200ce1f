package blackbox

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/health"
	"github.com/samsalog/samsa/service/internal/scheduler"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
	"github.com/samsalog/samsa/service/jobs"
)

// runWithSwitch gives the test a broker that refuses the owner's writes while denied is set.
func runWithSwitch(t *testing.T, test func(f *fixture, denied *atomic.Bool)) {
	var denied atomic.Bool
	authorize := func(r samsa.Request) error {
		if denied.Load() && r.Operation == samsa.OpWrite && r.Topic == tableTopic {
			return errors.New("read only")
		}
		return nil
	}
	runWith(t, samsa.Config{Authorize: authorize}, func(f *fixture) { test(f, &denied) })
}

// postedIDs returns the IDs of the posted jobs in the command topic.
func (f *fixture) postedIDs() (ids []string) {
	for _, rec := range readAll(f.t, f.client, commandTopic) {
		if c, err := jobtable.DecodeCommand(rec.Value); err == nil && c.PostedAt != 0 {
			ids = append(ids, c.ID)
		}
	}
	return ids
}

// postWithoutOwner stores a posted job, as an App does that dies right afterwards.
func (f *fixture) postWithoutOwner(id string, delay time.Duration) {
	now := time.Now()
	c := jobtable.Command{Op: jobtable.Send, ID: id, Due: now.Add(delay).UnixMilli(), Window: time.Hour.Milliseconds(), PostedAt: now.UnixMilli()}
	c.Payload.Value = []byte(id)
	f.NoError(f.produce(samsa.Record{Topic: commandTopic, Key: []byte(id), Value: c.Encode()}))
}

func TestOnlyDelayedJobsAfterAResponseArePosted(t *testing.T) {
	run(t, func(f *fixture) {
		send := func(req scheduler.Request) { f.NoError(f.service.Send(f.ctx, req)) }
		send(request("first", day))
		send(request("due", 0))
		rejecting := request("rejecting", day)
		rejecting.RejectRepeat = true
		send(rejecting)
		var want []string
		for i := range 1026 {
			send(request(fmt.Sprint(i), day))
			if i != 1024 {
				want = append(want, fmt.Sprint(i))
			}
		}
		admin := f.cluster.Broker(1).Client()
		f.NoError(admin.EnforceACLs(f.ctx, true))
		f.NoError(admin.CreateACLs(f.ctx, allowAll()...))
		synctest.Wait()
		send(request("with ACLs", day))
		f.Equal(want, f.postedIDs())
	})
}

func allowAll() (acls []samsa.ACL) {
	for _, resource := range []samsa.ResourceType{samsa.ResourceTopic, samsa.ResourceGroup, samsa.ResourceTransactionalID} {
		acls = append(acls, samsa.ACL{Principal: "*", Operation: samsa.ACLAll, Resource: resource, Name: "*"})
	}
	return acls
}

func TestDelayedJobsAreRefusedExactlyAtTheLimit(t *testing.T) {
	for limit, posted := range map[int]bool{1024: false, 1100: true} {
		run(t, func(f *fixture) {
			f.restartWithLimit(limit)
			for i := range limit {
				f.NoError(f.service.Send(f.ctx, request(fmt.Sprint(i), day)))
			}
			f.ErrorIs(f.service.Send(f.ctx, request("too many", day)), scheduler.ErrTooManyJobs)
			f.Equal(limit, f.count())
			f.Equal(posted, len(f.postedIDs()) > 0, limit)
		})
	}
}

func TestSendOfDelayedJobsFailsOnceTheSchedulerHasFailed(t *testing.T) {
	runWithSwitch(t, func(f *fixture, denied *atomic.Bool) {
		f.send("first", time.Second)
		denied.Store(true)
		want := []string{"first"}
		for ; f.service.Send(f.ctx, request(fmt.Sprint(len(want)), time.Second)) == nil; time.Sleep(time.Second) {
			want = append(want, fmt.Sprint(len(want)))
			f.Less(len(want), 10)
		}
		want = append(want, fmt.Sprint(len(want))) // its outcome was unknown
		denied.Store(false)
		f.advance(5 * time.Minute)
		f.requireValues(topic, want...)
	})
}

func TestPostedJobsSurviveAPowerFailure(t *testing.T) {
	run(t, func(f *fixture) {
		f.send("first", time.Minute)
		f.cluster.Disk(1).Delay(10 * time.Millisecond)
		for _, id := range []string{"a", "a", "b"} {
			f.NoError(f.service.Send(f.ctx, request(id, time.Minute)))
		}
		f.NoError(f.cluster.PowerFailAll())
		f.stop()
		f.Contains(f.logged(), "jobs are stored, but not yet scheduled")
		f.NoError(f.cluster.Restart(f.ctx, 1))
		f.start()
		f.advance(2 * time.Minute)
		f.requireValues(topic, "first", "a", "b")
	})
}

func TestPostedRepeatIsDroppedAfterAnOutageBeyondItsWindow(t *testing.T) {
	for name, backlog := range map[string]int{"first command": 0, "behind several rounds": 2 * jobtable.MaxCommands} {
		run(t, func(f *fixture) {
			f.send("a", 0)
			f.stop()
			time.Sleep(59 * time.Minute)
			empty := jobtable.Command{Op: jobtable.Cancel, ID: "none"}.Encode()
			earlier := make([]samsa.Record, backlog)
			for i := range earlier {
				earlier[i] = samsa.Record{Topic: commandTopic, Key: fmt.Append(nil, i), Value: empty}
			}
			f.NoError(f.produce(earlier...))
			f.postWithoutOwner("a", time.Second)
			time.Sleep(time.Hour)
			f.start()
			f.advance(time.Minute)
			f.Len(readAll(f.t, f.client, topic), 1, name)
			f.send("a", 0)
			f.Len(readAll(f.t, f.client, topic), 2, name)
		})
	}
}

func TestPostedRepeatBehindAnOpenTransactionKeepsItsID(t *testing.T) {
	run(t, func(f *fixture) {
		short := request("a", 0)
		short.Window = 5 * time.Second
		f.NoError(f.service.Send(f.ctx, short))
		transactor, err := f.client.NewTransactor(samsa.TransactorConfig{Timeout: 10 * time.Minute})
		f.NoError(err)
		defer transactor.Close()
		f.NoError(transactor.Do(f.ctx, func(tx *samsa.Tx) error {
			command, err := f.service.Command(f.ctx, request("other", day))
			f.NoError(errors.Join(err, tx.Send(command)))
			time.Sleep(time.Second)
			f.NoError(f.service.Send(f.ctx, request("a", time.Second)))
			time.Sleep(5 * time.Minute)
			return nil
		}))
		f.advance(time.Minute)
		f.requireValues(topic, "a")
	})
}

func TestListingsWaitForPostedJobsOrSaySo(t *testing.T) {
	run(t, func(f *fixture) {
		f.NoError(f.client.Group("mail").Reset(f.ctx, samsa.StartEarliest, topic))
		f.send("first", day)
		f.cluster.Disk(1).Delay(10 * time.Millisecond)
		requireListed := func(want int, incomplete bool) {
			f.t.Helper()
			page, err := jobs.List(f.ctx, f.client, "mail", jobs.Query{})
			f.NoError(err)
			f.Len(page.Jobs, want)
			f.Equal(incomplete, strings.Contains(fmt.Sprint(page.Incomplete), "no App has scheduled"), page.Incomplete)
			counts, err := jobs.Count(f.ctx, f.client, "mail")
			f.NoError(err)
			f.Equal(want, counts.Scheduled)
			f.Equal(page.Incomplete, counts.Incomplete)
		}
		f.NoError(f.service.Send(f.ctx, request("second", day)))
		requireListed(2, false)
		f.NoError(f.service.Send(f.ctx, request("third", day)))
		f.stop()
		f.Empty(f.logged())
		requireListed(3, false)

		f.postWithoutOwner("left", day)
		requireListed(3, true)
		time.Sleep(time.Hour)
		f.requireProblems(health.OverdueJobs)
		inTime, err := jobs.Cancel(f.ctx, f.client, "mail", jobs.ByID("", "left"))
		f.NoError(err)
		f.True(inTime)
		f.postWithoutOwner("urgent", day)
		inTime, err = jobs.RunNow(f.ctx, f.client, "mail", jobs.ByID(topic, "urgent"))
		f.NoError(err)
		f.True(inTime)
		f.requireValues(topic, "urgent")
	})
}

func TestOneSenderOfDelayedJobsWaitsForAboutOneFsync(t *testing.T) {
	const fsync, count = 10 * time.Millisecond, 100
	run(t, func(f *fixture) {
		s, _ := startService(f.t, f.client, slog.New(slog.DiscardHandler))
		for i := range 20 { // the logs join the journal
			f.NoError(s.Send(f.ctx, request(fmt.Sprint("warm", i), 0)))
		}
		f.cluster.Disk(1).Delay(fsync)
		began := time.Now()
		for i := range count {
			f.NoError(s.Send(f.ctx, request(fmt.Sprint(i), day)))
		}
		f.Less(time.Since(began), count*fsync*3/2, "virtual time")
	})
}
