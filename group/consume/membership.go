package consume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/base/stack"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// membership is the consumer's group state. It is guarded by the consumer's mu, except for the
// session pointer, diagnostics, drain and done, which are set only once, and diagnosedHeartbeat.
type membership struct {
	session                *group.Session // nil without a group
	diagnostics            func() string  // see SetDiagnostics; may be nil
	started                bool
	nextTickAt             time.Time
	sessionTimeout         time.Duration             // according to the coordinator, because Kafka ignores the member's own
	heartbeat              heartbeatCall             // the latest one
	heartbeatResumed       <-chan struct{}           // replaces nextTickAt while that is parked, and is nil otherwise
	diagnosedHeartbeat     atomic.Pointer[idle.Poll] // that heartbeat, until its diagnostics are outdated
	deferredJoin           *group.HeartbeatRequest   // join held back until the loop body returns; see sendHeartbeat
	warnedLimit            time.Duration             // the longest heartbeat timeout that was logged since the last response
	sessionEnded           bool                      // the session has ended
	done                   chan struct{}             // closed when the session ends
	generation             int                       // incremented whenever all partitions are lost
	rebalanceJobs          []rebalanceJob
	rebalanceWorkerRunning bool
	callbackStuck          bool               // a callback was abandoned, so no further jobs run
	autoCommitting         bool               // an automatic commit is in progress
	cancelAutoCommit       context.CancelFunc // cancels the latest automatic commit
	autoCommitDue          bool
	commitSequence         int64 // sequence number of the latest commit
	rejection              error // the transport's own explanation of a permanent rejection, if any
}

// A rebalanceJob is a change of partitions that may have to wait for the loop body. Jobs run one at
// a time, on a goroutine that exists only while jobs are queued.
type rebalanceJob struct {
	generation int // membership generation when the job was queued
	do         func(generation int)
}

// stepGroupSession passes one input to the group session and performs the resulting actions.
func (c *Consumer) stepGroupSession(in group.SessionInput) {
	c.mu.Lock()
	defer c.mu.Unlock()
	m := &c.membership
	if m.sessionEnded {
		return
	}
	now := time.Now()
	c.renewFromParkedHeartbeat()
	out := m.session.Step(now, in)
	if len(out.Lost)+len(out.Revoke)+len(out.Assigned) > 0 {
		c.countRebalance()
	}
	if len(out.Lost) > 0 || out.Fatal != partition.OK {
		c.loseAllPartitions()
	}
	if len(out.Revoke) > 0 {
		c.beginRevoke(out.Revoke)
	}
	if ids := out.Returned; len(ids) > 0 {
		c.enqueueRebalanceJob(func(generation int) { c.resumePartitions(generation, ids) })
	}
	if ids := out.Assigned; len(ids) > 0 {
		c.enqueueRebalanceJob(func(generation int) { c.assignPartitions(generation, ids) })
	}
	if a, answered := in.(group.Answered); answered {
		m.warnedLimit = 0
		m.sessionTimeout = cmp.Or(time.Duration(a.Response.SessionMs)*time.Millisecond, m.sessionTimeout)
	}
	if out.Late > m.warnedLimit && m.deferredJoin == nil {
		m.warnedLimit = out.Late
		c.cfg.Logger.Warn("heartbeat timed out", "next_limit", out.Late)
	}
	if out.Send != nil {
		c.sendHeartbeat(*out.Send)
	}
	if out.Fatal != partition.OK {
		c.pendingErr = c.groupRejectionError(out.Fatal, out.Reason)
	}
	if out.Left || out.Fatal != partition.OK {
		m.sessionEnded = true
		close(m.done)
	}
	m.nextTickAt, m.heartbeatResumed = out.Wake, nil
	if parked := m.heartbeat.poll.WhileParked(); parked != nil && parked.Err() == nil && !m.sessionEnded {
		m.nextTickAt, m.heartbeatResumed = time.Time{}, parked.Done()
	}
	chans.Notify(c.checkAllPartitions)
	chans.Notify(c.wakeDelivery)
}

// groupRejectionError returns the error for a consumer that its group has permanently rejected.
func (c *Consumer) groupRejectionError(code partition.Code, reason string) error {
	hint := ""
	switch {
	case errors.Is(c.membership.rejection, code):
		return fmt.Errorf("group %q refused this consumer: %w", c.cfg.Group, c.membership.rejection)
	case reason != "":
		hint = ": " + reason
	case code == partition.FencedInstance:
		hint = fmt.Sprintf(": instance id %q belongs to another consumer that is at work; give each consumer its own", c.cfg.Instance)
	case code == partition.Unsupported && c.cfg.Assignor != "":
		hint = fmt.Sprintf(": the group's broker has no assignor %q; give it to Config.Assignors of every broker", c.cfg.Assignor)
	}
	return fmt.Errorf("group %q refused this consumer%s: %w", c.cfg.Group, hint, code)
}

