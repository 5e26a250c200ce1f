package handle

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/topics"
	"github.com/samsalog/samsa/service/handle/window"
)

// A partitionState is a runner's state for one assigned partition. Its mutable fields are guarded
// by runner.mu.
type partitionState struct {
	tp                   samsa.TopicPartition
	isRequeueTopic       bool
	counters             *topicCounters  // nil if Config.Stats is nil
	ctx                  context.Context // context of this partition's handlers
	cancel               context.CancelFunc
	attemptStartCtx      context.Context // canceled when attempts waiting for the isolation lock must not start
	stopStartingAttempts context.CancelFunc

	// The parts share these state machines.
	lifecycle
	window  *window.Window
	commits commitGate

	// Each of these is changed by one part only.
	dispatch        dispatchState           // dispatcher
	wait            waitLogState            // waitLogMover and waitLogOpener
	failures        failureState            // workers
	maintenance     maintenanceState        // maintainer
	unfinishedBytes int                     // memoryBudget: total size of the unfinished records
	topicID         string                  // poller: ID of the topic that the records were read from
	cancelCommit    context.CancelCauseFunc // committer: ends the partition's running ordinary commit, or is nil
}

// A dispatchState is the dispatcher's state for one partition.
type dispatchState struct {
	paused             bool // in the consumer
	inRunQueue         bool
	hasSecondStart     bool // the partition stays at the head of the run queue for one more attempt
	nextInRunQueue     *partitionState
	staleHandlers      int         // handlers from an earlier assignment that must return before new ones start
	staleHandlersTimer *time.Timer // ends the wait for staleHandlers
	wakeupTimer        *time.Timer
	wakeupAt           time.Time // when wakeupTimer fires; zero if it does not
}

// A failureState describes the failed attempts of one partition.
type failureState struct {
	lastError        string               // of the latest failed attempt, for the messages of package samsatest
	open             openFailures         // for health checks
	deadLetterWrites map[*window.Item]int // failed dead-letter writes per record
}

// A maintenanceState is the maintainer's state for one partition.
type maintenanceState struct {
	retentionWarnedOffset samsa.Offset // the retention warning has been logged for unfinished records below this offset
	trimmedOffset         samsa.Offset // requeued dead letters below this offset have been deleted
}

func (s *partitionState) canStartAttempts() bool {
	return s.isActive() && s.dispatch.staleHandlers == 0 && !s.commits.isBehind()
}

func (s *partitionState) snapshot(now time.Time) snapshot {
	return snapshot{position: s.window.Position(now), version: s.window.Version(), written: s.window.PendingWrites()}
}

// onAssigned is the consumer's OnAssigned callback. It restores the state of each partition from
// its committed position.
func (r *runner) onAssigned(tps []samsa.TopicPartition) {
	positions, err := r.consumer.Committed(r.readCtx, tps...)
	if err != nil {
		if !errors.Is(err, samsa.ErrNotAssigned) { // after ErrNotAssigned, OnLost follows
			r.abort(err)
		}
		return
	}
	existing := r.client.Topics()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.jobBudget.Partitions = len(r.partitions) + len(positions)
	for _, pos := range positions {
		r.takeOver(pos, existing)
	}
	select {
	case r.maintenanceTrigger <- struct{}{}:
	default:
	}
}

// takeOver starts on a partition at the group's committed position, given the sorted names of all topics. It
// may return nil if the partition is being lost. The caller must hold r.mu.
func (r *runner) takeOver(pos samsa.Position, existing []string) *partitionState {
	start := samsa.Position{TopicPartition: pos.TopicPartition, Epoch: -1}
	switch {
	case r.isRequeueTopic(pos.Topic) && r.wouldSkipRequeuedDeadLetters(pos):
		// Finished dead letters are deleted, so the log starts at the first unfinished one. The
		// position is committed for the sake of members from earlier releases, which would
		// otherwise apply Start.
		if r.consumer.Seek(pos.TopicPartition, 0) != nil { // Seek fails only if the partition is being lost
			return nil
		}
		r.addPartition(start).commits.forceCommit()
	case pos.Offset < 0 && r.cfg.Consumer.Start == samsa.StartEarliest:
		// Force a commit. Without one, the partition would show no lag while the group has no
		// members.
		r.addPartition(start).commits.forceCommit()
	default:
		r.addPartition(pos)
	}
	_, hasWaitTopic := slices.BinarySearch(existing, topics.WaitTopic(r.cfg.Group, pos.Topic))
	s := r.partitions[pos.TopicPartition]
	if hasWaitTopic || s.wait.takeover.Checkpoint != nil {
		r.beginRestore(s)
	}
	return s
}

