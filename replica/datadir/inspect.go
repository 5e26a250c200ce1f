package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/journal"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// An Inventory lists the contents of a stopped broker's directory.
type Inventory struct {
	Broker    partition.BrokerID
	Directory partition.UUID
	OldCopy   bool // the directory is marked as an old copy
	Replicas  map[partition.ID]StoredReplica
}

// A StoredReplica describes a replica as the next [Open] would find it.
type StoredReplica struct {
	Label
	Path       string
	Unreadable bool  // the replica is missing, or its log cannot be opened
	Damage     error // set if Unreadable, or if the broker had found damage
	Suspect    bool  // the replica may have lost records that it acknowledged

	End         log.Offset
	LastEpoch   log.Epoch // of the last record; NoEpoch if there is none
	NewestEpoch log.Epoch // the newest leader epoch that the log knows of
	LastTime    time.Time // the highest timestamp in the last batch; zero if there is none
}

// IsBrokerDir reports whether path is an existing data directory.
func IsBrokerDir(fsys log.FS, path string) (bool, error) {
	names, err := fsys.ReadDir(path)
	return slices.Contains(names, brokerIdentityFile), err
}

// Inventory reads the identity of the directory and the end of each log. It changes nothing.
func (s *StoppedBrokerDir) Inventory() (Inventory, error) {
	inv := Inventory{Replicas: make(map[partition.ID]StoredReplica)}
	_, err := readSmallFile(s.fsys, filepath.Join(s.path, brokerIdentityFile), brokerIdentityMagic, func(r *wire.Reader) {
		inv.Broker, inv.Directory = partition.BrokerID(r.Int32()), r.ID()
	})
	if err != nil {
		return Inventory{}, err
	}
	names, err := s.fsys.ReadDir(s.path)
	if err != nil {
		return Inventory{}, err
	}
	inv.OldCopy = slices.Contains(names, staleCopyMarkerFile)
	_, err = log.ReadFile(s.fsys, filepath.Join(s.path, cleanShutdownFile), cleanShutdownMagic, fileVersion)
	clean, logs := err == nil, journal.FS{FS: s.fsys, Cache: journal.NewCache()}
	for _, name := range names {
		dir := filepath.Join(s.path, name)
		switch l, err := ReadLabel(s.fsys, dir); {
		case err == nil:
			if inv.Replicas[l.ID], err = readStoredReplica(logs, dir, l, clean); err != nil {
				return Inventory{}, fmt.Errorf("read %s: %w", dir, err)
			}
		case errors.Is(err, fs.ErrPermission) && !s.IsForeign(name): // a recovery must not take the replica for lost
			return Inventory{}, unidentifiedPartitionDirError(dir, err)
		}
	}
	for name, id := range s.persistedReplicaList {
		if !s.hasIntactLabelFile[id] && !s.IsBeingRemoved(name) {
			damage := errors.New("its directory or its file \"partition\" is missing or unreadable")
			inv.Replicas[id] = StoredReplica{ID: id, Path: filepath.Join(s.path, name), Unreadable: true, Damage: damage}
		}
	}
	return inv, nil
}

func readStoredReplica(fsys journal.FS, dir string, label Label, cleanShutdown bool) (StoredReplica, error) {
	r := StoredReplica{Label: label, Path: dir, LastEpoch: log.NoEpoch, NewestEpoch: log.NoEpoch}
	damage, discarded, err := readDamageFile(fsys, dir)
	if err != nil || discarded { // a discarded replica is empty, and its label says that it is behind
		return r, err
	}
	fsys.OnPreview = func(result journal.Result) {
		if result.Damage != nil {
			r.Unreadable, damage = true, result.Damage
		}
	}
	l, recovery, err := log.View(fsys, dir, log.Config{SegmentBytes: label.Topic.SegmentBytes, MaxBatchBytes: partition.LargestBatch})
	if log.Unreadable(err) {
		r.Unreadable, r.Damage = true, err
		return r, nil
	}
	if err != nil {
		return r, err
	}
	r.Damage, r.Suspect = damage, replica.Suspect(label.Topic.Durability, recovery.Lost, cleanShutdown)
	r.End, r.NewestEpoch = l.End(), l.LastEpoch()
	if epoch, ok := l.EpochAt(r.End - 1); ok && r.End > l.Start() {
		r.LastEpoch = epoch
		data, _ := l.Read(r.End-1, r.End, 1) // the time is only informative
		if b, _, err := log.SplitBatch(data); err == nil && b.MaxTimestamp() > 0 {
			r.LastTime = time.UnixMilli(b.MaxTimestamp())
		}
	}
	return r, l.Close()
}

// ClearOldCopyMarker lets [Open] accept a directory that was marked as an old copy.
func (s *StoppedBrokerDir) ClearOldCopyMarker() error {
	if err := s.fsys.Remove(filepath.Join(s.path, staleCopyMarkerFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return log.SyncDir(s.fsys, s.path)
}
