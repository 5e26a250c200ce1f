package handle

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/loglimit"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/internal/backlog"
)

const (
	waitLogRetryDelay    = time.Second      // after a transient failure
	waitLogFullDiskDelay = 10 * time.Second // after a full disk has refused a write, which may be large
	waitLogRefusalDelay  = 10 * time.Minute // after a failure that an operator must fix
	waitLogOpenTimeout   = time.Minute      // for creating a wait topic

	waitLogWarningInterval = 24 * time.Hour
)

// A waitLogOpener finds or creates the wait logs of partitions, and replays them. Its methods block, and
// acquire the monitor as necessary, unless they say that the caller holds it.
type waitLogOpener struct {
	*member
	mu         *monitor
	backoff    *backoffPolicy  // paces the last attempts of jobs
	dispatcher *dispatcher     // pauses a partition during its replay
	committer  *committer      // proves ownership, and commits the takeover
	standby    *waitLogStandby // has read most of a log before its takeover

	topicSizes    map[string]int // the partition counts of the assigned topics
	allPartitions int            // their sum

	producer   *samsa.Producer
	share      memoryShare
	background sync.WaitGroup // restores; each ends when its partition is dropped

	// The monitor guards these.
	jobBudget *backlog.Budget
	reserve   jobReserve

	warnings loglimit.ByKey[[2]string] // by source topic and message
}

// newJobBudget returns the full budget for the indexes of a runner's wait logs. Tests replace it.
var newJobBudget = backlog.NewBudget

// A waitLogState is the part of a partitionState that concerns its wait log. It is guarded by the
// monitor.
type waitLogState struct {
	ctx      context.Context // canceled when the partition is dropped, which may be later than its handlers
	cancel   context.CancelFunc
	takeover window.Commit  // the commit that this owner found
	log      *waitLog       // nil until the log is open
	index    *backlog.Index // likewise
	topicID  [16]byte       // of the source topic; likewise

	writing    bool      // a goroutine is opening the log or writing to it
	refused    bool      // the log exists and may have jobs, but could not be opened
	storeAfter time.Time // no record is moved to the log before this time, because that has failed

	stateRefusals int // the writes whose state entries a full disk has refused
}

// An openedWaitLog is a wait log that has been replayed.
type openedWaitLog struct {
	log        *waitLog
	topicID    [16]byte
	replay     *backlog.Replay
	checkpoint backlog.Checkpoint
	policy     backlog.Policy
}

// isRefusal reports whether err keeps this client from using a wait log or transactions until an operator acts.
func isRefusal(err error) bool {
	return errors.Is(err, samsa.ErrDenied) || errors.Is(err, errBadWaitTopic) || errors.Is(err, samsa.ErrUnsupported) || errors.Is(err, samsa.ErrInvalidTopic) ||
		errors.Is(err, partition.TooManyPartitions) || errors.Is(err, errWaitLogNoSpace)
}

// beginRestore pauses a new partition, and replays its wait log in the background. The caller must hold
// the monitor.
func (w *waitLogOpener) beginRestore(s *partitionState) {
	w.setPhase(s, replaying)
	w.dispatcher.pauseOrResumePartition(s, time.Now())
	if c := s.wait.takeover; c.ResumeOffset() != c.Offset { // the records of the jobs may have expired
		_ = w.consumer.Seek(s.tp, c.ResumeOffset()) // fails only if the partition is being lost
	}
	w.background.Go(func() {
		for err := w.restore(s); err != nil && s.wait.ctx.Err() == nil; err = w.restore(s) {
			w.warnAboutWaitLog(s, "wait topic not readable; its partition is paused", err)
			sleep.For(s.wait.ctx, waitLogRetryDelay)
		}
	})
}

