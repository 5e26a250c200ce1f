package samsatest

import (
	"context"
	"time"

	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/base/testhook"
)

// This file injects the kinds of [Rebalance].

// maxOverlap ends the call of a stalled instance that waits for the cluster, which it can no longer reach.
const maxOverlap = 5 * time.Second

// zombieDelay lets the new owner of a partition handle the later records.
const zombieDelay = 5 * time.Second

// A stalledCall waits until another instance has begun a call for its record.
type stalledCall struct {
	instance *instance
	release  context.CancelFunc
	isZombie bool // later records may overtake it
}

// stall freezes an instance, and moves its partitions to a new one. It returns once that has reached the record, or
// zombieDelay later for a zombie, or when the instance has crashed.
func (r *exploredRun) stall(in *instance, d delivery, isZombie bool) {
	released, release := r.cluster.pauses.withTimeout(r.ended, r.cluster.timing.giveUp)
	defer release()
	defer context.AfterFunc(in.ctx, release)()
	r.mu.Lock()
	r.stalled[d] = &stalledCall{in, release, isZombie}
	r.mu.Unlock()
	deployment := in.deployment
	deployment.withLock(func() { deployment.recovering++ })
	context.AfterFunc(in.crashed, func() { deployment.endRecovery(false) })

	in.frozen.Store(true)
	for begun := time.Now(); in.runningCalls.Load() > 0 && time.Since(begun) < maxOverlap; { // only the stalled call overlaps
		sleep.For(context.Background(), r.cluster.nextPollDelay(begun))
	}
	r.cluster.evict(in.members())
	in.evictKafkaClients()
	deployment.withLock(deployment.startInstance)
	<-released.Done()

	r.mu.Lock()
	_, unclaimed := r.stalled[d]
	delete(r.stalled, d)
	r.mu.Unlock()
	if isZombie && !unclaimed {
		sleep.For(r.ended, zombieDelay)
	}
	if unclaimed || !r.goUnlessEnded(func() { _ = sleep.For(in.ctx, maxOverlap); in.crash() }) {
		in.crash()
	}
}

// releaseStalled lets the stalled calls for the same records continue. The results wait for their ends, so that later
// records keep their order.
func (r *exploredRun) releaseStalled(in *instance, call testhook.Call) (waits []func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, rec := range call.Records {
		if s := r.stalled[deliveryOf(call, rec)]; s != nil && s.instance != in {
			delete(r.stalled, deliveryOf(call, rec))
			if s.release(); !s.isZombie {
				waits = append(waits, func() { <-s.instance.crashed.Done() })
			}
		}
	}
	return waits
}

// beginHandover starts a second instance, which gets some of the partitions of in.
func (r *exploredRun) beginHandover(in *instance, i injection) {
	d := in.deployment
	d.withLock(func() {
		if d.closed || !r.reach(in, i) {
			return
		}
		d.startInstance()
		r.mu.Lock()
		defer r.mu.Unlock()
		r.visitor = d.instances[len(d.instances)-1]
	})
}

// endsHandover reports whether the second instance of a handover has got a key that another instance has handled.
func (r *exploredRun) endsHandover(in *instance, call testhook.Call) (ends bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, rec := range call.Records {
		key := point{group: call.Group, key: keyOf(rec)}
		if r.firstHandlers[key] == nil {
			r.firstHandlers[key] = in
		}
		ends = ends || in == r.visitor && r.firstHandlers[key] != in
	}
	return ends
}
