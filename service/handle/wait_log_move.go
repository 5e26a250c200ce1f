package handle

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/internal/backlog"
)

// A waitLogMover stores records that wait long in their wait logs, and loads them when they are due. It
// plans under the monitor, and performs the I/O on goroutines of its own, without it.
type waitLogMover struct {
	*member
	mu         *monitor
	memory     *memoryBudget  // is credited for stored records, and charged for loaded ones
	dispatcher *dispatcher    // resumes a partition after the I/O
	opener     *waitLogOpener // opens a log for its first write

	dropPartition func(*partitionState)

	background sync.WaitGroup // writes, loads and scans; each ends when its partition is dropped
}

// moveWaitingRecords starts the work that moves records between a partition's window and its wait log.
// Unless thorough is true, it disregards records that have stalled only because time has passed. The
// caller must hold the monitor.
func (m *waitLogMover) moveWaitingRecords(s *partitionState, now time.Time, thorough bool) {
	if s.isRestoring() || s.wait.ctx.Err() != nil {
		return
	}
	m.opener.updateReserve()
	scarce := m.memory.isScarce(s)
	s.window.SetIdleWorkers(m.dispatcher.hasIdleWorker())
	if thorough || s.window.MayHaveStalled(now, scarce) {
		m.memory.add(s, -s.window.Evict(now, scarce))
		if !s.wait.writing && m.needsWrite(s, now) {
			s.wait.writing = true
			m.background.Go(func() { m.writeLoop(s) })
		}
	}
	if s.wait.index == nil || !s.canStartAttempts() || m.dispatcher.isStopping() {
		return
	}
	if s.window.WantsLoad(now, scarce) {
		plan := s.window.PlanLoad(now)
		s.wait.log.payloads.Expect(func(n int) []samsa.Offset { return backlog.Upcoming(s.wait.index, plan, now.UnixMilli(), n) })
		m.background.Go(func() { m.load(s, plan) })
	}
	if s.wait.index.ScanNeeded() {
		scan := s.wait.index.BeginScan()
		m.background.Go(func() { m.scanForScheduledJobs(s, scan) })
	}
}

// needsWrite reports whether a partition has something to write. The caller must hold the monitor.
func (m *waitLogMover) needsWrite(s *partitionState, now time.Time) bool {
	updatesOnly := now.Before(s.wait.storeAfter)
	return s.window.NeedsWrite(now, m.memory.isScarce(s), updatesOnly) || s.wait.refused && !updatesOnly
}

// writeLoop opens a partition's wait log if necessary, and writes to it until nothing is left.
func (m *waitLogMover) writeLoop(s *partitionState) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for now := time.Now(); s.wait.ctx.Err() == nil && m.needsWrite(s, now); now = time.Now() {
		if s.wait.log == nil {
			m.mu.Unlock()
			m.opener.openWhileRunning(s)
			m.mu.Lock()
			continue
		}
		write := s.window.PlanWrite(now, m.memory.isScarce(s), now.Before(s.wait.storeAfter))
		m.mu.Unlock()
		offsets, retryDelay, err := m.write(s, write)
		m.mu.Lock()
		if err != nil {
			m.restartAfterWaitLogFailure(s, err)
			break
		}
		s.wait.storeAfter = times.Later(s.wait.storeAfter, time.Now().Add(retryDelay))
		s.commits.recordWrite()
		m.memory.add(s, -s.window.Written(time.Now(), write, offsets))
		m.dispatcher.resumePartition(s)
		m.mu.notify()
	}
	s.wait.writing = false
	m.mu.notify()
}

