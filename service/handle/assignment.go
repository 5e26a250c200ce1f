package handle

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
)

// consumerCloseTimeout is how long Consumer.Close waits for OnRevoked. It then stops the heartbeats, so a
// handler that continued could run at the same time as the next owner's.
const consumerCloseTimeout = 5 * time.Second

// An assignment adds and removes partitions. It knows the order in which the other parts must start, finish
// and forget their work on one. The consumer's callbacks, drain and close acquire the monitor, and the
// other methods require it.
type assignment struct {
	*member
	mu         *monitor
	partitions partitionMap
	requeuer   *requeuer
	memory     *memoryBudget
	dispatcher *dispatcher
	committer  *committer
	opener     *waitLogOpener
	mover      *waitLogMover
	outbox     *outbox
	maintainer *maintainer

	stateKeeper *stateKeeper // may be nil

	renameChecked bool // see checkNotRenamedOnce; only onAssigned accesses it
}

// onAssigned is the consumer's OnAssigned callback. It restores the state of each partition from
// its committed position.
func (a *assignment) onAssigned(tps []samsa.TopicPartition) {
	a.mu.Lock()
	a.renameChecked = a.renameChecked && len(a.partitions) > 0
	a.mu.Unlock()
	positions, err := a.consumer.Committed(a.readCtx, tps...)
	if err == nil {
		// The group may have been paused before this member joined. It may also have been deleted, and the
		// controller may be removing its topics; see package leftover.
		err = unexported.Router(a.client).Sync(a.readCtx)
	}
	if err == nil && slices.ContainsFunc(positions, func(p samsa.Position) bool { return p.Offset < 0 }) {
		err = cmp.Or(a.checkStateProgress(a.readCtx, positions...), a.checkNotRenamedOnce())
	}
	if err == nil {
		err = a.checkHandover(positions)
	}
	if errors.Is(err, errRejoin) {
		for _, tp := range tps { // otherwise the consumer may commit its Start, which would pass for progress
			_ = a.consumer.Seek(tp, 0) // fails only if the partition is being lost
		}
	}
	if err != nil {
		if !errors.Is(err, samsa.ErrNotAssigned) { // after ErrNotAssigned, OnLost follows
			a.abort(err)
		}
		return
	}
	a.descriptor.compare(a.member, positions)
	existing := a.existingWaitTopics(positions)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.dispatcher.followPause()
	if len(a.partitions) == 0 {
		a.opener.divideJobBudget(tps)
	} else {
		a.opener.extendJobBudget(len(a.partitions)+len(tps), tps)
	}
	for _, pos := range positions {
		if s := a.takeOver(pos, existing); s != nil {
			a.maintainer.wakeFor(s)
		}
	}
}

// checkNotRenamedOnce calls checkNotRenamed, which reads all commits of the group, unless that has
// passed and the member has held partitions ever since. A group with members is not renamed.
func (a *assignment) checkNotRenamedOnce() error {
	if a.renameChecked {
		return nil
	}
	err := a.checkNotRenamed(a.readCtx)
	a.renameChecked = err == nil
	return err
}

