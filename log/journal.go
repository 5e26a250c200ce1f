package log

import (
	"errors"
	"fmt"

	"github.com/samsalog/samsa/internal/journal"
)

// A broker's logs share a journal, which package internal/journal describes. A flush may then make
// the newest batches durable there, and leave the segment dirty. The flush checkpoint covers only
// what is synced in the segments, so a log's own files are consistent without the journal.

// A journalMember connects a log to its journal. The holder of the maintenance lock owns it.
type journalMember struct {
	*journal.Member
	log *Log

	committed logPosition // end of the newest entry; zero if the log has not joined

	// These fields describe the commit in progress.
	file File
	from logPosition
}

func newJournalMember(l *Log, j *journal.Journal) *journalMember {
	m := &journalMember{log: l}
	m.Member = j.NewMember(l.dir, m)
	return m
}

// flushToJournal flushes the log by committing its newest batches to the journal. It returns false
// if the segments must be synced instead. The maintenance lock must be held.
func (l *Log) flushToJournal() (flushed bool, err error) {
	m := l.journal
	if m == nil {
		return false, nil
	}
	m.from = l.flushedPos
	if m.committed.offset > m.from.offset {
		m.from = m.committed
	}
	l.mu.Lock()
	s := l.state.segments[len(l.state.segments)-1]
	if s != m.from.segment || !s.dirty {
		l.mu.Unlock()
		return false, nil
	}
	to := logPosition{offset: l.End(), segment: s, filePos: s.size}
	m.file = s.file
	s.pin()
	l.mu.Unlock()
	defer l.unpin(s)

	extent := journal.Extent{Segment: int64(s.baseOffset), Pos: m.from.filePos, Size: int(to.filePos - m.from.filePos)}
	flushed, err = m.Commit(extent, m.from.filePos-l.flushedPos.filePos)
	if err != nil {
		return false, l.failPermanently(err)
	}
	if flushed {
		m.committed = to
		l.mu.Lock()
		defer l.mu.Unlock()
		l.state.preallocHeuristic = preallocHeuristic{} // zeros would only slow down the next checkpoint
		l.flushedOffset.Store(int64(to.offset))
	}
	return flushed, nil
}

// ReadPending implements [journal.Log]. It validates the batches, because a read returns other data
// if the operating system has dropped a page that it failed to write. The log then syncs the
// segment, which reports that failure.
func (m *journalMember) ReadPending(data []byte) bool {
	if n, _ := m.file.ReadAt(data, m.from.filePos); n < len(data) {
		return false
	}
	for next := m.from.offset; len(data) > 0; {
		b, rest, err := SplitBatch(data)
		if err != nil || b.First() != next || b.Check() != nil {
			return false
		}
		data, next = rest, b.Next()
	}
	return true
}

// SyncSegments implements [journal.Log].
func (m *journalMember) SyncSegments() error {
	l := m.log
	err := l.acquireMaintenanceLock()
	if errors.Is(err, ErrClosed) {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.state.permanentErr // Close has synced the segments, unless the log had failed
	}
	if err != nil {
		return err
	}
	defer l.releaseMaintenanceLock()
	if !m.Joined() {
		return nil
	}
	return l.syncJournaled()
}

// syncJournaled syncs the segments, and records that in the flush checkpoint, which takes over from
// the journal as the evidence that the batches existed. The maintenance lock must be held.
func (l *Log) syncJournaled() error {
	err := l.flushAll()
	if err == nil {
		err = l.writeCheckpoint(false)
	}
	if err == nil {
		err = l.syncCheckpoint()
	}
	if Transient(err) {
		return nil // the data is durable, and the checkpoint may lag
	}
	return err
}

// leaveJournal invalidates the log's journal entries. It must precede every change to the segments
// other than an append. The maintenance lock must be held.
func (l *Log) leaveJournal() error {
	m := l.journal
	if m == nil || !m.Joined() {
		return nil
	}
	if err := l.syncJournaled(); err != nil {
		return err
	}
	m.committed = logPosition{}
	return l.failOnSyncError(m.Leave())
}

// leaveJournalIfIdle leaves the journal if no flush has used it since the previous call. The
// maintenance lock must be held.
func (l *Log) leaveJournalIfIdle() error {
	if l.journal == nil || !l.journal.Idle() {
		return nil
	}
	return l.leaveJournal()
}

// previewJournal returns a file system on which the log in dir has the batches that are durable
// only in its journal. If some may be lost, damage says why.
func previewJournal(fsys FS, dir string) (view FS, damage *CorruptError, err error) {
	view, d, err := journal.Preview(fsys, dir)
	if d != nil {
		damage = journalCorruption(d)
	}
	return view, damage, journalError(err)
}

// journalError converts an error of package journal to its equivalent in this package.
func journalError(err error) error {
	if d, ok := errors.AsType[*journal.Damage](err); ok {
		return journalCorruption(d)
	}
	if errors.Is(err, journal.ErrNewer) {
		return fmt.Errorf("journal: %w", ErrNewer)
	}
	return err
}

func journalCorruption(d *journal.Damage) *CorruptError {
	return &CorruptError{File: d.File, At: d.At, Offset: -1, Reason: d.Reason + "; the log's newest records may have been only in the broker's journal"}
}