// addPartition creates the state for a partition at pos, replacing any previous state. If handlers
// from an earlier assignment are still running, new ones wait for them for up to Config.Grace. The
// caller must hold r.mu.
func (r *runner) addPartition(pos samsa.Position) *partitionState {
	if old := r.partitions[pos.TopicPartition]; old != nil {
		r.dropPartition(old)
	}
	s := &partitionState{tp: pos.TopicPartition, window: window.New(pos, r.cfg.Attempts)}
	for _, dropped := range r.stalePartitions[s.tp] {
		s.dispatch.staleHandlers += dropped.window.Running()
	}
	s.isRequeueTopic, s.commits.committedOffset, s.failures.deadLetterWrites = r.isRequeueTopic(pos.Topic), pos.Offset, make(map[*window.Item]int)
	s.counters = r.cfg.Stats.countersFor(r.statsKey(s))
	s.ctx, s.cancel = context.WithCancel(r.handlerCtx)
	s.attemptStartCtx, s.stopStartingAttempts = context.WithCancel(s.ctx)
	s.wait.ctx, s.wait.cancel = context.WithCancel(context.WithoutCancel(r.handlerCtx))
	s.wait.takeover = window.ParseCommit(pos)
	r.partitions[s.tp] = s
	r.pauseOrResumePartition(s, time.Now())
	if s.dispatch.staleHandlers > 0 {
		s.dispatch.staleHandlersTimer = time.AfterFunc(r.cfg.Grace, func() {
			r.mu.Lock()
			defer r.mu.Unlock()
			s.dispatch.staleHandlers = 0
			r.resumePartition(s)
		})
	}
	return s
}

// rewindPartition resets a partition's state after the consumer has moved backward because the
// cluster lost records. The caller must hold r.mu.
func (r *runner) rewindPartition(s *partitionState, to samsa.Offset) *partitionState {
	next := r.addPartition(s.window.RewoundTo(to))
	next.dispatch.paused = next.dispatch.paused || s.dispatch.paused // the consumer still has the partition paused
	if s.wait.index != nil {
		_ = r.consumer.Seek(s.tp, to) // fails only if the partition is being lost
		r.beginRestore(next)
	}
	return next
}

// onRevoked is the consumer's OnRevoked callback. It gives running handlers the grace period to
// finish, then commits their results as a clean handover.
func (r *runner) onRevoked(tps []samsa.TopicPartition) {
	r.mu.Lock()
	var revoking []*partitionState
	for _, tp := range tps {
		if s := r.partitions[tp]; s != nil {
			r.setOwnership(s, handingOver)
			s.stopStartingAttempts()
			revoking = append(revoking, s)
		}
	}
	if len(revoking) == 0 {
		r.mu.Unlock()
		return
	}
	r.awaitHandlers(func() {
		for _, s := range revoking {
			s.cancel()
		}
	}, func() (running int) {
		for _, s := range revoking {
			running += s.window.Running()
		}
		return running
	})
	r.awaitWrites(handoverFlushTimeout, revoking)
	r.commitOrDiscardOutput(baseCommitTimeout, revoking)
	for _, s := range revoking {
		s.window.Release()
	}
	r.mu.Unlock()
	if err := r.commitPositions(context.Background(), revoking...); err != nil {
		r.cfg.Logger.Warn("last commit of partitions failed", "group", r.cfg.Group, "error", err)
	}
	r.cleanUpRevokedPartitions(revoking)
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range revoking {
		r.dropPartition(s)
	}
}