// restore makes one attempt to continue a partition with the jobs in its wait log. If there is no
// log that this client can use, the partition continues as it would with an earlier release.
func (w *waitLogOpener) restore(s *partitionState) error {
	c := s.wait.takeover
	seekedTo := c.ResumeOffset()
	valid, err := w.validateResumeOffset(s, c)
	if err != nil {
		return err
	}
	log, err := w.findWaitLog(s.wait.ctx, s.tp)
	if c.Checkpoint != nil && (errors.Is(err, errNoWaitLog) || err == nil && backlog.Fingerprint(log.id.Topic) != c.Checkpoint.Log) {
		if err := w.checkStateProgress(s.wait.ctx, c.Position); err != nil {
			if s.wait.ctx.Err() == nil {
				w.abort(err)
			}
			return err
		}
		w.reportDeletedWaitLog(s, c.Checkpoint)
		c = c.WithoutWaitLog()
	}
	if err == nil && c.Checkpoint == nil && log.awaitsSpace(s.wait.ctx) { // the commit does not rely on the log
		err = errWaitLogNoSpace
	}
	var opened *openedWaitLog
	if err == nil && c.Offset < 0 {
		c, err = w.awaitStartOffset(s)
		seekedTo = c.Offset
	}
	if err == nil {
		opened, err = w.openWaitLog(s, log, c)
	}
	if err == nil {
		err = w.deleteRejectedJobs(s, opened, c)
	}
	if k := s.state.keeper; k != nil && isRefusal(err) && c.Checkpoint != nil && c.Checkpoint.Waiting > 0 {
		// The jobs would stay in the log after their originals have taken effect, or finished records would repeat.
		k.reportPause(s, fmt.Errorf("wait topic %q: %w", topics.WaitTopic(w.cfg.Group, s.tp.Topic), err))
		return err
	}
	if isRefusal(err) {
		w.warnAboutRefusal(s, err)
	} else if err != nil && !errors.Is(err, errNoWaitLog) {
		return err
	}

	w.mu.Lock()
	if s.isGone() {
		w.mu.Unlock()
		return nil
	}
	s.wait.refused = isRefusal(err)
	if s.wait.refused {
		s.wait.storeAfter = time.Now().Add(waitLogRefusalDelay)
	}
	from, expired := c.Offset, []samsa.Offset(nil)
	next := awaitingRecords
	if err == nil {
		next = committingTakeover
		w.attachWaitLog(s, opened)
		from, expired = s.window.Restore(c, opened.replay.Rescued())
	}
	if valid < s.wait.takeover.ResumeOffset() {
		from = min(from, valid)
	}
	if from != seekedTo {
		_ = w.consumer.Seek(s.tp, from)
	}
	w.reportExpiredRecords(s, expired)
	w.setPhase(s, next)
	w.dispatcher.resumePartition(s)
	w.mu.Unlock()
	if next == committingTakeover {
		w.committer.commitTakeover(s)
	}
	return nil
}

// awaitStartOffset returns the position at which the consumer starts in a partition without a commit.
func (w *waitLogOpener) awaitStartOffset(s *partitionState) (window.Commit, error) {
	for delay := time.Millisecond; s.wait.ctx.Err() == nil; delay = min(2*delay, time.Second) {
		positions := w.consumer.Processed()
		if i := slices.IndexFunc(positions, func(p samsa.Position) bool { return p.TopicPartition == s.tp }); i >= 0 {
			return window.ParseCommit(positions[i]), nil
		}
		sleep.For(s.wait.ctx, delay)
	}
	return window.Commit{}, s.wait.ctx.Err()
}

