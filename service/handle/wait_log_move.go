package handle

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/internal/backlog"
)

// moveWaitingRecords starts the work that moves records between a partition's window and its wait
// log. Unless thorough is true, it disregards records that have stalled only because time has passed.
// The caller must hold r.mu.
func (r *runner) moveWaitingRecords(s *partitionState, now time.Time, thorough bool) {
	if s.isRestoring() || s.wait.ctx.Err() != nil {
		return
	}
	scarce := r.isMemoryScarce(s)
	s.window.SetIdleWorkers(r.busyWorkers < r.cfg.Workers)
	if thorough || s.window.MayHaveStalled(now, scarce) {
		r.addMemoryUsage(s, -s.window.Evict(now, scarce))
		if !s.wait.writing && r.needsWrite(s, now) {
			s.wait.writing = true
			r.background.Go(func() { r.writeLoop(s) })
		}
	}
	if s.wait.index == nil || !s.canStartAttempts() || r.stopping {
		return
	}
	if s.window.WantsLoad(now, scarce) {
		plan := s.window.PlanLoad(now)
		r.background.Go(func() { r.load(s, plan) })
	}
	if s.wait.index.ScanNeeded() {
		scan := s.wait.index.BeginScan()
		r.background.Go(func() { r.scanForScheduledJobs(s, scan) })
	}
}

// needsWrite reports whether a partition has something to write. The caller must hold r.mu.
func (r *runner) needsWrite(s *partitionState, now time.Time) bool {
	updatesOnly := now.Before(s.wait.storeAfter)
	return s.window.NeedsWrite(now, r.isMemoryScarce(s), updatesOnly) || s.wait.refused && !updatesOnly
}

// writeLoop opens a partition's wait log if necessary, and writes to it until nothing is left.
func (r *runner) writeLoop(s *partitionState) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for now := time.Now(); s.wait.ctx.Err() == nil && r.needsWrite(s, now); now = time.Now() {
		if s.wait.log == nil {
			r.mu.Unlock()
			r.openWhileRunning(s)
			r.mu.Lock()
			continue
		}
		write := s.window.PlanWrite(now, r.isMemoryScarce(s), now.Before(s.wait.storeAfter))
		r.mu.Unlock()
		offsets, retryDelay, err := r.write(s, write)
		r.mu.Lock()
		if err != nil {
			r.restartAfterWaitLogFailure(s, err)
			break
		}
		s.wait.storeAfter = later(s.wait.storeAfter, time.Now().Add(retryDelay))
		s.commits.recordWrite()
		r.addMemoryUsage(s, -s.window.Written(time.Now(), write, offsets))
		r.resumePartition(s)
		r.progress.Broadcast()
	}
	s.wait.writing = false
	r.progress.Broadcast()
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// write performs a write, and returns the arguments for Window.Written. If the log has refused a
// payload, retryDelay is positive. After an error, the state of the log is unknown.
func (r *runner) write(s *partitionState, write *window.Write) (offsets []samsa.Offset, retryDelay time.Duration, err error) {
	log, updates := s.wait.log, len(write.Updates)
	entries := slices.Grow(write.Updates, len(write.Payloads))
	for i := range write.Payloads {
		entries = append(entries, write.Payloads[i].Entry())
	}
	offsets, err = log.append(s.wait.ctx, entries)
	if err == nil {
		return offsets[updates:], 0, nil
	}
	if slices.Contains(offsets[:updates], -1) || errors.Is(err, samsa.ErrOutcomeUnknown) || errors.Is(err, errWaitLogChanged) || s.wait.ctx.Err() != nil {
		return nil, 0, err
	}
	retryDelay = waitLogRetryDelay
	if errors.Is(err, samsa.ErrTooLarge) {
		if t, _ := log.router.View.TopicByID(log.id.Topic); t.Config.MaxBatchBytes < maxBatchBytes &&
			r.client.AlterTopic(s.wait.ctx, samsa.TopicConfig{Name: log.topic, MaxBatchBytes: maxBatchBytes}) == nil {
			return offsets[updates:], 0, nil
		}
		retryDelay = waitLogRefusalDelay
	}
	r.warnAboutWaitLog(s, "waiting records not stored; they stay in memory", err)
	return offsets[updates:], retryDelay, nil
}

// restartAfterWaitLogFailure makes Run start over from the last commits, because a partition's index
// may no longer match its wait log. The caller must hold r.mu.
func (r *runner) restartAfterWaitLogFailure(s *partitionState, err error) {
	if s.wait.ctx.Err() == nil {
		r.cfg.Logger.Warn("wait topic failed; rejoining the group", "group", r.cfg.Group, "topic", s.tp.Topic, "wait_topic", s.wait.log.topic, "error", err)
		r.abort(fmt.Errorf("%w: %w", errRejoin, err))
		r.dropPartition(s)
	}
}

// load reads the jobs of a plan, and adds them to the partition's window.
func (r *runner) load(s *partitionState, plan []*backlog.Job) {
	payloads, err := s.wait.log.read(s.wait.ctx, plan)
	read := make([]window.LoadedJob, len(payloads))
	for i, p := range payloads {
		if p == nil {
			r.cfg.Logger.Warn("record missing from a wait topic", "group", r.cfg.Group, "wait_topic", s.wait.log.topic, "partition", s.tp.Partition, "offset", plan[i].At)
			continue
		}
		if !p.Requeued {
			p.Record.Topic, p.Record.Partition = s.tp.Topic, s.tp.Partition
			cluster.SetRecordTopicID(&p.Record, p.TopicID)
		}
		read[i] = window.LoadedJob{ID: p.ID, Item: &window.Item{Record: p.Record, Returns: p.Returns, Bytes: recordSize(&p.Record)}}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil {
		r.restartAfterWaitLogFailure(s, err)
		return
	}
	r.addMemoryUsage(s, s.window.Load(time.Now(), plan, read))
	r.resumePartition(s)
}

// scanForScheduledJobs finds the scheduled jobs that did not fit in the index before.
func (r *runner) scanForScheduledJobs(s *partitionState, scan *backlog.Replay) {
	end, err := s.wait.log.end(s.wait.ctx)
	if err == nil {
		_, err = s.wait.log.replay(s.wait.ctx, scan, end)
	}
	if err != nil {
		r.warnAboutWaitLog(s, "wait topic not readable; scheduled records may be late", err)
		sleep(s.wait.ctx, waitLogRetryDelay)
		scan = nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	s.wait.index.EndScan(scan)
	r.resumePartition(s)
}
