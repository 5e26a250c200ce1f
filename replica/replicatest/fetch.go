package replicatest

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// A fetcher fetches all partitions for which its process follows one leader. A
// [replica.FetchScheduler] decides what to fetch and when.
type fetcher struct {
	p             *process
	leader        partition.BrokerID
	scheduler     *replica.FetchScheduler[*simReplica]
	loops         [replica.Ack + 1]fetchLoop
	bypassNetwork bool // the next request bypasses the network; see deliverDirectly
}

const (
	maxFetchBytes     = 16 << 10
	maxPartitionBytes = 2 << 10
)

// fetcher returns the fetcher for a leader, creating it if necessary.
func (p *process) fetcher(leader partition.BrokerID) *fetcher {
	if i := slices.IndexFunc(p.fetchers, func(f *fetcher) bool { return f.leader == leader }); i >= 0 {
		return p.fetchers[i]
	}
	f := &fetcher{p: p, leader: leader, scheduler: replica.NewFetchScheduler[*simReplica](replica.FetchSchedulerConfig{
		Self: p.id, Wait: fetchMaxWait, MaxBytes: maxFetchBytes, PartitionBytes: p.w.config.partitionFetchBytes,
	})}
	p.fetchers = append(p.fetchers, f)
	return f
}

func (p *process) follow(c *simReplica, leader partition.BrokerID) {
	c.fetcher = p.fetcher(leader)
	m, actions := c.fetcher.scheduler.Follow(c.now(), c.ID, c)
	c.fetchHandle = m
	c.fetcher.runActions(actions)
}

func (f *fetcher) remove(c *simReplica) { f.runActions(f.scheduler.Remove(c.fetchHandle)) }

func (f *fetcher) forceFullFetch(c *simReplica) { f.runActions(f.scheduler.ForceFull(c.fetchHandle)) }

func (f *fetcher) ack(c *simReplica) {
	f.runActions(f.scheduler.Ack(c.fetchHandle, f.p.b.isMemoryOnly()))
}

// A fetchResult is a fetch response with the record data of each partition.
type fetchResult struct {
	resp replica.FetchResponse
	data [][]byte
}

func (a *fetchResult) dataOf(i int) []byte {
	if len(a.data) == 0 {
		return nil
	}
	return a.data[i]
}

// send sends one fetch request. done receives nil if the call fails or the response has a top-level
// error.
func (f *fetcher) send(req replica.FetchRequest, timeout time.Duration, done func(*fetchResult)) *call {
	serve := func(q *process, respond func(any)) {
		q.serveFetch(req, func(a *fetchResult) { respond(a) })
	}
	ended := func(v any, err error) {
		a, ok := v.(*fetchResult)
		if err != nil || !ok || a.resp.Err() != nil {
			a = nil
		}
		done(a)
	}
	if f.bypassNetwork {
		return f.callDirectly(timeout, serve, ended)
	}
	return f.p.w.call(f.p.b, f.leader, "serve", needsDisk, timeout, serve, ended)
}

// handleFetchResponse passes one partition of the leader's response to the replica.
func (c *simReplica) handleFetchResponse(req *replica.RoundPartition[*simReplica], a replica.FetchAnswer, data []byte) {
	if c.p.dead {
		return
	}
	c.p.w.observer.markChanged(c)
	out := c.HandleFetchResponse(c.now(), req.Sequence, req.Part, a, data)
	c.trackWatermarkEpoch(replica.Answered{Answer: a}, out)
	c.completeRequests()
}
