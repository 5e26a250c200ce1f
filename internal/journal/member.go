package journal

import (
	"path/filepath"

	"github.com/samsalog/samsa/log/vfs"
)

const (
	// MaxEntrySize is the largest flush that goes through the journal. Above it, writing the data
	// twice costs more than a separate fsync.
	MaxEntrySize = 128 << 10

	// flushesBeforeJoining is how many flushes a log syncs itself, between two calls of
	// [Member.Idle], before it joins. Joining and leaving cost about as much.
	flushesBeforeJoining = 3

	// loneFlushes is how many flushes in a row make a log the only busy one, which has nobody to
	// share an fsync with.
	loneFlushes = 8

	// writebackBytes is how much a log may have only in the journal before it should sync its segment.
	// The disk delays commits while it writes a segment, so many short syncs are better than a long one.
	writebackBytes = 256 << 10
)

// A Log is the journal's view of a log.
type Log interface {
	// SyncSegments makes everything that the log has committed durable in its segments. It must wait
	// for any call of the log's Member in progress.
	SyncSegments() error
}

// A Member connects one log to the journal. The log must not call its methods concurrently.
type Member struct {
	journal *Journal
	log     Log
	dir     string

	number        uint64 // 0 while the log has no marker
	recentFlushes int    // flushes suitable for the journal since the last call of Idle
	generation    uint64 // of the log's newest entry; guarded by the writing lock
}

// NewMember returns the Member for the log in dir, which must be a child of the journal's
// directory. The log joins the journal once it is flushed often enough.
func (j *Journal) NewMember(dir string, l Log) *Member { return &Member{journal: j, log: l, dir: dir} }

// Joined reports whether the log has a marker.
func (m *Member) Joined() bool { return m.number != 0 }

// Commit makes an extent durable in the journal. All earlier data of the log must be durable, and
// unsynced is how many bytes of it are not synced in the segment. data holds the extent's bytes. It
// may be nil, for example because the log has not joined yet, and then nothing is committed.
//
// If committed is false, the log must sync the segment itself. An error matches [vfs.ErrFailed].
func (m *Member) Commit(e Extent, data []byte, unsynced int64) (committed bool, err error) {
	j := m.journal
	if e.Size > MaxEntrySize || !j.enabled.Load() || j.prefersSegment(m, e, unsynced) {
		return false, nil
	}
	if m.recentFlushes++; !m.Joined() && m.recentFlushes > flushesBeforeJoining {
		err = j.fail(m.join())
	}
	if m.Joined() && err == nil && len(data) == e.Size {
		committed, err = j.commit(pendingEntry{m, row{m.number, e, checksum(data)}, data})
	}
	if vfs.Transient(err) {
		return false, nil
	}
	return committed, err
}

// prefersSegment records a flush by m, and reports whether it should sync the segment: because no
// other log is busy, or because it is m's turn to write back.
func (j *Journal) prefersSegment(m *Member, e Extent, unsynced int64) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.lastFlusher != m {
		j.lastFlusher, j.streak = m, 0
	} else if j.streak = min(j.streak+1, loneFlushes); j.streak == loneFlushes || !m.Joined() {
		return true
	}
	// Under even load all logs reach writebackBytes together, so their turns are spaced out.
	if j.sinceWriteback += int64(e.Size); unsynced < writebackBytes || j.sinceWriteback < writebackBytes/2 {
		return false
	}
	j.sinceWriteback = 0
	return true
}

func (m *Member) join() error {
	j := m.journal
	number, err := j.addMember()
	if number == 0 {
		return err
	}
	f, err := j.cfg.FS.Create(filepath.Join(m.dir, marker{j.cfg.ID, number}.name()))
	if err != nil {
		j.dropMember()
		return err
	}
	_ = f.Close() // the file is empty
	m.number = number
	return vfs.SyncDir(j.cfg.FS, m.dir)
}

// Leave durably invalidates the log's entries, if it has joined. Its segments must be synced. After
// an error that does not match [vfs.ErrFailed], the log is still a member.
func (m *Member) Leave() error {
	if !m.Joined() {
		return nil
	}
	j := m.journal
	if err := (marker{j.cfg.ID, m.number}).remove(j.cfg.FS, m.dir); err != nil {
		return err
	}
	m.number, m.recentFlushes = 0, 0
	j.dropMember()
	return nil
}

// Idle reports whether the log has had no use for the journal since the previous call, and so should
// leave it.
func (m *Member) Idle() bool {
	idle := m.recentFlushes == 0
	m.recentFlushes = 0
	return idle
}
