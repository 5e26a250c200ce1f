package local

import (
	"slices"
	"sync"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// A Delayed is the entry of a delayed request in one replica's wait list. A request may wait on
// many replicas, and all its entries share one [Waker].
type Delayed struct {
	replica.Delayed

	Role                  *Role             // the replica's role when the request arrived
	Waker                 Waker             // wakes the request
	fetchSessionPartition *sessionPartition // nil unless the entry belongs to a [SessionState]
}

// A Waker wakes a delayed request. Its methods may be called with the replica's wait list locked,
// and must not block.
type Waker interface {
	Ring(p *Delayed) // the entry is ready, so the request must be completed now
	Soon()           // the request must be completed within replica.HighWatermarkDelay
	Left(p *Delayed) // a newer request has displaced p from the wait list
}

// lockedWaitList holds the delayed requests of a replica.
type lockedWaitList struct {
	mu sync.Mutex // guards the list; acquired before the lock of a [SessionState]
	replica.WaitList[*Delayed]
}

// wakeIfReady wakes the request if it is ready, and reports whether it is.
func (r *Replica) wakeIfReady(p *Delayed) bool { return r.notifyIfReady(p, wakeRequest) }

func wakeRequest(p *Delayed) { p.Waker.Ring(p) }

func (r *Replica) notifyIfReady(p *Delayed, onReady func(*Delayed)) bool {
	switch p.Readiness(r.View(p.Role)) {
	case replica.Ready:
		onReady(p)
		return true
	case replica.ReadySoon:
		p.notifySoon()
	case replica.NotReady:
	}
	return false
}

func (p *Delayed) notifySoon() {
	if session, ok := p.Waker.(*SessionState); ok {
		session.deferEntry(p)
	} else {
		p.Waker.Soon()
	}
}

// AddDelayedFetch adds a request to the wait list, unless the list has a newer one from the same
// follower.
func (r *Replica) AddDelayedFetch(p *Delayed) {
	r.delayedFetches.mu.Lock()
	displaced := r.delayedFetches.Add(p)
	displaced.notifySuperseded()
	r.delayedFetches.mu.Unlock()
	if displaced != p {
		r.wakeIfReady(p) // the awaited change may have happened before the entry was added
	}
}

func (p *Delayed) notifySuperseded() {
	if p != nil {
		p.Waker.Left(p)
	}
}

// RemoveDelayedFetch removes a request from the wait list if it is present.
func (r *Replica) RemoveDelayedFetch(p *Delayed) {
	r.delayedFetches.mu.Lock()
	defer r.delayedFetches.mu.Unlock()
	r.delayedFetches.Remove(p)
}

// RemoveOlderFetch removes the follower's delayed fetch if it was sent before request by.
func (r *Replica) RemoveOlderFetch(follower partition.BrokerID, by replica.FetchNumber) {
	r.delayedFetches.mu.Lock()
	defer r.delayedFetches.mu.Unlock()
	r.delayedFetches.RemoveOlder(follower, by).notifySuperseded()
}

// WakeDelayedFetches removes and wakes the delayed requests that are ready. The host calls it after each
// input.
func (r *Replica) WakeDelayedFetches() {
	r.delayedFetches.mu.Lock()
	defer r.delayedFetches.mu.Unlock()
	r.delayedFetches.Wake(r.wakeIfReady)
}

// TakeReadyDelayedFetches is like [Replica.WakeDelayedFetches], but passes the ready requests to onReady instead of
// waking them. The wait list is locked during the calls.
func (r *Replica) TakeReadyDelayedFetches(onReady func(*Delayed)) {
	r.delayedFetches.mu.Lock()
	defer r.delayedFetches.mu.Unlock()
	r.delayedFetches.Wake(func(p *Delayed) bool { return r.notifyIfReady(p, onReady) })
}

// Waiting returns a copy of the wait list.
func (r *Replica) Waiting() []*Delayed {
	r.delayedFetches.mu.Lock()
	defer r.delayedFetches.mu.Unlock()
	return slices.Clone(r.delayedFetches.All())
}