// openWhileRunning gives a wait log to a partition that has been running without one. If the log
// turns out to have jobs, the member rejoins, because they may belong before records that it has read.
func (w *waitLogOpener) openWhileRunning(s *partitionState) {
	ctx, cancel := context.WithTimeout(s.wait.ctx, waitLogOpenTimeout)
	defer cancel()
	var opened *openedWaitLog
	log, err := w.createWaitLog(ctx, s.tp)
	if err == nil {
		opened, err = w.openWaitLog(s, log, s.wait.takeover.WithoutWaitLog())
	}
	if err == nil {
		// Only an owner can fetch this. So every successor starts after the log was created, and
		// commits a checkpoint that rejects this owner's late jobs.
		_, err = w.consumer.Committed(ctx, s.tp)
	}
	delay := waitLogRetryDelay
	if isRefusal(err) {
		w.warnAboutRefusal(s, err)
		delay = waitLogRefusalDelay
	} else if err != nil {
		w.warnAboutWaitLog(s, "waiting records not stored; they stay in memory", err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case s.isGone():
	case err != nil:
		s.wait.storeAfter = time.Now().Add(delay)
	case !opened.replay.Empty():
		s.wait.storeAfter = time.Now().Add(waitLogRefusalDelay)
		w.abort(fmt.Errorf("%w: the wait topic has become usable", errRejoin))
	default:
		w.attachWaitLog(s, opened)
	}
}

// openWaitLog replays a wait log for an owner that has found the commit c.
func (w *waitLogOpener) openWaitLog(s *partitionState, log *waitLog, c window.Commit) (*openedWaitLog, error) {
	o := &openedWaitLog{log: log, policy: backlog.Policy{MaxAttempts: w.cfg.Attempts}}
	o.checkpoint = backlog.Checkpoint{Log: backlog.Fingerprint(log.id.Topic), Owner: backlog.Owner(rand.Uint64() | 1)}
	if c.Checkpoint != nil {
		o.checkpoint.StoredBefore, o.checkpoint.RationFullAt = c.Checkpoint.StoredBefore, c.Checkpoint.RationFullAt
	}
	if w.cfg.Attempts > 1 {
		o.policy.LastBackoff = w.backoff.delay(w.cfg.Attempts - 1)
	}
	source, info, err := log.router.LeaderInfo(s.wait.ctx, s.tp.Topic, s.tp.Partition)
	if err != nil {
		return nil, err
	}
	followed := w.standby.take(log.id) // first, so that it does not read beyond the end
	written := w.warnIfWriteBlocks(s, log)
	o.checkpoint.Replayed, err = log.end(s.wait.ctx)
	written()
	if err != nil {
		return nil, err
	}
	o.topicID = source.Topic
	w.mu.Lock()
	o.replay = backlog.NewReplay(time.Now().UnixMilli(), backlog.Takeover{
		Checkpoint: c.Checkpoint, TopicID: o.topicID, SourceStart: info.Start, Unfinished: c.Unfinished,
	}, w.jobBudget)
	w.mu.Unlock()
	for _, intent := range c.LetterIntents() {
		backlog.WatchSource(o.replay, intent.Offset)
	}
	malformed, err := log.replayMirror(s.wait.ctx, followed, o.replay, o.checkpoint.Replayed)
	if err != nil {
		return nil, err
	}
	if malformed > 0 {
		w.cfg.Logger.Warn("foreign records in a wait topic ignored", "group", w.cfg.Group, "wait_topic", log.topic, "partition", s.tp.Partition, "records", malformed)
	}
	return o, nil
}

// deleteRejectedJobs deletes the jobs that a replay has rejected, once a commit has proved that they
// are not the jobs of a later owner.
func (w *waitLogOpener) deleteRejectedJobs(s *partitionState, o *openedWaitLog, c window.Commit) error {
	proved := false
	for tombstones := range o.replay.Rejected() {
		if !proved {
			if err := w.committer.proveOwnership(s, c.Position); err != nil {
				return err
			}
			proved = true
		}
		written := w.warnIfWriteBlocks(s, o.log)
		_, err := o.log.append(s.wait.ctx, tombstones)
		written()
		if err != nil {
			return err
		}
	}
	for orphans := range slices.Chunk(o.replay.Orphans(), 1000) {
		w.cfg.Logger.Warn("waiting records of a deleted topic discarded",
			"topic", s.tp.Topic, "partition", s.tp.Partition, "records", len(orphans), "offsets", orphans, "group", w.cfg.Group)
	}
	return nil
}

// attachWaitLog makes a partition use a wait log. The caller must hold the monitor.
func (w *waitLogOpener) attachWaitLog(s *partitionState, o *openedWaitLog) {
	s.wait.log, s.wait.index = o.log, o.replay.Index(o.checkpoint, o.policy, w.jobBudget)
	s.wait.topicID, s.wait.refused = o.topicID, false
	s.window.Attach(s.wait.index, o.topicID)
}

// closeWaitLog releases the index of a partition that is being dropped, and cancels the work on its wait
// log. The caller must hold the monitor.
func (w *waitLogOpener) closeWaitLog(s *partitionState) {
	if s.wait.index != nil {
		s.wait.index.Close()
		s.wait.log.payloads.Release()
	}
	w.updateReserve()
	s.wait.cancel()
	w.standby.wake()
}

// divideJobBudget sizes the budget for the member's partitions. The caller must hold the monitor.
func (w *waitLogOpener) divideJobBudget(assigned []samsa.TopicPartition) {
	w.topicSizes = make(map[string]int)
	w.allPartitions = 0
	w.extendJobBudget(len(assigned), assigned)
}

// extendJobBudget is divideJobBudget for a member that has gained partitions, and now owns the given
// number. It looks up only their topics. The caller must hold the monitor.
func (w *waitLogOpener) extendJobBudget(owned int, gained []samsa.TopicPartition) {
	view := unexported.Router(w.client).View
	for _, tp := range gained {
		t, _ := view.Topic(tp.Topic)
		w.allPartitions += len(t.Partitions) - w.topicSizes[tp.Topic]
		w.topicSizes[tp.Topic] = len(t.Partitions)
	}
	all := w.allPartitions
	full, budget := newJobBudget(), w.jobBudget
	budget.Partitions = owned
	budget.MaxJobs, budget.MaxScheduled = w.share.ofInheritable(full.MaxJobs, owned, all), w.share.of(full.MaxScheduled)
	w.reserve.owned, w.reserve.all = owned, all
}

// awaitExit waits for the opener's goroutines. All partitions must have been dropped.
func (w *waitLogOpener) awaitExit() { w.background.Wait() }

func (w *waitLogOpener) reportDeletedWaitLog(s *partitionState, c *backlog.Checkpoint) {
	if c.Waiting+c.Scheduled > 0 {
		w.cfg.Logger.Error("wait topic was deleted; its scheduled and expired records are lost",
			"group", w.cfg.Group, "topic", s.tp.Topic, "partition", s.tp.Partition, "waiting", c.Waiting, "scheduled", c.Scheduled)
	}
}

func (w *waitLogOpener) warnAboutRefusal(s *partitionState, err error) {
	w.warnAboutWaitLog(s, "wait topic not usable; 150 waiting records will stop their partition", err)
}

// warnIfWriteBlocks logs once if a takeover waits long for a write, as on a full disk. The producer retries
// forever, so there is no error to report. Call written when the write returns.
func (w *waitLogOpener) warnIfWriteBlocks(s *partitionState, log *waitLog) (written func() bool) {
	return time.AfterFunc(maxCommitHoldTime, func() {
		w.mu.Lock()
		paused := s.isRestoring()
		w.mu.Unlock()
		if paused {
			w.cfg.Logger.Warn("wait topic not writable; its partition is paused",
				"group", w.cfg.Group, "topic", s.tp.Topic, "partition", s.tp.Partition, "wait_topic", log.topic,
				"remedy", "check the wait topic's replicas and their free disk space")
		}
	}).Stop
}

// warnAboutWaitLog logs a problem, unless it has already done so for the topic within a day.
func (w *waitLogOpener) warnAboutWaitLog(s *partitionState, msg string, err error) {
	if s.wait.ctx.Err() != nil {
		return
	}
	if w.warnings.Allow([2]string{s.tp.Topic, msg}, waitLogWarningInterval) {
		waitTopic := topics.WaitTopic(w.cfg.Group, s.tp.Topic)
		if err != nil {
			err = unexported.Router(w.client).Explain(s.wait.ctx, err, cluster.OnTopics(waitTopic))
		}
		w.cfg.Logger.Warn(msg, "group", w.cfg.Group, "topic", s.tp.Topic, "wait_topic", waitTopic, "error", err)
	}
}