// sendHeartbeat sends a heartbeat in the background, and cancels the previous one. The caller must
// hold mu.
//
// A consumer that has lost its partitions rejoins only after the loop body has returned. If the
// body hangs, rejoining would only keep partitions from other members.
func (c *Consumer) sendHeartbeat(req group.HeartbeatRequest) {
	c.membership.deferredJoin = nil
	if req.Epoch == group.Join && c.appProcessingRecords {
		c.membership.deferredJoin = &req
		return
	}
	previous := c.membership.heartbeat.poll
	if previous != nil {
		previous.Cancel()
	}
	poll := idle.NewPoll(c.ctx, c.cfg.SessionTimeout, c.link, previous)
	c.membership.heartbeat = heartbeatCall{poll, req.Sequence}
	c.membership.diagnosedHeartbeat.Store(poll)
	c.goroutines.Go(func() {
		stack.Grow()
		resp, err := c.cluster.Heartbeat(poll, c.withDiagnostics(req))
		poll.End(err == nil && resp.Code == partition.OK && resp.Assignment == nil)
		if errors.Is(err, partition.ReplicaDamaged) || errors.Is(err, partition.Denied) { // both last until an operator acts
			c.mu.Lock()
			c.pendingErr = fmt.Errorf("group %s: %w", req.Group, err)
			chans.Notify(c.wakeDelivery)
			c.mu.Unlock()
			if req.Epoch == group.Leave || req.Epoch == group.LeaveForNow { // Close would wait in vain
				resp, err = group.HeartbeatResponse{Code: partition.UnknownMember}, nil
			}
		}
		if e, ok := errors.AsType[*partition.Error](err); ok && e.Code == partition.Unsupported { // from a transport to Kafka
			c.mu.Lock()
			c.membership.rejection = e
			c.mu.Unlock()
			resp, err = group.HeartbeatResponse{Code: e.Code}, nil
		}
		if err != nil {
			c.stepGroupSession(group.Unanswered{Sequence: req.Sequence})
			return
		}
		if resp.Code == partition.UnreleasedInstance && req.Sequence == 1 {
			c.cfg.Logger.Info("consumer waits until its instance id is free", "instance", req.Instance)
		}
		c.stepGroupSession(group.Answered{Sequence: req.Sequence, Response: resp})
	})
}

// markAppIdle records that no loop body is running, and sends a deferred join. The caller must hold
// mu.
func (c *Consumer) markAppIdle() {
	c.appProcessingRecords = false
	if req := c.membership.deferredJoin; req != nil && !c.closing {
		c.sendHeartbeat(*req)
	}
}

// enqueueRebalanceJob queues a rebalance job, and starts the worker goroutine if necessary. The
// caller must hold mu.
func (c *Consumer) enqueueRebalanceJob(do func(generation int)) {
	m := &c.membership
	m.rebalanceJobs = append(m.rebalanceJobs, rebalanceJob{m.generation, do})
	if !m.rebalanceWorkerRunning {
		m.rebalanceWorkerRunning = true
		c.goroutines.Go(c.runRebalanceJobs)
	}
}

func (c *Consumer) runRebalanceJobs() {
	for {
		c.mu.Lock()
		m := &c.membership
		if m.callbackStuck {
			c.mu.Unlock()
			return
		}
		if len(m.rebalanceJobs) == 0 {
			m.rebalanceWorkerRunning = false
			c.mu.Unlock()
			return
		}
		j := m.rebalanceJobs[0]
		m.rebalanceJobs = m.rebalanceJobs[1:]
		c.mu.Unlock()
		j.do(j.generation)
	}
}

// loseAllPartitions drops all partitions immediately. Only the OnLost callback waits for the loop
// body. The caller must hold mu.
func (c *Consumer) loseAllPartitions() {
	c.membership.generation++
	var partitions []TopicPartition
	for _, p := range c.partitions {
		if !p.onAssignedNotCalled {
			partitions = append(partitions, p.name)
		}
		c.noteRemoval(p)
		c.keepDeliveries(p)
		p.removed, p.reader = true, nil
		p.generation++
	}
	for broker := range c.fetch.inFlight { // the responses are of no use, and on a slow link they would delay the join
		c.cancelFetches(broker)
	}
	c.partitions, c.partitionsInProcessing = nil, nil
	chans.Notify(c.appIdleSignal) // a job that waits for the loop body may be obsolete now
	if len(partitions) > 0 && c.cfg.OnLost != nil {
		c.enqueueRebalanceJob(func(int) {
			if c.blockDelivery(func() bool { return true }) {
				c.runCallback("OnLost", c.cfg.OnLost, partitions)
			}
			c.unblockDelivery()
		})
	}
}

