package log

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/samsalog/samsa/log/journal"
)

// A journalReplay is the outcome of restoring the batches that a log had committed to a journal. It
// is zero for a log that is not a member of one.
type journalReplay struct {
	end    Offset        // the log must reach this offset
	torn   bool          // a batch may be lost that was probably not acknowledged
	damage *CorruptError // acknowledged batches may be lost
}

func newJournalReplay(r journal.Result, err error) (journalReplay, error) {
	if errors.Is(err, journal.ErrNewer) {
		err = fmt.Errorf("journal: %w", ErrNewer)
	}
	replay := journalReplay{end: Offset(r.End), torn: r.Torn}
	if d := r.Damage; d != nil {
		replay.damage = &CorruptError{File: d.File, At: d.At, Offset: -1, Reason: d.Reason + "; the log's newest records may have been only in the broker's journal"}
	}
	return replay, err
}

// replayJournal writes the log's entries to its segments. They lie above the flushed end, so recovery
// goes on to validate and sync them.
func (o *logOpener) replayJournal() (err error) {
	l := o.log
	s := l.checkpoint.lastSlot
	if o.readOnly || !s.isMember() {
		return nil
	}
	if o.replay, err = newJournalReplay(o.journals.Replay(l.dir, s.membership, int64(s.flushedEnd), false)); err != nil {
		return err
	}
	if o.replay.damage != nil {
		return o.replay.damage
	}
	return nil
}

// leaveEarlierJournal clears the membership that a crashed process has left in either slot of the
// flush checkpoint. The log must be recovered and synced.
func (l *Log) leaveEarlierJournal() error {
	if l.checkpoint == nil || l.checkpoint.storedMembership == [2]journal.Membership{} {
		return nil
	}
	l.checkpoint.membership = journal.Membership{}
	return l.checkpoint.storeMembership(l.cfg.Now())
}

// previewJournal returns a file system on which the log in dir reads as it would after a replay.
func previewJournal(fsys FS, dir string) (view FS, replay journalReplay, err error) {
	journals := journal.Unwrap(fsys)
	s, err := readCheckpointSlot(journals.FS, dir)
	for err == nil && s.isMember() {
		view, result, previewErr := journals.Preview(dir, s.membership, int64(s.flushedEnd))
		previewed := s.membership
		if s, err = readCheckpointSlot(journals.FS, dir); s.membership == previewed { // a running broker may have ended it
			if journals.OnPreview != nil {
				journals.OnPreview(result)
			}
			replay, err = newJournalReplay(result, previewErr)
			return view, replay, err
		}
	}
	return journals.FS, journalReplay{}, err
}

// readCheckpointSlot returns the newest slot of a flush checkpoint. If there is none, it returns the
// zero slot, and leaves it to the inspection of the log to report why.
func readCheckpointSlot(fsys FS, dir string) (checkpointSlot, error) {
	b, err := readFilePrefix(fsys, filepath.Join(dir, checkpointFileName), 2*checkpointSlotStride)
	s, _ := parseNewestCheckpointSlot(b)
	return s, ignoreNotExist(err)
}
