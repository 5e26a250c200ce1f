package node

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/internal/scrub"
)

// A broker periodically reads all of its logs (scrubbing). That finds damage while another broker
// still has the records, and before a consumer needs them.
const (
	firstScrubDelay     = 10 * time.Second // from the broker's start to the first pass
	scrubInterval       = 24 * time.Hour   // from the end of one pass to the next
	scrubBytesPerSecond = 8 << 20          // bytes per second, across all partitions
	scrubReadBytes      = 256 << 10        // size of one read

	// The interval between two saves of the position grows with the age of the process. So a crash loses at
	// most half of the progress of a short run, and the daily pass of a small broker writes nothing.
	minScrubSaveInterval = time.Second
	maxScrubSaveInterval = 10 * time.Minute
)

// A logScrubber runs the passes of one process.
type logScrubber struct {
	*logMaintainer
	began    time.Time
	position scrub.Position
	saveAt   time.Time
	hasFile  bool // the position's file may exist
}

func (j *logMaintainer) runScrubLoop() {
	if !sleep.For(j.ctx, firstScrubDelay) {
		return
	}
	s := &logScrubber{logMaintainer: j, began: time.Now()}
	s.loadPosition()
	s.runPass()
	for sleep.For(j.ctx, scrubInterval) {
		s.runPass()
		j.tailCache.Clear() // or the heap of a quiet broker would grow for years, with records that nobody reads again
	}
}

// runPass scrubs all replicas. It begins at the position and wraps around, so that a broker that restarts
// before a pass ends still reaches every record. If the node stops, it saves the position.
func (s *logScrubber) runPass() {
	replicas, resume := s.allReplicas(), s.position
	i, found := slices.BinarySearchFunc(replicas, resume.Partition, func(r *Replica, id partition.ID) int { return r.ID.Compare(id) })
	buf := make([]byte, scrubReadBytes)
	s.scheduleSave()
	if found && resume.Offset > 0 {
		s.scrubLog(replicas[i], resume.Offset, buf)
		i++ // it also comes last, because only a read of the whole log clears its damage
	}
	for _, r := range slices.Concat(replicas[i:], replicas[:i]) {
		if s.ctx.Err() != nil {
			break
		}
		s.scrubLog(r, 0, buf)
	}
	if s.ctx.Err() != nil {
		s.savePosition()
		return
	}
	s.clearPosition()
}

// scrubLog reads and verifies the flushed part of one replica's log, from the given offset on.
func (s *logScrubber) scrubLog(r *Replica, from log.Offset, buf []byte) {
	s.position = scrub.Position{Partition: r.ID, Offset: from}
	target := scrub.Replica{Log: r.Log, Health: &r.Health, Damaged: r.markDamaged}
	_, intact, err := target.Scrub(from, buf, func(next log.Offset) error {
		s.position.Offset = next
		if !time.Now().Before(s.saveAt) {
			s.savePosition()
		}
		return s.throttle(r.ctx, len(buf), scrubBytesPerSecond)
	})
	switch {
	case intact:
		r.env.roles.markDirty(r.ID)
	case err != nil && r.ctx.Err() == nil && !errors.Is(err, log.ErrClosed) && !errors.Is(err, log.ErrOutOfRange):
		s.logger.Warn("scrub failed", "partition", r.name(), "error", err)
	}
}

func (s *logScrubber) positionPath() string { return filepath.Join(s.cfg.Dir, scrub.FileName) }

func (s *logScrubber) scheduleSave() {
	s.saveAt = time.Now().Add(min(max(time.Since(s.began), minScrubSaveInterval), maxScrubSaveInterval))
}

// loadPosition leaves the position at the first partition if the file cannot be read.
func (s *logScrubber) loadPosition() {
	payload, err := log.ReadFile(s.cfg.FS, s.positionPath(), scrub.FileMagic, scrub.FileVersion)
	s.position = scrub.DecodePosition(payload)
	s.hasFile = !errors.Is(err, fs.ErrNotExist)
}

func (s *logScrubber) savePosition() {
	defer s.scheduleSave()
	if s.cfg.InMemory || s.failed.Load() {
		return
	}
	s.hasFile = true
	err := log.WriteFile(s.cfg.FS, s.positionPath(), scrub.FileMagic, scrub.FileVersion, s.position.Encode())
	if err != nil && !log.NoRoom(err) { // a full disk has its own warning
		s.logger.Warn("scrub position not saved; a restart repeats part of the scrub", "broker", s.self, "error", err)
	}
}

func (s *logScrubber) clearPosition() {
	s.position = scrub.Position{}
	if s.hasFile {
		_ = s.cfg.FS.Remove(s.positionPath()) // after a whole pass, the next one may begin anywhere
		s.hasFile = false
	}
}
