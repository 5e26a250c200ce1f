package blackbox

import (
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/health"
	"github.com/samsalog/samsa/service/internal/scheduler"
)

func requestFor(topic, id string) scheduler.Request {
	req := request(id, day)
	req.Record.Topic = topic
	return req
}

// startPeer starts another service, and lets it join the groups.
func (f *fixture) startPeer(maxIDs int) (s *scheduler.Service, stop func()) {
	s, stop = startLimitedService(f.t, f.cluster.Client(), slog.New(slog.DiscardHandler), maxIDs)
	f.advance(10 * time.Second)
	return s, stop
}

func TestConcurrentSendersShareOneLimitForAllTopics(t *testing.T) {
	run(t, func(f *fixture) {
		f.restartWithLimit(10)
		f.NoError(f.client.CreateTopic(f.ctx, samsa.TopicConfig{Name: "refunds"}))
		var senders sync.WaitGroup
		var accepted atomic.Int32
		for i := range 40 {
			senders.Go(func() {
				if f.service.Send(f.ctx, requestFor([]string{topic, "refunds"}[i%2], fmt.Sprint(i))) == nil {
					accepted.Add(1)
				}
			})
		}
		senders.Wait()
		f.EqualValues(10, accepted.Load())
		f.requireProblems(health.NearLimit)
		f.advance(2 * day)
		f.Len(append(readAll(f.t, f.client, topic), readAll(f.t, f.client, "refunds")...), 10)
		f.requireProblems()
	})
}

func TestLimitOfTheSmallestCandidateCoversTopicsThatOthersOwn(t *testing.T) {
	run(t, func(f *fixture) {
		f.NoError(f.client.CreateTopic(f.ctx, samsa.TopicConfig{Name: "refunds"}))
		f.send("a", day)
		f.NoError(f.service.Send(f.ctx, requestFor("refunds", "b")))
		_, stop := f.startPeer(3)
		f.requireProblems()
		f.send("c", day)
		f.advance(time.Second)
		for _, name := range []string{topic, "refunds"} {
			err := f.service.Send(f.ctx, requestFor(name, "d"))
			f.ErrorIs(err, samsa.ErrLimitExceeded)
			f.ErrorContains(err, "counts 3 pending and remembered IDs in all its topics, and its limit is 3")
			f.ErrorContains(err, "MaxJobIDs")
		}
		report := health.Check(f.ctx, health.Config{Client: f.client})
		f.Equal([]samsa.LimitStatus{{Name: "job_ids", Used: 3, Max: 3}}, report.ServiceLimits)
		f.Len(report.Problems, 1)
		f.Equal(topic, report.Problems[0].Topic)
		stop()
		f.advance(10 * time.Second)
		f.send("d", day)
	})
}

func TestTableAboveItsLimitLoadsChangesAndDrains(t *testing.T) {
	run(t, func(f *fixture) {
		for _, id := range []string{"a", "b", "c"} {
			f.send(id, day)
		}
		f.restartWithLimit(1)
		f.ErrorIs(f.service.Send(f.ctx, request("d", day)), scheduler.ErrTooManyJobs)
		inTime, err := f.service.Cancel(f.ctx, topic, "a")
		f.NoError(err)
		f.True(inTime)
		replacement := request("b", 2*day)
		replacement.Replace = true
		f.NoError(f.service.Send(f.ctx, replacement))
		_, err = f.service.Command(f.ctx, replacement)
		f.NoError(err, "a handler may replace a job too")
		f.advance(3 * day)
		f.send("d", 0)
		f.requireValues(topic, "c", "b", "d")
	})
}

func TestCommandsCountBeforeTheOwnerAppliesThem(t *testing.T) {
	run(t, func(f *fixture) {
		f.restartWithLimit(5)
		f.send("first", day)
		accepted := 1
		for ; accepted < 20; accepted++ {
			command, err := f.service.Command(f.ctx, request(fmt.Sprint(accepted), day))
			if err != nil {
				f.ErrorIs(err, scheduler.ErrTooManyJobs)
				break
			}
			f.NoError(f.produce(command))
		}
		f.Equal(5, accepted)
		f.advance(time.Second)
		f.Equal(5, f.count())
	})
}

func TestDeletedJobsLeaveTheLimit(t *testing.T) {
	run(t, func(f *fixture) {
		f.restartWithLimit(1)
		f.NoError(f.client.CreateTopic(f.ctx, samsa.TopicConfig{Name: "refunds"}))
		f.send("a", day)
		f.ErrorIs(f.service.Send(f.ctx, requestFor("refunds", "b")), scheduler.ErrTooManyJobs)
		f.NoError(f.client.DeleteTopic(f.ctx, tableTopic))
		f.advance(10 * time.Second)
		f.NoError(f.service.Send(f.ctx, requestFor("refunds", "b")))
	})
}
