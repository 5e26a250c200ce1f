package handle

import (
	"time"

	"github.com/samsalog/samsa/internal/base/idle"
)

// earlyCommitBytes of finished records make the committer run before its tick. A full broker in memory can evict only
// committed records, and would otherwise take no more than its size in each CommitInterval.
const earlyCommitBytes = 2 << 20

// tickers wakes the committer and the maintainer, which sleep while all partitions are idle. It is safe
// for concurrent use.
type tickers struct {
	commit, maintenance *idle.Ticker
	diagnosticsChanged  func() // of the consumer

	finishedBytes int // since the last early commit; guarded by the monitor
}

func newTickers(commitInterval time.Duration) *tickers {
	now := time.Now()
	return &tickers{commit: idle.NewTicker(now, commitInterval), maintenance: idle.NewTicker(now, maintenanceInterval), diagnosticsChanged: func() {}}
}

// requestAll requests the next commit, maintenance and heartbeat.
func (t *tickers) requestAll() {
	t.commit.Request()
	t.maintenance.Request()
	t.diagnosticsChanged()
}

// noteFinished counts a finished record toward an early commit. The caller must hold the monitor.
func (t *tickers) noteFinished(bytes int) {
	t.finishedBytes += bytes
	if t.finishedBytes >= earlyCommitBytes {
		t.finishedBytes = 0
		t.commit.TickNow()
	}
}

// requestFor requests the ticks that a partition needs. It follows each change of the partition, and
// each tick. The caller must hold the monitor.
func (t *tickers) requestFor(s *partitionState, now time.Time, groupPaused bool) {
	if s.isIdle(now, groupPaused) {
		t.maintenance.RequestAt(s.window.NextWakeup(now)) // the dispatcher's timer misses steps of the clock
	} else {
		t.requestAll()
	}
}

// isIdle reports whether the partition has nothing to do until a record arrives, a job is due, or its group
// is resumed.
func (s *partitionState) isIdle(now time.Time, groupPaused bool) bool {
	noWork := s.window.Idle(now) || groupPaused && s.window.Running() == 0
	untrimmed := s.isRequeueTopic && s.commits.committedOffset > s.maintenance.trimmedOffset
	return noWork && !s.isRestoring() && !s.wait.writing && !s.wait.refused && !untrimmed &&
		!s.commits.hasUncommittedOutput() && !s.commits.needsCommit(s.lifecycle, s.window.Version())
}