// write performs a write, and returns the arguments for Window.Written. If the log has refused an
// entry, retryDelay is positive. After an error, the state of the log is unknown.
func (m *waitLogMover) write(s *partitionState, write *window.Write) (offsets []samsa.Offset, retryDelay time.Duration, err error) {
	log, entries := s.wait.log, divideWrite(write)
	offsets, refusal, err := log.store(s.wait.ctx, entries)
	if err != nil {
		return nil, 0, err
	}
	states, payloads := offsets[:entries.states], offsets[entries.states:]
	if refusal == nil {
		return payloads, 0, nil
	}
	diskFull := errors.Is(refusal, partition.DiskFull)
	if slices.Contains(states, -1) {
		if !diskFull {
			return nil, 0, refusal
		}
		m.mu.Lock()
		s.wait.stateRefusals++
		m.mu.Unlock()
	}
	retryDelay = waitLogRetryDelay
	switch {
	case diskFull:
		retryDelay = waitLogFullDiskDelay
	case errors.Is(refusal, samsa.ErrTooLarge):
		if t, _ := log.router.View.TopicByID(log.id.Topic); t.Config.MaxBatchBytes < maxBatchBytes &&
			m.client.AlterTopic(s.wait.ctx, samsa.TopicConfig{Name: log.topic, MaxBatchBytes: maxBatchBytes}) == nil {
			return payloads, 0, nil
		}
		retryDelay = waitLogRefusalDelay
	}
	m.opener.warnAboutWaitLog(s, "waiting records not stored; they stay in memory", refusal)
	return payloads, retryDelay, nil
}

// restartAfterWaitLogFailure makes Run start over from the last commits, because a partition's index may
// no longer match its wait log. The caller must hold the monitor.
func (m *waitLogMover) restartAfterWaitLogFailure(s *partitionState, err error) {
	if s.wait.ctx.Err() == nil {
		m.cfg.Logger.Warn("wait topic failed; rejoining the group", "group", m.cfg.Group, "topic", s.tp.Topic, "wait_topic", s.wait.log.topic, "error", err)
		m.abort(fmt.Errorf("%w: %w", errRejoin, err))
		m.dropPartition(s)
	}
}

// load reads the jobs of a plan, and adds them to the partition's window.
func (m *waitLogMover) load(s *partitionState, plan []*backlog.Job) {
	payloads, err := s.wait.log.read(s.wait.ctx, plan)
	read := make([]window.LoadedJob, len(payloads))
	for i, p := range payloads {
		if p == nil {
			m.cfg.Logger.Warn("record missing from a wait topic", "group", m.cfg.Group, "wait_topic", s.wait.log.topic, "partition", s.tp.Partition, "offset", plan[i].At)
			continue
		}
		if !p.Requeued {
			p.Record.Topic, p.Record.Partition = s.tp.Topic, s.tp.Partition
			unexported.SetRecordTopicID(&p.Record, p.TopicID)
		}
		read[i] = window.LoadedJob{ID: p.ID, Item: &window.Item{Record: p.Record, Returns: p.Returns, Bytes: recordSize(&p.Record) + m.bytesPerRecord()}}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if err != nil {
		m.restartAfterWaitLogFailure(s, err)
		return
	}
	m.memory.add(s, s.window.Load(time.Now(), plan, read))
	if at, ok := s.wait.index.NextPlanAt(); !ok || at > time.Now().UnixMilli() {
		s.wait.log.payloads.Release()
	} else {
		waiting := s.window.Status() // the index does not count the jobs that are due
		s.observeLag(int64(waiting.Open + waiting.Scheduled))
	}
	m.dispatcher.resumePartition(s)
}

// scanForScheduledJobs finds the scheduled jobs that did not fit in the index before.
func (m *waitLogMover) scanForScheduledJobs(s *partitionState, scan *backlog.Replay) {
	end, err := s.wait.log.end(s.wait.ctx)
	if err == nil {
		_, err = s.wait.log.replay(s.wait.ctx, scan, end)
	}
	if err != nil {
		m.opener.warnAboutWaitLog(s, "wait topic not readable; scheduled records may be late", err)
		sleep.For(s.wait.ctx, waitLogRetryDelay)
		scan = nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	s.wait.index.EndScan(scan)
	m.dispatcher.resumePartition(s)
}

// awaitWrites waits until the given partitions have written everything to their wait logs, for at most
// timeout. The caller must hold the monitor.
func (m *waitLogMover) awaitWrites(timeout time.Duration, states []*partitionState) {
	m.mu.await(timeout, func() bool {
		return !slices.ContainsFunc(states, func(s *partitionState) bool { return s.wait.writing })
	})
}

// awaitExit waits for the mover's goroutines. All partitions must have been dropped.
func (m *waitLogMover) awaitExit() { m.background.Wait() }
