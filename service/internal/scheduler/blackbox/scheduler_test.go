package blackbox

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/samsalog/samsa/service/health"
	"github.com/samsalog/samsa/service/internal/scheduler"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
	"github.com/stretchr/testify/assert"
)

func TestJobOutlivesRetentionAndLeavesNothingBehind(t *testing.T) {
	run(t, func(f *fixture) {
		req := request("a", 30*day)
		f.NoError(f.service.Send(f.ctx, req))
		f.advance(time.Until(req.Due) - time.Second)
		f.requireValues(topic)
		f.requireValues(commandTopic)
		f.requireProblems()
		f.advance(2 * time.Second)
		recs := readAll(f.t, f.client, topic)
		f.Len(recs, 1)
		f.WithinRange(recs[0].Time, req.Due, req.Due.Add(10*time.Millisecond))
		f.Equal([]samsa.Header{{Key: "samsa-job-id", Value: []byte("a")}}, recs[0].Headers)
		f.advance(5 * day)
		f.Len(readAll(f.t, f.client, tableTopic), 1, "the checkpoint")
		f.Empty(f.logged())
	})
}

func TestSendRejectsBadJobsAtOnce(t *testing.T) {
	run(t, func(f *fixture) {
		long := strings.Repeat("t", 224)
		f.NoError(f.client.CreateTopic(f.ctx, samsa.TopicConfig{Name: long}))
		f.NoError(f.client.CreateTopic(f.ctx, samsa.TopicConfig{Name: "compact", Compact: true}))
		f.NoError(f.client.CreateTopic(f.ctx, samsa.TopicConfig{Name: commandTopic}))
		began := time.Now()
		for want, edit := range map[string]func(*scheduler.Request){
			"MaxBatchBytes": func(r *scheduler.Request) { r.Record.Value = make([]byte, 1<<20) },
			"the ID has":    func(r *scheduler.Request) { r.ID = strings.Repeat("x", 1025) },
			"Replace needs": func(r *scheduler.Request) { r.ID, r.Replace = "", true },
			"9999":          func(r *scheduler.Request) { r.Due = r.Due.AddDate(9000, 0, 0) },
			"IDWindow":      func(r *scheduler.Request) { r.Window = -1 },
			"key":           func(r *scheduler.Request) { r.Record.Topic = "compact" },
			"223 bytes":     func(r *scheduler.Request) { r.Record.Topic = long },
			"Retention":     func(*scheduler.Request) {},
		} {
			req := request("a", day)
			edit(&req)
			f.ErrorContains(f.service.Send(f.ctx, req), want)
		}
		f.Less(time.Since(began), time.Second)
	})
}

func TestConcurrentSendsShareTransactions(t *testing.T) {
	run(t, func(f *fixture) {
		f.send("0", 0)
		f.cluster.BandwidthAll(1e8) // so that a round takes virtual time
		var senders sync.WaitGroup
		for i := range 200 {
			senders.Go(func() { assert.NoError(f.t, f.service.Send(f.ctx, request(fmt.Sprint(i/2), 0))) })
		}
		senders.Wait()
		recs := readAll(f.t, f.client, topic)
		f.Len(recs, 100)
		f.Less(int(recs[99].Offset), 120, "each transaction adds a marker")
	})
}

func TestFullTableRefusesJobsUntilIDsExpire(t *testing.T) {
	run(t, func(f *fixture) {
		f.restartWithLimit(1)
		f.send("a", 0)
		f.send("a", 0)
		f.advance(time.Second)
		f.ErrorIs(f.service.Send(f.ctx, request("b", 0)), scheduler.ErrTooManyJobs)
		_, err := f.service.Command(f.ctx, request("b", 0))
		f.ErrorIs(err, scheduler.ErrTooManyJobs)
		f.advance(2 * time.Hour)
		_, err = f.service.Command(f.ctx, request("b", 0))
		f.NoError(err)
		f.send("b", 0)
		f.requireValues(topic, "a", "b")
	})
}

func TestBacklogOfCommandsPrecedesOverdueJobs(t *testing.T) {
	run(t, func(f *fixture) {
		f.send("a", time.Hour)
		f.stop()
		f.advance(30 * time.Minute)
		f.requireProblems()
		f.advance(time.Hour)
		f.requireProblems(health.OverdueJobs)
		filler := jobtable.Command{Op: jobtable.Send, ID: "a", Payload: jobtable.Payload{Value: make([]byte, 1<<20)}}
		for range 3 { // several rounds
			f.NoError(f.produce(samsa.Record{Topic: commandTopic, Value: filler.Encode()}))
		}
		inTime, err := scheduler.Cancel(f.ctx, f.client, topic, "a") // without any other candidate
		f.NoError(err)
		f.True(inTime)
		f.requireValues(topic)
		f.advance(day)
		f.requireProblems()
	})
}

