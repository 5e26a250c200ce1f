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
	tp                       samsa.TopicPartition
	window                   *window.Window
	counters                 *topicCounters  // nil if Config.Stats is nil
	ctx                      context.Context // context of this partition's handlers
	cancel                   context.CancelFunc
	initialCommitStarted     bool // the commit that records the new owner has been started
	initialCommitDone        bool // that commit has returned, so handlers may start
	revoking                 bool // the partition is being handed over; no new attempts start
	noLongerAssigned         bool // the partition is no longer owned; results are not committed
	paused                   bool
	inRunQueue               bool
	hasSecondStart           bool // the partition stays at the head of the run queue for one more attempt
	nextInRunQueue           *partitionState
	staleHandlers            int         // handlers from an earlier assignment that must return before new ones start
	committedPositionVersion int         // window version at the last commit; -1 forces a commit
	staleHandlersTimer       *time.Timer // ends the wait for staleHandlers
	wakeupTimer              *time.Timer
	wakeupAt                 time.Time // when wakeupTimer fires; zero if it does not
	wait                     waitLogState
	output                   outputState
	cancelCommit             context.CancelCauseFunc // ends the running ordinary commit of the partition; nil if there is none

	lastError               string          // of the latest failed attempt, for the messages of package samsatest
	failures                openFailures    // for health checks
	unfinishedBytes         int             // total size of the unfinished records
	attemptStartCtx         context.Context // canceled when attempts waiting for the isolation lock must not start
	stopStartingAttempts    context.CancelFunc
	topicID                 string               // ID of the topic that the records were read from
	retentionWarnedOffset   samsa.Offset         // the retention warning has been logged for unfinished records below this offset
	deadLetterWriteFailures map[*window.Item]int // failed dead-letter writes per record

	isRequeueTopic  bool         // the partition belongs to a requeue topic; immutable
	committedOffset samsa.Offset // last committed offset
	trimmedOffset   samsa.Offset // requeued dead letters below this offset have been deleted
}

func (s *partitionState) canStartAttempts() bool {
	return s.initialCommitDone && !s.revoking && !s.noLongerAssigned && s.staleHandlers == 0 && !s.wait.behind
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
		if r.consumer.Seek(pos.TopicPartition, 0) == nil { // Seek fails only if the partition is being lost
			r.addPartition(start).committedPositionVersion = -1
		}
	case pos.Offset < 0 && r.cfg.Consumer.Start == samsa.StartEarliest:
		// Force a commit. Without one, the partition would show no lag while the group has no
		// members.
		r.addPartition(start).committedPositionVersion = -1
	default:
		r.addPartition(pos)
	}
	_, hasWaitTopic := slices.BinarySearch(existing, topics.WaitTopic(r.cfg.Group, pos.Topic))
	s := r.partitions[pos.TopicPartition]
	if s != nil && (hasWaitTopic || s.wait.takeover.Checkpoint != nil) {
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
		s.staleHandlers += dropped.window.Running()
	}
	s.isRequeueTopic, s.committedOffset, s.deadLetterWriteFailures = r.isRequeueTopic(pos.Topic), pos.Offset, make(map[*window.Item]int)
	s.counters = r.cfg.Stats.countersFor(r.statsKey(s))
	s.ctx, s.cancel = context.WithCancel(r.handlerCtx)
	s.attemptStartCtx, s.stopStartingAttempts = context.WithCancel(s.ctx)
	s.wait.ctx, s.wait.cancel = context.WithCancel(context.WithoutCancel(r.handlerCtx))
	s.wait.takeover = window.ParseCommit(pos)
	r.partitions[s.tp] = s
	r.pauseOrResumePartition(s, time.Now())
	if s.staleHandlers > 0 {
		s.staleHandlersTimer = time.AfterFunc(r.cfg.Grace, func() {
			r.mu.Lock()
			defer r.mu.Unlock()
			s.staleHandlers = 0
			r.resumePartition(s)
		})
	}
	return s
}

// rewindPartition resets a partition's state after the consumer has moved backward because the
// cluster lost records. The caller must hold r.mu.
func (r *runner) rewindPartition(s *partitionState, to samsa.Offset) *partitionState {
	next := r.addPartition(s.window.RewoundTo(to))
	next.paused = next.paused || s.paused // the consumer still has the partition paused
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
			s.revoking = true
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
	if s.hasUncommittedOutput() {
		r.discardOutput(s)
	}
	if s.cancelCommit != nil {
		s.cancelCommit(samsa.ErrNotAssigned)
	}
	r.addMemoryUsage(s, -s.unfinishedBytes)
	if s.window.Running() > 0 && !s.noLongerAssigned {
		r.stalePartitions[s.tp] = append(r.stalePartitions[s.tp], s)
	}
	if s.wait.index != nil && !s.noLongerAssigned {
		s.wait.index.Close()
	}
	s.noLongerAssigned = true
	s.cancel()
	s.wait.cancel()
	for _, timer := range []*time.Timer{s.staleHandlersTimer, s.wakeupTimer} {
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
	if s := r.partitions[tp]; s != nil && s.staleHandlers > 0 {
		s.staleHandlers--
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
	if at.IsZero() || s.noLongerAssigned || !s.wakeupAt.IsZero() && !at.Before(s.wakeupAt) {
		return // a timer that fires too early does no harm
	}
	if s.wakeupAt = at; s.wakeupTimer != nil {
		s.wakeupTimer.Reset(at.Sub(now))
		return
	}
	s.wakeupTimer = time.AfterFunc(at.Sub(now), func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		s.wakeupAt = time.Time{}
		r.resumePartition(s)
	})
}

// pauseOrResumePartition pauses or resumes a partition according to its window and the memory
// budget. The caller must hold r.mu, so that an older decision cannot overwrite a newer one. That
// is safe because Pause and Resume do not block.
func (r *runner) pauseOrResumePartition(s *partitionState, now time.Time) {
	full := s.window.Full() || r.isMemoryScarce(s) || s.wait.restoring || s.window.Throttled(now)
	if full == s.paused || s.noLongerAssigned {
		return
	}
	s.paused = full
	set := r.consumer.Resume
	if full {
		set = r.consumer.Pause
	}
	_ = set(s.tp) // fails only if the partition is being lost
}
