package quorum

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// Snapshot file format, version 1
//
// A snapshot replaces all entries up to some entry. The file is named after that entry's index and
// term: "%020d-%010d.snap". It is written by [log.WriteFile], with the magic number 0x5351534E
// ("SQSN"), a version, a checksum, and the payload below. Integers are big-endian; counts and
// lengths are unsigned varints.
//
//	cluster   16 bytes
//	index     int64
//	term      int64
//	voters    count, then each as in quorum-state, in the order in which they were added
//	learners  the same
//	state     length + 1, bytes: the result of Applier.Snapshot
//
// A snapshot is durable before any entry that it covers is deleted. So an unreadable snapshot is
// corruption, and so is a log that starts above index 1 without a snapshot of the earlier entries.
// If there are two snapshots, the older one is removed.
//
// A snapshot downloaded from another member is first staged under its name plus ".new", and renamed
// when it is installed. This proves that there is disk space for it before raft restores it. A
// staged file found at startup is removed.
const (
	snapshotMagic        = 0x5351534E
	snapshotVersion      = 1 // 2 is logImageVersion
	snapshotSuffix       = ".snap"
	stagedSnapshotSuffix = ".new"

	maxSnapshotBytes = 1<<30 - 1<<16 // limit on the size of the payload
)

// An entryID identifies a log entry by its index and term.
type entryID struct{ index, term uint64 }

// A snapshot is the applier's state and the membership as of one entry.
type snapshot struct {
	entryID
	cluster    partition.UUID
	membership membership
	state      []byte
}

func (id entryID) snapshotFileName() string {
	return fmt.Sprintf("%020d-%010d%s", id.index, id.term, snapshotSuffix)
}

func encodeSnapshot(s snapshot) []byte {
	w := wire.NewWriter(make([]byte, 0, len(s.state)+1024))
	w.ID(s.cluster)
	w.Int64(int64(s.index))
	w.Int64(int64(s.term))
	w.Write(s.membership, layOutMembership)
	w.Blob(s.state)
	return w.Bytes()
}

func decodeSnapshot(b []byte) (snapshot, error) {
	r := wire.NewReader(b)
	s := snapshot{cluster: r.ID()}
	s.index, s.term = uint64(r.Int64()), uint64(r.Int64())
	s.membership = r.Read(layOutMembership)
	s.state = r.Blob(maxSnapshotBytes)
	if err := r.Done(); err != nil {
		return snapshot{}, fmt.Errorf("metadata snapshot: %w", err)
	}
	if s.cluster == (partition.UUID{}) || s.index < firstEntryIndex || s.index >= maxIndex || s.term < 1 || s.term > maxTerm {
		return snapshot{}, fmt.Errorf("metadata snapshot of entry %d, term %d, cluster %s", s.index, s.term, s.cluster)
	}
	if err := s.membership.validate(); err != nil {
		return snapshot{}, fmt.Errorf("metadata snapshot: %w", err)
	}
	return s, nil
}

// loadLatestSnapshot loads the latest snapshot, and removes older and incomplete snapshot files.
func (s *storage) loadLatestSnapshot() error {
	names, err := s.fs.ReadDir(s.dir)
	if err != nil {
		return fmt.Errorf("read %s: %w", s.dir, err)
	}
	newest := ""
	var obsolete []string
	for _, name := range names { // sorted by name, and therefore by index
		switch {
		case strings.HasSuffix(name, snapshotSuffix):
			if newest != "" {
				obsolete = append(obsolete, newest)
			}
			newest = name
		case strings.Contains(name, snapshotSuffix+"."): // a temporary or staged file
			obsolete = append(obsolete, name)
		}
	}
	if newest != "" {
		if err := s.loadSnapshot(newest); err != nil {
			return err
		}
	}
	for _, name := range obsolete {
		if err := s.fs.Remove(filepath.Join(s.dir, name)); err != nil {
			return fmt.Errorf("remove %s: %w", name, err)
		}
	}
	return nil
}