func TestRescheduleToNowDeliversWithoutAnotherOwner(t *testing.T) {
	run(t, func(f *fixture) {
		f.send("a", day)
		f.stop()
		inTime, err := scheduler.Reschedule(f.ctx, f.client, topic, "a", time.Now())
		f.NoError(err)
		f.True(inTime)
		f.requireValues(topic, "a")
	})
}

func TestOwnerSurvivesFailedCommits(t *testing.T) {
	run(t, func(f *fixture) {
		for _, outcome := range []samsatest.Outcome{samsatest.Rejected, samsatest.RequestLost, samsatest.ResponseLost} {
			f.send(fmt.Sprint(int(outcome)), time.Minute)
			f.advance(time.Second)
			for range 7 { // more than two owners attempt
				f.cluster.FailNextTransaction(f.t, outcome)
			}
			f.advance(2 * time.Minute)
			for range 7 { // use up the faults
				f.send("0", 0)
			}
		}
		f.requireValues(topic, "0", "1", "2")
	})
}

func TestJobsSurviveTheExpiryOfTheirGroup(t *testing.T) {
	runWith(t, samsa.Config{GroupExpiry: day}, func(f *fixture) {
		req := request("a", 0)
		req.Replace = true // would be delivered again if the commands were replayed
		f.NoError(f.service.Send(f.ctx, req))
		f.send("b", 2*day)
		f.stop()
		f.advance(3 * day)
		_, err := f.client.Group(group).Info(f.ctx)
		f.ErrorIs(err, samsa.ErrUnknownGroup)
		f.Equal(1, f.count())
		f.requireProblems(health.OverdueJobs)
		f.start()
		f.advance(time.Second)
		f.requireValues(topic, "a", "b")
	})
}

func TestRejectedJobAndMalformedRecordsBlockNothing(t *testing.T) {
	run(t, func(f *fixture) {
		large := request("large", time.Hour)
		large.Record.Value = make([]byte, 100<<10)
		f.NoError(f.service.Send(f.ctx, large))
		f.NoError(f.produce(samsa.Record{Topic: commandTopic, Value: []byte("junk")}, samsa.Record{Topic: tableTopic, Key: make([]byte, 16), Value: []byte("junk")}))
		f.send("small", time.Hour)
		f.NoError(f.client.DeleteTopic(f.ctx, topic))
		f.NoError(f.client.CreateTopic(f.ctx, samsa.TopicConfig{Name: topic, MaxBatchBytes: 64 << 10}))
		f.advance(time.Hour + 2*time.Second)
		f.requireValues(topic, "small")
		f.requireProblems(health.OverdueJobs)
		f.Contains(f.logged(), "malformed job records skipped")
		f.Contains(f.logged(), "jobs rejected by their topic")
		job, _, err := scheduler.Get(f.ctx, f.client, topic, "large")
		f.NoError(err)
		f.Contains(job.Error, "MaxBatchBytes")
		f.NoError(f.client.AlterTopic(f.ctx, samsa.TopicConfig{Name: topic, MaxBatchBytes: 1 << 20}))
		f.advance(time.Hour)
		f.Len(readAll(f.t, f.client, topic), 2)
		f.requireProblems()
	})
}

func TestJobsOfADeletedTopicWaitForItsReturn(t *testing.T) {
	run(t, func(f *fixture) {
		f.send("a", time.Hour)
		f.NoError(f.client.DeleteTopic(f.ctx, topic))
		f.advance(3 * day)
		f.requireProblems(health.LeftoverTopics)
		f.NoError(f.client.CreateTopic(f.ctx, samsa.TopicConfig{Name: topic}))
		f.advance(time.Second)
		f.send("b", 0)
		f.requireValues(topic, "a", "b")

		f.cluster.WaitIdle(f.t)
		f.NoError(f.client.DeleteTopic(f.ctx, topic))
		f.requireProblems()
		f.advance(2 * day)
		f.Empty(unexported.KnownTopics(f.client))
		f.NoError(f.client.CreateTopic(f.ctx, samsa.TopicConfig{Name: topic}))
		f.send("c", 0)
		f.requireValues(topic, "c")
	})
}

