package datadir

import (
	"errors"
	"maps"
	"path/filepath"
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport/wire"
)

// A replica directory that has disappeared may have held acknowledged records, whereas one that was
// never created did not. To tell them apart, a broker lists its replicas in the file
//
//	copies       version 1: the number of replicas as a uvarint, and for each the topic ID of
//	             16 bytes, the partition int32 and the directory name, sorted by name.
//	             Written after directories are created and before their replicas lead or
//	             follow, and after directories are removed.
//
// A replica that is listed but missing is suspect, like a damaged one. Once the list includes all
// partitions that the broker was assigned when it first registered with this directory, the broker
// writes the file
//
//	whole        version 1: empty
//
// From then on, a replica that is not listed was never in this directory. The broker stays fenced
// until then, so that it gets no new partition whose missing replica would look lost after a crash.
const (
	replicaListFile          = "copies"
	replicaListMagic         = 0x53435059 // "SCPY"
	replicaListCompleteFile  = "whole"
	replicaListCompleteMagic = 0x5357484c // "SWHL"
	maxListedReplicas        = 1 << 20
	maxDirNameLen            = 1 << 10
)

func writeReplicaList(fsys log.FS, dir string, replicas map[string]partition.ID) error {
	return writeSmallFile(fsys, encodeReplicaList(dir, replicas))
}

func encodeReplicaList(dir string, replicas map[string]partition.ID) log.SmallFile {
	w := wire.NewWriter(nil)
	w.Count(len(replicas))
	for _, name := range slices.Sorted(maps.Keys(replicas)) {
		id := replicas[name]
		id.Encode(w)
		w.String(name)
	}
	return log.SmallFile{Name: filepath.Join(dir, replicaListFile), Magic: replicaListMagic, Version: fileVersion, Payload: w.Bytes()}
}

// readReplicaList returns the partition of each listed directory. The map is empty if there is no
// file.
func readReplicaList(fsys log.FS, dir string) (map[string]partition.ID, error) {
	replicas := make(map[string]partition.ID)
	_, err := readSmallFile(fsys, filepath.Join(dir, replicaListFile), replicaListMagic, func(r *wire.Reader) {
		for range r.Count(maxListedReplicas, 16+4+1) {
			id := partition.DecodeID(r)
			replicas[r.String(maxDirNameLen)] = id
		}
	})
	return replicas, err
}

func hasReplicaListCompleteMarker(fsys log.FS, dir string) (bool, error) {
	found, err := readSmallFile(fsys, filepath.Join(dir, replicaListCompleteFile), replicaListCompleteMagic, func(*wire.Reader) {})
	if errors.Is(err, log.ErrCorrupt) {
		err = nil
	}
	return found, err
}

// List durably writes the replica list. It does nothing if the list is unchanged.
func (d *Dir) List() error {
	if !d.replicaListDirty {
		return nil
	}
	if err := writeReplicaList(d.cfg.FS, d.cfg.Path, d.partitionsByDirName); err != nil {
		return err
	}
	d.persistedReplicaList, d.replicaListDirty = maps.Clone(d.partitionsByDirName), false
	return nil
}

// Complete marks the replica list as complete if it includes all of assigned, the partitions that
// the metadata assigns to this broker under its current registration. Call it after [Dir.List].
func (d *Dir) Complete(assigned []partition.ID) error {
	if d.replicaListComplete {
		return nil
	}
	listed := make(map[partition.ID]bool, len(d.persistedReplicaList))
	for _, id := range d.persistedReplicaList {
		listed[id] = true
	}
	if slices.ContainsFunc(assigned, func(id partition.ID) bool { return !listed[id] }) {
		return nil
	}
	if err := log.WriteFile(d.cfg.FS, filepath.Join(d.cfg.Path, replicaListCompleteFile), replicaListCompleteMagic, fileVersion, nil); err != nil {
		return err
	}
	d.replicaListComplete = true
	return nil
}

// IsComplete reports whether [Dir.Complete] has marked the list.
func (d *Dir) IsComplete() bool { return d.replicaListComplete }