// beginRevoke stops delivery from the partitions immediately, and queues a job to release them. The
// caller must hold mu.
func (c *Consumer) beginRevoke(ids []partition.ID) {
	for _, p := range c.partitions {
		if slices.Contains(ids, p.id) {
			p.revoking = true
		}
	}
	job := c.revokePartitions
	if c.cfg.Drainer != nil {
		job = c.drainPartitions
	}
	c.enqueueRebalanceJob(func(generation int) { job(generation, ids) })
}

// revokePartitions releases partitions. It waits until the application has processed their
// delivered records, commits those, calls OnRevoked, and then notifies the group.
func (c *Consumer) revokePartitions(generation int, ids []partition.ID) {
	parts, partitions, ok := c.quiescePartitions(generation, ids)
	if ok && !c.cfg.Manual {
		ctx, cancel := context.WithTimeout(c.ctx, c.cfg.RebalanceTimeout)
		if err := c.commitProcessedOffsets(ctx, parts); err != nil && c.ctx.Err() == nil {
			c.cfg.Logger.Warn("commit of revoked partitions failed", "error", err)
		}
		cancel()
	}
	if ok && c.isCurrentGeneration(generation) {
		c.runCallback("OnRevoked", c.cfg.OnRevoked, partitions)
	}
	c.unblockDelivery()
	c.mu.Lock()
	if ok = ok && c.membership.generation == generation; ok {
		c.removePartitions(parts)
	}
	c.mu.Unlock()
	if ok {
		c.stepGroupSession(group.Revoked{Partitions: ids})
	}
}

// quiescePartitions waits until the application has no unprocessed records of the partitions. If
// OnRevoked is set, it waits until no loop body is running at all. It returns the partitions, the
// names to pass to OnRevoked, and whether the revocation should proceed.
func (c *Consumer) quiescePartitions(generation int, ids []partition.ID) (parts []*partitionState, partitions []TopicPartition, ok bool) {
	c.mu.Lock()
	mustWait := c.cfg.OnRevoked != nil
	for _, p := range c.partitions {
		if slices.Contains(ids, p.id) {
			parts = append(parts, p)
			mustWait = mustWait || p.hasUnprocessedRecords
			if !p.onAssignedNotCalled {
				partitions = append(partitions, p.name)
			}
		}
	}
	ok = c.membership.generation == generation
	c.mu.Unlock()
	if ok && mustWait {
		ok = c.blockDelivery(func() bool { return c.membership.generation == generation })
	}
	return parts, partitions, ok
}

// removePartitions stops reading the partitions and forgets them. The caller must hold mu.
func (c *Consumer) removePartitions(parts []*partitionState) {
	for _, p := range parts {
		c.noteRemoval(p)
		c.keepDeliveries(p)
		c.stopReading(p)
		p.generation++
	}
	c.partitions = slices.DeleteFunc(c.partitions, func(p *partitionState) bool { return p.removed })
}

// stopReading marks p as removed, so that it no longer affects the turns of the others. The caller must hold mu.
func (c *Consumer) stopReading(p *partitionState) {
	p.removed = true
	p.lag.Observe(0)
	p.fetchTurn.Leave()
	c.countMemory(p)
}

func (c *Consumer) isCurrentGeneration(generation int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.membership.generation == generation
}

// blockDelivery stops delivery and waits until no loop body is running, or until wanted, which is
// called with mu held, returns false. It reports whether the caller may proceed. In either case,
// the caller must call unblockDelivery.
func (c *Consumer) blockDelivery(wanted func() bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deliveryBlocked = true
	for c.appProcessingRecords && wanted() {
		c.mu.Unlock()
		select {
		case <-c.appIdleSignal:
		case <-c.ctx.Done():
		}
		c.mu.Lock()
		if c.ctx.Err() != nil {
			return false
		}
	}
	return wanted() && !c.closeAbandonedLoop
}

// unblockDelivery resumes delivery after blockDelivery.
func (c *Consumer) unblockDelivery() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deliveryBlocked = false
	chans.Notify(c.wakeDelivery)
}