func TestSendRecreatesDeletedSchedulerTopics(t *testing.T) {
	run(t, func(f *fixture) {
		f.send("a", time.Hour)
		f.NoError(f.client.DeleteTopic(f.ctx, commandTopic))
		f.advance(2 * time.Hour)
		f.requireProblems(health.OverdueJobs)
		f.send("b", time.Second)
		f.advance(time.Minute)
		f.NoError(f.client.DeleteTopic(f.ctx, tableTopic))
		f.send("c", 0)
		f.requireValues(topic, "a", "b", "c")
	})
}

func TestJobsNeedPermissionToWriteTheirTopic(t *testing.T) {
	var denied atomic.Bool
	authorize := func(r samsa.Request) error {
		if denied.Load() && r.Operation == samsa.OpWrite && r.Topic == topic {
			return errors.New("read only")
		}
		return nil
	}
	runWith(t, samsa.Config{Authorize: authorize}, func(f *fixture) {
		f.send("a", time.Minute)
		denied.Store(true)
		f.ErrorIs(f.service.Send(f.ctx, request("b", 0)), samsa.ErrDenied)
		f.ErrorIs(f.produce(samsa.Record{Topic: tableTopic, Key: []byte("k")}), samsa.ErrDenied)
		time.Sleep(20 * time.Minute)
		f.requireProblems(health.OverdueJobs)
		f.Contains(f.logged(), "job scheduler keeps failing")
		denied.Store(false)
		f.advance(time.Minute)
		f.requireValues(topic, "a")
	})
}

func TestListAndGetReadWithoutAnOwner(t *testing.T) {
	run(t, func(f *fixture) {
		f.Zero(f.count())
		f.Equal([]string{topic}, unexported.KnownTopics(f.client))
		var commands []samsa.Record
		for i := range 600 {
			n := i * 7 % 600
			rec, err := f.service.Command(f.ctx, request(fmt.Sprint(n+1), day+time.Duration(n)*time.Minute))
			f.NoError(err)
			commands = append(commands, rec)
		}
		f.NoError(f.produce(commands...))
		f.advance(time.Second)
		f.send("0", time.Hour) // in the last round
		f.stop()
		f.advance(2 * day) // compaction
		f.Equal(601, f.count())
		for _, limit := range []int{0, 3, jobtable.MaxUpcoming, 1000} {
			jobs, err := listJobs(f.ctx, f.client, topic, limit)
			f.NoError(err)
			f.Len(jobs, min(limit, 601))
			for i, job := range jobs {
				f.Equal(fmt.Sprint(i), string(job.Record.Value))
			}
		}
		for id, want := range map[string]bool{"0": true, "1": true, "601": false} {
			_, ok, err := scheduler.Get(f.ctx, f.client, topic, id)
			f.NoError(err)
			f.Equal(want, ok)
		}
		f.requireValues(topic)
	})
}

func TestRestoreOfOneTopicBringsItsJobs(t *testing.T) {
	all := []string{topic, tableTopic, commandTopic}
	for name, tc := range map[string]struct {
		deleted []string
		to      string
		want    []string
	}{
		"with its scheduler":        {all, topic, []string{"a", "b"}},
		"beside its live scheduler": {all[:1], topic, []string{"a", "b", "c"}},
		"renamed":                   {all, "renamed", []string{"a", "b"}},
		"copy":                      {nil, "renamed", []string{"a"}},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				req := request("a", 0)
				req.Replace = true // would be delivered again if the commands were replayed
				f.NoError(f.service.Send(f.ctx, req))
				f.send("b", time.Hour)
				store := storetest.Memory()
				_, err := backup.Once(f.ctx, f.client, store, backup.Config{Topics: all[:1]})
				f.NoError(err)
				f.send("c", time.Hour)
				for _, name := range tc.deleted {
					f.NoError(f.client.DeleteTopic(f.ctx, name))
				}
				cfg := backup.RestoreConfig{Topics: all[:1], NewIDs: true}
				if tc.to != topic {
					cfg.Rename = map[string]string{topic: tc.to}
				}
				_, err = backup.Restore(f.ctx, f.client, store, cfg)
				f.NoError(err)
				f.advance(2 * time.Hour)
				f.requireValues(tc.to, tc.want...)
				f.requireProblems()
			})
		})
	}
}
