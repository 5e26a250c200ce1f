package quorum

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/samsalog/samsa/log"
)

// openStorage recovers a voter's state, snapshot and log, and fails if they are damaged or
// inconsistent.
func openStorage(cfg Config) (*storage, error) {
	s := &storage{fs: cfg.FS, dir: cfg.Dir, logConfig: log.Config{
		MaxBatchBytes: 2 * maxEntryBytes,
		SegmentBytes:  cfg.SnapshotBytes / 4, // small segments, because the log is trimmed a segment at a time
		ZerosAhead:    -1,                    // most segments are smaller than one step of preallocation
		Memory:        log.NewMemory(0),      // s.entries serves all reads
	}}
	if err := log.MakeDir(s.fs, s.dir); err != nil {
		return nil, fmt.Errorf("make %s: %w", s.dir, err)
	}
	if err := s.loadState(cfg); err != nil {
		return nil, err
	}
	if err := s.reconcileStateWithBackup(cfg); err != nil {
		return nil, err
	}
	if err := s.finishRecovery(); err != nil {
		return nil, fmt.Errorf("finish the recovery of %s: %w", s.dir, err)
	}
	if err := s.resumeLogRewrite(); err != nil {
		return nil, fmt.Errorf("finish the rewrite of %s: %w", s.logDir(), err)
	}
	if err := s.loadLatestSnapshot(); err != nil {
		return nil, err
	}
	l, recovery, err := log.Open(s.fs, s.logDir(), s.logConfig)
	if errors.Is(err, log.ErrCorrupt) {
		return nil, &CorruptError{Reason: "its log is damaged", Err: err}
	}
	if err != nil {
		return nil, fmt.Errorf("open the quorum's log: %w", err)
	}
	s.log = l
	err = s.reconcileLogWithSnapshotAndState()
	if err == nil && recovery.Lost {
		// The lost entries were never acknowledged, because acknowledgements wait for the sync.
		cfg.Logger.Info("unfinished write removed from the quorum log", "cut", int64(recovery.CutAt))
		if err = l.Reported(); err != nil {
			err = fmt.Errorf("note the loss in the quorum's log: %w", err)
		}
	}
	if err != nil {
		_ = l.Close() // report the original error
		return nil, err
	}
	return s, nil
}

func (s *storage) loadState(cfg Config) error {
	state, err := readStateFile(s.fs, filepath.Join(s.dir, stateFileName), stateMagic)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case errors.Is(err, log.ErrCorrupt):
		return &CorruptError{Reason: stateFileName, Err: err}
	case err != nil:
		return fmt.Errorf("read %s: %w", stateFileName, err)
	}
	if state.Self != cfg.Self || state.Directory != cfg.Directory {
		return fmt.Errorf("%w: %s was written by voter %d in directory %s; put the file \"broker\" of that directory back; "+
			"or, only if the other voters have a controller without this broker, move %s aside (with DisableSelfHealing, then call Client.AddVoter)", ErrIdentity, s.dir, state.Self, state.Directory, s.dir)
	}
	if !state.contains(Member{ID: state.Self, Directory: state.Directory}) && !state.AddedAfterBootstrap && !state.IsObserver {
		return &CorruptError{Reason: stateFileName + " lists voters without this one"}
	}
	// A process that crashed in the middle of a write may have renamed the file without syncing the
	// directory. Sync it now, or a power failure could undo state on which later votes and
	// acknowledgements depend.
	if err := log.SyncDir(s.fs, s.dir); err != nil {
		return fmt.Errorf("sync %s: %w", s.dir, err)
	}
	s.state = state
	return nil
}

// reconcileLogWithSnapshotAndState checks the log against the state file and the snapshot. It
// initializes a new log to start at index 1. If a crash interrupted the installation of a snapshot,
// it resets the log to start just after that snapshot.
func (s *storage) reconcileLogWithSnapshotAndState() error {
	member := s.state.isMember()
	snap := s.snap.entryID
	var begin uint64
	switch at, has := s.log.EpochAt(log.Offset(snap.index)); {
	case member && s.log.End() == 0:
		return &CorruptError{Reason: "there is a " + stateFileName + ", but no log"} // the log is always initialized before the state file is written
	case snap.index == 0 && s.log.End() == 0:
		begin = firstEntryIndex
	case snap.index == 0:
	case s.lastIndex() < snap.index || has && s.log.Start() <= log.Offset(snap.index) && uint64(at) != snap.term:
		begin = snap.index + 1
	}
	if begin > 0 {
		if err := s.log.Reset(log.Offset(begin)); err != nil {
			return fmt.Errorf("begin the quorum's log: %w", err)
		}
	}
	if !member && s.log.End() > firstEntryIndex {
		return &CorruptError{Reason: "there are entries, but no " + stateFileName + " of a member"}
	}
	if err := s.findLastCompactedEntry(); err != nil {
		return err
	}
	if s.lastIndex() < s.state.Commit {
		return &CorruptError{Reason: fmt.Sprintf("its log ends with entry %d, but %d was committed", s.lastIndex(), s.state.Commit)}
	}
	if last := uint64(max(s.log.LastEpoch(), 0)); last > s.state.Term {
		return &CorruptError{Reason: fmt.Sprintf("it has an entry of term %d, but knows of none above %d", last, s.state.Term)}
	}
	return s.loadEntries()
}

// findLastCompactedEntry sets s.lastCompactedEntry from the start of the log and the snapshot.
func (s *storage) findLastCompactedEntry() error {
	start := uint64(s.log.Start())
	switch epoch, ok := s.log.EpochAt(log.Offset(start)); {
	case start == firstEntryIndex:
		s.lastCompactedEntry = entryID{}
	case start == s.snap.index+1:
		s.lastCompactedEntry = s.snap.entryID
	case start > firstEntryIndex && start <= s.snap.index && ok:
		s.lastCompactedEntry = entryID{start, uint64(epoch)}
	case s.snap.index == 0:
		return &CorruptError{Reason: fmt.Sprintf("its log begins at %d, not at %d", start, firstEntryIndex)}
	default:
		return &CorruptError{Reason: fmt.Sprintf("its log begins at %d, but its snapshot ends with entry %d", start, s.snap.index)}
	}
	return nil
}

// loadEntries reads and verifies every entry. A voter must find any damage before it votes, and log
// recovery checks only the end of the log.
func (s *storage) loadEntries() error {
	for next := s.lastCompactedEntry.index + 1; next <= s.lastIndex(); {
		entries, err := s.readEntries(next)
		if err != nil {
			return err
		}
		for _, e := range entries {
			if term, _ := s.log.EpochAt(log.Offset(e.GetIndex())); uint64(term) != e.GetTerm() {
				return &CorruptError{Reason: fmt.Sprintf("entry %d is of term %d, not %d", e.GetIndex(), e.GetTerm(), term)}
			}
		}
		s.cacheWrittenEntries(entries...)
		next += uint64(len(entries))
	}
	return nil
}