func (s *storage) loadSnapshot(name string) error {
	b, err := log.ReadFile(s.fs, filepath.Join(s.dir, name), snapshotMagic, snapshotVersion)
	switch {
	case errors.Is(err, log.ErrCorrupt):
		return &CorruptError{Reason: name, Err: err}
	case err != nil:
		return fmt.Errorf("read %s: %w", name, err)
	}
	snap, err := decodeSnapshot(b)
	switch {
	case err != nil:
		return &CorruptError{Reason: name, Err: err}
	case snap.snapshotFileName() != name:
		return &CorruptError{Reason: fmt.Sprintf("%s is a snapshot of entry %d, term %d", name, snap.index, snap.term)}
	case snap.cluster != s.state.Cluster:
		return &CorruptError{Reason: fmt.Sprintf("%s is of cluster %s, and %s of cluster %s", name, snap.cluster, stateFileName, s.state.Cluster)}
	case snap.term > s.state.Term:
		return &CorruptError{Reason: fmt.Sprintf("%s is of term %d, but no term above %d is known", name, snap.term, s.state.Term)}
	}
	s.snap, s.encodedSnap = snap, newEncodedSnapshot(b)
	return nil
}

// saveSnapshot persists a snapshot of entries that this voter has in its log, and then deletes the
// covered entries except for the last keep entries of the log. After a transient error (see
// [log.Transient]) nothing is lost, and the caller may retry.
func (s *storage) saveSnapshot(snap snapshot, keep uint64) error {
	if err := s.checkWritable(); err != nil {
		return err
	}
	if err := s.writeSnapshot(snap); err != nil {
		return s.failUnlessTransient(err)
	}
	// The entry at base stays in the log only so that its term can be recovered.
	base := min(snap.index, s.lastIndex()-min(keep, s.lastIndex()))
	if base <= s.lastCompactedEntry.index {
		return nil
	}
	term, err := s.Term(base)
	if err != nil {
		return s.recordFatalError(fmt.Errorf("term of entry %d: %w", base, err))
	}
	// A later snapshot can remove a closed segment. Rolling every time would leave one per change of voters.
	if s.log.ActiveSegmentBase() <= log.Offset(base) {
		if err := s.log.Roll(); err != nil {
			return s.failUnlessTransient(fmt.Errorf("roll the quorum's log: %w", err))
		}
	}
	start := s.log.Start()
	deleteErr := s.log.DeleteBefore(log.Offset(base))
	if deleteErr != nil {
		deleteErr = s.failUnlessTransient(fmt.Errorf("shorten the quorum's log: %w", deleteErr))
		if s.err != nil || s.log.Start() == start {
			return deleteErr
		}
	}
	if s.log.Start() != log.Offset(base) {
		// Each entry is written as a separate batch, so the log can start at any index unless it is
		// corrupt.
		return s.recordFatalError(&CorruptError{Reason: fmt.Sprintf("its log was shortened to begin at %d, not at %d", s.log.Start(), base)})
	}
	s.entries = append([]*pb.Entry(nil), s.entries[s.position(base+1):]...) // releases the others
	s.lastCompactedEntry = entryID{base, term}
	s.checksums.compactThrough(base)
	return deleteErr
}

// failUnlessTransient is like recordFatalError, but returns a transient error without recording it,
// so that the operation can be retried.
func (s *storage) failUnlessTransient(err error) error {
	if log.Transient(err) {
		return err
	}
	return s.recordFatalError(err)
}

// stageSnapshot writes a downloaded snapshot to its staging file, ready for installSnapshot. It may
// be retried after a transient error.
func (s *storage) stageSnapshot(snap snapshot) error {
	if err := errors.Join(s.err, s.removeStagedSnapshot()); err != nil {
		return err
	}
	s.stagedSnapshot = snap.entryID
	err := log.WriteFile(s.fs, s.stagedSnapshotPath(), snapshotMagic, snapshotVersion, encodeSnapshot(snap))
	if err != nil {
		return errors.Join(s.failUnlessTransient(fmt.Errorf("write %s: %w", snap.snapshotFileName(), err)), s.removeStagedSnapshot())
	}
	return nil
}