// existingWaitTopics returns the sorted names of the partitions' wait topics that the view has.
func (a *assignment) existingWaitTopics(positions []samsa.Position) (names []string) {
	view := unexported.Router(a.client).View
	for _, pos := range positions {
		name := topics.WaitTopic(a.cfg.Group, pos.Topic)
		if _, ok := view.Topic(name); ok {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// takeOver starts on a partition at the group's committed position, given the sorted names of the
// existing wait topics. It may return nil if the partition is being lost. The caller must hold the monitor.
func (a *assignment) takeOver(pos samsa.Position, existing []string) *partitionState {
	start := samsa.Position{TopicPartition: pos.TopicPartition, Epoch: -1}
	switch {
	case a.requeuer.isRequeueTopic(pos.Topic) && a.requeuer.wouldSkipRequeuedDeadLetters(pos):
		// Finished dead letters are deleted, so the log starts at the first unfinished one. The
		// position is committed, so that it replaces a reset or a rename's mark, and the group's lag
		// includes the letters.
		if a.consumer.Seek(pos.TopicPartition, 0) != nil { // Seek fails only if the partition is being lost
			return nil
		}
		a.addPartition(start).commits.forceCommit()
	case pos.Offset < 0 && a.cfg.Consumer.Start == samsa.StartEarliest:
		// Force a commit. Without one, the partition would show no lag while the group has no
		// members.
		a.addPartition(start).commits.forceCommit()
	case a.descriptor.attach(pos) != pos:
		a.addPartition(pos).commits.forceCommit()
	default:
		a.addPartition(pos)
	}
	_, hasWaitTopic := slices.BinarySearch(existing, topics.WaitTopic(a.cfg.Group, pos.Topic))
	s := a.partitions[pos.TopicPartition]
	if hasWaitTopic || s.wait.takeover.Checkpoint != nil {
		a.opener.beginRestore(s)
	}
	return s
}

// addPartition creates the state for a partition at pos, replacing any previous state. The caller must
// hold the monitor.
func (a *assignment) addPartition(pos samsa.Position) *partitionState {
	if old := a.partitions[pos.TopicPartition]; old != nil {
		a.dropPartition(old)
	}
	s := newPartitionState(a.member, pos, a.requeuer.isRequeueTopic(pos.Topic))
	a.partitions[s.tp] = s
	a.stateKeeper.addPartition(s)
	a.dispatcher.addPartition(s)
	return s
}

// rewindPartition resets a partition's state after the consumer has moved backward because the cluster
// lost records. It reports whether the consumer delivers rec again, as it must if
// earlier ones are unfinished. The caller must hold the monitor.
func (a *assignment) rewindPartition(s *partitionState, rec *samsa.Record) (next *partitionState, redelivers bool) {
	to := slices.Min(append(s.window.UnfinishedOffsets(), rec.Offset))
	pos := s.window.RewoundTo(rec.Offset)
	pos.Epoch = rec.Epoch // the position is valid after the loss
	next = a.addPartition(pos)
	if s.dispatch.paused {
		a.dispatcher.inheritPause(next)
	}
	if redelivers = to < rec.Offset || s.wait.index != nil; redelivers {
		_ = a.consumer.Seek(s.tp, to) // fails only if the partition is being lost
	}
	if s.wait.index != nil {
		a.opener.beginRestore(next)
	}
	return next, redelivers
}

// beginRevocation starts no more attempts in the partitions, and returns those that are not gone. The caller
// must hold the monitor.
func (a *assignment) beginRevocation(tps []samsa.TopicPartition) (revoking []*partitionState) {
	for _, tp := range tps {
		if s := a.partitions[tp]; s != nil {
			a.setOwnership(s, handingOver)
			s.stopStartingAttempts()
			revoking = append(revoking, s)
		}
	}
	return revoking
}

// onRevoked is the consumer's OnRevoked callback. It commits the results of the partitions' handlers as a
// clean handover. No partition gets records meanwhile. Normally, a revocation or drain has waited for the
// handlers, but not if the client is closed before Run has returned.
func (a *assignment) onRevoked(tps []samsa.TopicPartition) {
	a.mu.Lock()
	revoking := a.beginRevocation(tps)
	if len(revoking) == 0 {
		a.mu.Unlock()
		return
	}
	a.dispatcher.awaitHandlers(min(a.cfg.Grace, consumerCloseTimeout), slices.DeleteFunc(slices.Clone(revoking), isCanceled))
	a.mover.awaitWrites(handoverFlushTimeout, revoking)
	a.outbox.commitOrDiscard(baseCommitTimeout, revoking)
	for _, s := range revoking {
		s.window.Release()
	}
	a.mu.Unlock()
	if err := a.committer.commitPositions(context.Background(), revoking...); err != nil {
		a.cfg.Logger.Warn("last commit of partitions failed", "group", a.cfg.Group, "error", err)
	}
	a.maintainer.cleanUpRevokedPartitions(revoking)
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, s := range revoking {
		a.dropPartition(s)
	}
	a.opener.divideJobBudget(slices.Collect(maps.Keys(a.partitions)))
}

// onLost is the consumer's OnLost callback. It drops the partitions without committing the results
// of their handlers.
func (a *assignment) onLost(tps []samsa.TopicPartition) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, tp := range tps {
		if s := a.partitions[tp]; s != nil {
			a.logLostCalls(s)
			a.dropPartition(s)
		}
	}
	a.opener.divideJobBudget(slices.Collect(maps.Keys(a.partitions)))
}

// logLostCalls explains why a call of a lost partition starts again. The caller must hold the monitor.
func (a *assignment) logLostCalls(s *partitionState) {
	if it, running := s.window.LongestAttempt(time.Now()); it != nil && !isCanceled(s) {
		a.cfg.Logger.Warn("partition lost during a call; its record will be handled again", "group", a.cfg.Group, "topic", it.Record.Topic,
			"partition", it.Record.Partition, "offset", it.Record.Offset, "running", running,
			"remedy", "to let calls outlast an outage of the brokers, raise Consumer.SessionTimeout")
	}
}

// dropPartition discards a partition's state and cancels its handlers. It may be called again for the
// same partition. The caller must hold the monitor.
func (a *assignment) dropPartition(s *partitionState) {
	if s.commits.hasUncommittedOutput() {
		a.outbox.discard(s)
	}
	a.committer.cancelCommit(s)
	if !s.isGone() {
		a.memory.add(s, -s.unfinishedBytes)
		a.dispatcher.trackStaleAttempts(s)
		a.opener.closeWaitLog(s)
	}
	a.setOwnership(s, gone)
	s.cancel()
	if a.partitions[s.tp] == s {
		delete(a.partitions, s.tp)
	}
	a.stateKeeper.removePartition(s)
	a.dispatcher.removePartition(s)
	a.mu.notify()
}

// drain begins the shutdown. It waits for the running handlers, then for their writes to the wait logs,
// and then for their output. If the handlers take long, the group revokes the partitions meanwhile. It returns the
// number of handlers that have ignored cancelHandlers.
func (a *assignment) drain(cancelHandlers func()) (stuck int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	announcement := time.AfterFunc(releaseDelay, unexported.Consumer(a.consumer).BeginStop)
	stuck = a.dispatcher.stop(cancelHandlers)
	announcement.Stop()
	a.mover.awaitWrites(shutdownFlushTimeout, a.partitions.list())
	a.outbox.commitOrDiscard(shutdownFlushTimeout, a.partitions.list())
	a.outbox.close()
	return stuck
}

// close ends the shutdown, after the consumer has been closed. It waits for the goroutines of all partitions.
func (a *assignment) close() {
	a.mu.Lock()
	for _, s := range a.partitions { // some remain if the consumer could not leave the group
		a.dropPartition(s)
	}
	a.dispatcher.close()
	a.mu.Unlock()
	a.opener.awaitExit()
	a.mover.awaitExit()
}
