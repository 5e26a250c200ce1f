package node

import (
	"sync"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/internal/insync"
	"github.com/samsalog/samsa/replica/internal/throttle"
)

// copyLimiter enforces [partition.Table.CopyRate] across all leaders that the broker fetches from.
// It needs no timer: a replica without tokens is left out of the fetch, and the scheduler polls such
// a replica again within 100 ms.
type copyLimiter struct {
	mu     sync.Mutex // guards bucket
	bucket throttle.Limiter
}

// isInitialCopy reports whether the copy rate applies to the replica. The caller must own it.
func (r *Replica) isInitialCopy() bool {
	return r.Follower != nil && insync.IsInitialCopy(r.Topic.Name, r.State, r.env.self)
}

// nextThrottledFetch fills in the replica's part of a fetch, within the copy rate. An ack request
// needs no tokens. The caller must own the replica.
func (r *Replica) nextThrottledFetch(now time.Time, leader partition.BrokerID, maxBytes int32, a *replica.FetchRoundPartition[*Replica]) {
	rate, l := r.env.copyRate(), &r.env.copyLimiter
	l.mu.Lock()
	l.bucket.SetRate(now, rate)
	throttled, allowed := l.bucket.Throttled(now, &r.initialCopy), true
	if maxBytes > 0 {
		maxBytes = l.bucket.Reserve(now, &r.initialCopy, maxBytes)
		allowed = maxBytes > 0
	}
	l.mu.Unlock()
	if !allowed {
		a.Wants, a.Cools = false, false
		return
	}
	a.Part, a.Wants, a.Cools = r.NextFetch(now, leader, a.Sequence, maxBytes, a.Start)
	a.Part.Throttled = throttled
}

// chargeCopiedBytes accounts for a response with size bytes of records, after it has been applied.
// The caller must own the replica.
func (r *Replica) chargeCopiedBytes(now time.Time, size int, epoch log.Epoch, resp *replica.FetchAnswer) {
	l, end := &r.env.copyLimiter, r.Log.End()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.bucket.Charge(now, &r.initialCopy, throttle.Response{Bytes: size, End: end, LeaderEnd: resp.End, LeaderEpoch: epoch, AppendedBytes: resp.AppendedBytes})
}

// reportAppendedBytes adds the leader's running total to its response, if the follower is subject
// to the copy rate. The caller must own the replica.
func (r *Replica) reportAppendedBytes(follower partition.BrokerID, resp *replica.FetchAnswer) {
	if r.Leader != nil && insync.IsInitialCopy(r.Topic.Name, r.State, follower) {
		resp.AppendedBytes = r.appendedBytes
	}
}

func (p *metadataCache) copyRate() int64 {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.table.CopyRate()
}
