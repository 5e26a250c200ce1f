package node

import (
	"context"
	"sync"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/internal/leadership"
	"github.com/samsalog/samsa/replica/quorum"
)

// This file sends and serves the polls of package leadership.

// A pollResult is one broker's report, or the reason why there is none.
type pollResult struct {
	report leadership.Report // always has From
	err    error
}

// pollQueues holds the callers that wait for the next poll of each broker. It is safe for concurrent use.
type pollQueues struct {
	latencies peerLatencies

	mu sync.Mutex
	// byBroker has an entry, perhaps an empty one, while a goroutine polls that broker.
	byBroker map[partition.BrokerID]pollWaiters
}

// pollWaiters holds the receivers of one poll's results, by partition. They must not block.
type pollWaiters map[partition.ID][]func(pollResult)

// add queues a receiver, and reports whether the caller must start polling that broker.
func (q *pollQueues) add(to partition.BrokerID, id partition.ID, receive func(pollResult)) (mustPoll bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.byBroker == nil {
		q.byBroker = make(map[partition.BrokerID]pollWaiters)
	}
	waiters, isPolling := q.byBroker[to]
	if waiters == nil {
		waiters = make(pollWaiters)
		q.byBroker[to] = waiters
	}
	waiters[id] = append(waiters[id], receive)
	return !isPolling
}

// take removes and returns the queued receivers. If there are none, the caller must stop polling.
func (q *pollQueues) take(to partition.BrokerID) pollWaiters {
	q.mu.Lock()
	defer q.mu.Unlock()
	waiters := q.byBroker[to]
	q.byBroker[to] = nil
	if waiters == nil {
		delete(q.byBroker, to)
	}
	return waiters
}

// pollBroker passes the result of the next poll of a broker to receive. A broker has one poll in flight, and all
// callers that arrive meanwhile share the following one (L1).
func (c *sharedNodeState) pollBroker(to partition.BrokerID, id partition.ID, receive func(pollResult)) {
	if !c.pollQueues.add(to, id, receive) {
		return
	}
	c.workers.Go(func() {
		for waiters := c.pollQueues.take(to); waiters != nil; waiters = c.pollQueues.take(to) {
			c.pollForWaiters(to, waiters)
		}
	})
}

func (c *sharedNodeState) pollForWaiters(to partition.BrokerID, waiters pollWaiters) {
	registered, _ := c.Broker(to)
	poll := leadership.Poll{Broker: to, Epoch: registered.Epoch}
	for id := range waiters {
		poll.Partitions = append(poll.Partitions, id)
	}
	endMeasurement := c.pollQueues.latencies.measure(to)
	reports, err := c.sendPoll(poll)
	endMeasurement(err)
	for i, id := range poll.Partitions {
		result := pollResult{report: leadership.Report{From: to}, err: err}
		if err == nil {
			result.report = reports[i]
		}
		for _, receive := range waiters[id] {
			receive(result)
		}
	}
}

func (c *sharedNodeState) sendPoll(poll leadership.Poll) ([]leadership.Report, error) {
	ctx, cancel := context.WithTimeout(c.ctx, c.callTimeout())
	defer cancel()
	got, err := c.callBroker(ctx, poll.Broker, newMessage(KindLogEnds, &poll))
	if err != nil {
		return nil, err
	}
	resp, err := wire.Decode[leadership.Response](got.Head)
	if err != nil {
		return nil, err
	}
	return resp.Reports(poll)
}

// answerPoll responds from memory, so a slow disk delays no read of another broker.
func (c *sharedNodeState) answerPoll(poll leadership.Poll) leadership.Response {
	resp := leadership.Response{Broker: c.self, Epoch: c.Epoch()}
	if poll.Broker != resp.Broker || poll.Epoch != resp.Epoch {
		resp.Code = partition.StaleBroker
		return resp
	}
	resp.Vote = c.ownVote()
	resp.LeaderEpochs = make([]log.Epoch, len(poll.Partitions))
	for i, id := range poll.Partitions {
		resp.LeaderEpochs[i], _ = c.leaderOf(id)
	}
	return resp
}

func (c *sharedNodeState) ownVote() leadership.Vote {
	vote := leadership.Vote{IsVoter: isVoter(c.quorum.Status())}
	vote.Term, vote.LastEntry = c.quorum.CommitBound()
	return vote
}

func isVoter(s quorum.Status) bool {
	return s.Role == quorum.Follower || s.Role == quorum.Candidate || s.Role == quorum.Leader
}