// removeStagedSnapshot removes the staging file, if there is one.
func (s *storage) removeStagedSnapshot() error {
	if s.stagedSnapshot == (entryID{}) {
		return nil
	}
	name := s.stagedSnapshotPath()
	s.stagedSnapshot = entryID{}
	if err := s.fs.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return s.failUnlessTransient(fmt.Errorf("remove %s: %w", name, err))
	}
	return nil
}

func (s *storage) stagedSnapshotPath() string {
	return filepath.Join(s.dir, s.stagedSnapshot.snapshotFileName()+stagedSnapshotSuffix)
}

// installSnapshot replaces the whole log with snap. If a crash interrupts it after the snapshot
// file is in place, reconcileLogWithSnapshotAndState completes the installation.
func (s *storage) installSnapshot(snap snapshot) error {
	if snap.cluster != s.state.Cluster || snap.index <= s.state.Commit || snap.index <= s.lastCompactedEntry.index {
		return s.recordFatalError(fmt.Errorf("metadata snapshot of entry %d does not fit a log committed up to %d", snap.index, s.state.Commit))
	}
	if s.snap.entryID != snap.entryID { // otherwise an earlier attempt has already written the file
		if err := s.writeSnapshot(snap); err != nil {
			return s.failUnlessTransient(err)
		}
	}
	if err := s.log.Reset(log.Offset(snap.index + 1)); err != nil {
		return s.failUnlessTransient(fmt.Errorf("reset the quorum's log: %w", err))
	}
	s.lastCompactedEntry, s.entries, s.pendingConfChangeIndexes = snap.entryID, nil, nil
	s.checksums = entryChecksums{}
	return nil
}

// writeSnapshot makes snap the latest snapshot and removes the previous one. After a transient
// error the previous snapshot is still the latest.
func (s *storage) writeSnapshot(snap snapshot) error {
	payload := encodeSnapshot(snap)
	if err := s.writeSnapshotFile(snap.entryID, payload); err != nil {
		return fmt.Errorf("write %s: %w", snap.snapshotFileName(), err)
	}
	old := s.snap.entryID
	s.snap, s.encodedSnap = snap, newEncodedSnapshot(payload)
	s.snap.state = nil
	s.snapshotStale, s.snapshotWanted = false, false
	if old.index == 0 || old == snap.entryID {
		return nil
	}
	err := s.fs.Remove(filepath.Join(s.dir, old.snapshotFileName()))
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !log.Transient(err) { // a leftover file is removed at the next start
		return s.recordFatalError(fmt.Errorf("remove %s: %w", old.snapshotFileName(), err))
	}
	return nil
}

// writeSnapshotFile durably creates a snapshot's file, by renaming the staging file if it holds
// this snapshot.
func (s *storage) writeSnapshotFile(id entryID, payload []byte) error {
	name := filepath.Join(s.dir, id.snapshotFileName())
	if s.stagedSnapshot != id {
		return log.WriteFile(s.fs, name, snapshotMagic, snapshotVersion, payload)
	}
	if err := s.fs.Rename(s.stagedSnapshotPath(), name); err != nil {
		return err
	}
	s.stagedSnapshot = entryID{}
	return log.SyncDir(s.fs, s.dir)
}

// An encodedSnapshot is the payload of a snapshot's file, as other brokers download it.
type encodedSnapshot struct {
	payload  []byte
	checksum uint64 // xxhash of payload
}

func newEncodedSnapshot(payload []byte) encodedSnapshot {
	return encodedSnapshot{payload, xxhash.Sum64(payload)}
}

// Snapshot returns the metadata of the latest snapshot for raft to send. The receiver downloads the
// state separately, by index and term.
//
// A snapshot that predates the latest configuration change may not list the receiver as a member.
// In that case Snapshot asks the engine for a new one, and reports that none is available yet.
func (s *storage) Snapshot() (*pb.Snapshot, error) {
	if s.snapshotStale {
		s.snapshotWanted = true
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	return s.snap.metadata(), nil
}

func (s snapshot) metadata() *pb.Snapshot {
	return &pb.Snapshot{Metadata: &pb.SnapshotMetadata{
		ConfState: s.membership.confState(), Index: new(s.index), Term: new(s.term),
	}}
}