// onLost is the consumer's OnLost callback. It drops the partitions without committing the results
// of their handlers.
func (r *runner) onLost(tps []samsa.TopicPartition) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, tp := range tps {
		if s := r.partitions[tp]; s != nil {
			r.dropPartition(s)
		}
	}
}

// dropPartition discards a partition's state and cancels its handlers. The caller must hold r.mu.
func (r *runner) dropPartition(s *partitionState) {
	if s.commits.hasUncommittedOutput() {
		r.discardOutput(s)
	}
	if s.cancelCommit != nil {
		s.cancelCommit(samsa.ErrNotAssigned)
	}
	r.addMemoryUsage(s, -s.unfinishedBytes)
	if s.window.Running() > 0 && !s.isGone() {
		r.stalePartitions[s.tp] = append(r.stalePartitions[s.tp], s)
	}
	if s.wait.index != nil && !s.isGone() {
		s.wait.index.Close()
	}
	r.setOwnership(s, gone)
	s.cancel()
	s.wait.cancel()
	for _, timer := range []*time.Timer{s.dispatch.staleHandlersTimer, s.dispatch.wakeupTimer} {
		if timer != nil {
			timer.Stop()
		}
	}
	r.progress.Broadcast()
	if r.partitions[s.tp] == s {
		delete(r.partitions, s.tp)
	}
	r.releaseKeysOf(s)
	r.dispatchToWorkers(time.Now()) // the memory that it held may let other partitions continue
}

// endStaleAttempt records the end of an attempt whose partition was dropped, which the partition's
// next assignment may be waiting for. The caller must hold r.mu and dispatch afterwards.
func (r *runner) endStaleAttempt(tp samsa.TopicPartition) {
	r.stalePartitions[tp] = slices.DeleteFunc(r.stalePartitions[tp], func(s *partitionState) bool { return s.window.Running() == 0 })
	if len(r.stalePartitions[tp]) == 0 {
		delete(r.stalePartitions, tp)
	}
	if s := r.partitions[tp]; s != nil && s.dispatch.staleHandlers > 0 {
		s.dispatch.staleHandlers--
		r.runQueue.push(s)
	}
}

// updatePartition acts on a change of a partition's window. The caller must hold r.mu and dispatch
// afterwards.
func (r *runner) updatePartition(s *partitionState, now time.Time) {
	r.moveWaitingRecords(s, now, false)
	r.pauseOrResumePartition(s, now)
	r.scheduleWakeup(s, now)
	r.runQueue.push(s)
}

// resumePartition is updatePartition followed by a dispatch.
func (r *runner) resumePartition(s *partitionState) {
	now := time.Now()
	r.updatePartition(s, now)
	r.dispatchToWorkers(now)
}

// scheduleWakeup arranges for a partition to be resumed when its window may have new work. The caller
// must hold r.mu.
func (r *runner) scheduleWakeup(s *partitionState, now time.Time) {
	at := s.window.NextWakeup(now)
	if at.IsZero() || s.isGone() || !s.dispatch.wakeupAt.IsZero() && !at.Before(s.dispatch.wakeupAt) {
		return // a timer that fires too early does no harm
	}
	if s.dispatch.wakeupAt = at; s.dispatch.wakeupTimer != nil {
		s.dispatch.wakeupTimer.Reset(at.Sub(now))
		return
	}
	s.dispatch.wakeupTimer = time.AfterFunc(at.Sub(now), func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		s.dispatch.wakeupAt = time.Time{}
		r.resumePartition(s)
	})
}

// pauseOrResumePartition pauses or resumes a partition according to its window and the memory
// budget. The caller must hold r.mu, so that an older decision cannot overwrite a newer one. That
// is safe because Pause and Resume do not block.
func (r *runner) pauseOrResumePartition(s *partitionState, now time.Time) {
	full := s.window.Full() || r.isMemoryScarce(s) || s.isRestoring() || s.window.Throttled(now)
	if full == s.dispatch.paused || s.isGone() {
		return
	}
	s.dispatch.paused = full
	set := r.consumer.Resume
	if full {
		set = r.consumer.Pause
	}
	_ = set(s.tp) // fails only if the partition is being lost
}