// assignPartitions adds newly assigned partitions once their topic names are known, and calls
// OnAssigned.
func (c *Consumer) assignPartitions(generation int, ids []partition.ID) {
	var parts []*partitionState
	var partitions []TopicPartition
	for _, f := range c.awaitTopicNames(generation, ids) {
		c.mu.Lock()
		if c.membership.generation == generation {
			p := c.addPartition(f.name, f.id)
			p.awaitingOnAssignedReturn, p.onAssignedNotCalled = true, true
			parts = append(parts, p)
			partitions = append(partitions, f.name)
		}
		c.mu.Unlock()
	}
	if len(parts) == 0 {
		return
	}
	c.pruneDeliveries()
	announced := c.cfg.OnAssigned == nil
	if !announced {
		if announced = c.blockDelivery(func() bool { return c.membership.generation == generation }); announced {
			c.updatePartitions(parts, func(p *partitionState) { p.onAssignedNotCalled = false }) // a loss during the callback must reach OnLost
			c.runCallback("OnAssigned", c.cfg.OnAssigned, partitions)
		}
		c.unblockDelivery()
	}
	if announced {
		c.updatePartitions(parts, func(p *partitionState) { p.awaitingOnAssignedReturn, p.onAssignedNotCalled = false, false })
	}
	chans.Notify(c.checkAllPartitions)
}

func (c *Consumer) updatePartitions(parts []*partitionState, do func(*partitionState)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range parts {
		do(p)
	}
}

// A namedPartition is a partition whose topic ID has been resolved to a name.
type namedPartition struct {
	name TopicPartition
	id   partition.ID
}

// narrowToTopicsOf returns those of names that are topics of the partitions. It returns all names if
// the cluster cannot find one of the topics by its ID.
func (c *Consumer) narrowToTopicsOf(ids []partition.ID, names []string) []string {
	wanted := make(map[string]bool)
	for _, id := range ids {
		config, ok := c.cluster.CachedTopicConfig(id.Topic)
		if !ok {
			return names
		}
		wanted[config.Name] = true
	}
	var narrowed []string
	for _, name := range names {
		if wanted[name] {
			narrowed = append(narrowed, name)
		}
	}
	return narrowed
}

// awaitTopicNames waits until the metadata has the topic names of all partitions in ids that the
// member still holds, and returns those partitions.
//
// If other jobs are waiting, it requeues the assignment behind them and returns nil. A deleted
// topic never appears in the metadata, and the coordinator withdraws its partitions only after
// earlier revocations are confirmed.
func (c *Consumer) awaitTopicNames(generation int, ids []partition.ID) []namedPartition {
	for waited := false; ; waited = true {
		names := c.subscribedTopics()
		if !waited {
			names = c.narrowToTopicsOf(ids, names)
		}
		topics, changed := c.cluster.Topics(names)
		nameByID := make(map[partition.UUID]string, len(topics))
		for _, t := range topics {
			if t.Partitions > 0 {
				nameByID[t.ID] = t.Name
			}
		}
		var resolved []namedPartition
		missing := false
		c.mu.Lock()
		if c.membership.generation != generation || c.ctx.Err() != nil {
			c.mu.Unlock()
			return nil
		}
		tracked := make(map[partition.ID]bool, len(c.partitions))
		for _, p := range c.partitions {
			tracked[p.id] = true
		}
		now := time.Now()
		for _, id := range ids {
			name, known := nameByID[id.Topic]
			switch {
			case !c.holds(now, id): // revoked in the meantime
			case tracked[id]: // revoked and reassigned while one of the two jobs was postponed
			case !known:
				missing = true
			default:
				resolved = append(resolved, namedPartition{TopicPartition{name, id.Partition}, id})
			}
		}
		if missing && waited && len(c.membership.rebalanceJobs) > 0 {
			c.enqueueRebalanceJob(func(generation int) { c.assignPartitions(generation, ids) })
			c.mu.Unlock()
			return nil
		}
		c.mu.Unlock()
		if !missing {
			return resolved
		}
		c.reportHiddenTopics(topics)
		sleep.UntilEvent(c.ctx, changed, maxBackoff) // the partitions may be lost without a metadata change
	}
}

// addPartition starts tracking a partition, which has no position yet. The caller must hold mu.
func (c *Consumer) addPartition(tp TopicPartition, id partition.ID) *partitionState {
	p := &partitionState{name: tp, id: id, earlierDeliveries: c.unassignedDeliveries[id], lag: c.averageLag.NewLag()}
	p.turn = turnEntry{Value: p, Lag: &p.lag}
	p.fetchTurn = turnEntry{Value: p, Lag: &p.lag}
	delete(c.unassignedDeliveries, id)
	p.progress = offsetProgress{delivered: unknownOffset, processed: unknownOffset, committed: unknownOffset}
	p.leader, p.failedLeader = Leader{Epoch: log.NoEpoch}, Leader{Epoch: log.NoEpoch}
	c.partitions = append(c.partitions, p)
	return p
}

func partitionIDOf(t Topic, n partition.PartitionID) partition.ID {
	return partition.ID{Topic: t.ID, Partition: n}
}

// MemberID returns the ID under which the consumer joins its group.
func (c *Consumer) MemberID() string { return c.cfg.Member }
