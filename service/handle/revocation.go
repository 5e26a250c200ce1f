package handle

import (
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/consume"
)

// releaseDelay is how long the idle partitions of a rebalance or a stop wait for the others. With short
// calls, all of them then move with one commit and one heartbeat.
const releaseDelay = 100 * time.Millisecond

// releaseSpacing times the member's partitions is the least time between two releases. Each costs a heartbeat that
// lists all partitions, so their number must not grow with those.
const releaseSpacing = time.Millisecond

// A revocation waits for the running calls of the partitions that one assignment has taken away. The monitor
// guards it.
type revocation struct {
	*assignment
	remaining []*partitionState        // those that it has not released
	unknown   []consume.TopicPartition // those for which the runner has no state
	release   func([]consume.TopicPartition)
}

// Drain implements [consume.Drainer]. It starts no more attempts in the partitions, while the others continue.
func (a *assignment) Drain(tps []consume.TopicPartition, incremental bool) (wait func(release func([]consume.TopicPartition))) {
	a.mu.Lock()
	defer a.mu.Unlock()
	r := &revocation{assignment: a}
	for _, tp := range tps {
		s := a.partitions[samsa.TopicPartition(tp)]
		if s == nil {
			r.unknown = append(r.unknown, tp)
			continue
		}
		a.setOwnership(s, draining)
		s.stopStartingAttempts()
		s.revocation = r
		r.remaining = append(r.remaining, s)
	}
	return func(release func([]consume.TopicPartition)) {
		a.mu.Lock()
		defer a.mu.Unlock()
		r.release = release
		r.run(incremental)
	}
}

// Resume implements [consume.Drainer].
func (a *assignment) Resume(tps []consume.TopicPartition) (resumed []consume.TopicPartition) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, tp := range tps {
		s := a.partitions[samsa.TopicPartition(tp)]
		if s == nil || !s.isResumable() || a.dispatcher.isStopping() {
			continue
		}
		a.setOwnership(s, owned)
		s.allowStartingAttempts()
		s.revocation = nil
		a.dispatcher.resumePartition(s)
		resumed = append(resumed, tp)
	}
	a.mu.notify()
	return resumed
}

// isResumable is true for a draining partition that has a running call, or a store that a forwarded record may be
// using. Any other is about to be released, and the drain may have interrupted its takeover.
func (s *partitionState) isResumable() bool {
	return s.ownership == draining && !isCanceled(s) && (s.window.Running() > 0 || s.state.store != nil)
}

// run releases all partitions that are not resumed. It cancels the calls that outlast Config.Grace.
func (r *revocation) run(incremental bool) {
	deadline := time.Now().Add(r.cfg.Grace)
	if incremental {
		r.releaseEachWhenIdle(deadline)
	} else {
		r.mu.await(r.cfg.Grace, r.isDrained)
	}
	if !r.isDrained() {
		r.dispatcher.cancelHandlersOf(r.cfg.Grace, r.remaining)
	}
	r.releaseExcept(nil)
}

// releaseEachWhenIdle returns when no call is left, or at the deadline. A stop replaces that with its own.
func (r *revocation) releaseEachWhenIdle(deadline time.Time) {
	spacing := time.Duration(len(r.partitions)) * releaseSpacing
	r.mu.await(min(releaseDelay, r.cfg.Grace), r.isDrained)
	for !r.isDrained() {
		timeout := time.Until(deadline)
		if r.dispatcher.isStopping() {
			timeout = r.dispatcher.graceOfStop()
		}
		if timeout <= 0 {
			return
		}
		r.releaseExcept(r.busyHomes())
		r.mu.await(min(spacing, timeout), r.isDrained)
		r.mu.await(timeout-spacing, func() bool { return r.isDrained() || r.hasIdlePartition() })
	}
}

// isDrained also forgets the partitions that have been resumed.
func (r *revocation) isDrained() bool {
	r.remaining = slices.DeleteFunc(r.remaining, func(s *partitionState) bool { return s.revocation != r })
	return r.dispatcher.hasStopped() || countRunning(r.remaining) == 0
}

// homeOf returns the partition that s must move with. With state, forwarded records need the store of their home.
func (r *revocation) homeOf(s *partitionState) samsa.TopicPartition {
	if r.layout != nil {
		if home, ok := r.layout.homeOf(s.tp); ok {
			return home
		}
	}
	return s.tp
}

func (r *revocation) busyHomes() map[samsa.TopicPartition]bool {
	busy := make(map[samsa.TopicPartition]bool)
	for _, s := range r.remaining {
		if s.window.Running() > 0 {
			busy[r.homeOf(s)] = true
		}
	}
	return busy
}

func (r *revocation) hasIdlePartition() bool {
	busy := r.busyHomes()
	return slices.ContainsFunc(r.remaining, func(s *partitionState) bool { return !busy[r.homeOf(s)] })
}

// releaseExcept passes the partitions to the consumer, except for those of the given homes.
func (r *revocation) releaseExcept(homes map[samsa.TopicPartition]bool) {
	released := r.unknown
	var kept []*partitionState
	for _, s := range r.remaining {
		if homes[r.homeOf(s)] {
			kept = append(kept, s)
			continue
		}
		if !s.isGone() {
			r.setOwnership(s, handingOver)
		}
		released = append(released, consume.TopicPartition(s.tp))
	}
	r.remaining, r.unknown = kept, nil
	r.release(released)
}
