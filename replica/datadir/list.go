package datadir

import (
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A replica directory that has disappeared may have held acknowledged records, whereas one that was
// never created did not. To tell them apart, a broker lists its replicas in the file
//
//	copies       version 1: the number of replicas as a uvarint, and for each the topic ID of
//	             16 bytes, the partition int32 and the directory name, sorted by name.
//	             Written after directories are created and before their replicas lead or
//	             follow, and after directories are marked as removed.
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

// A replicaList is the content of the list file, sorted by name. It is immutable.
type replicaList []listedReplica

type listedReplica struct {
	name string
	id   partition.ID
}

func newReplicaList(replicas map[string]partition.ID) replicaList {
	return replicaList(nil).updated(replicas, slices.Collect(maps.Keys(replicas)))
}

func (l replicaList) search(name string) (int, bool) {
	return slices.BinarySearchFunc(l, name, func(r listedReplica, name string) int { return strings.Compare(r.name, name) })
}

// owner returns the partition that is listed under a directory name.
func (l replicaList) owner(name string) (partition.ID, bool) {
	if i, ok := l.search(name); ok {
		return l[i].id, true
	}
	return partition.ID{}, false
}

// updated returns a list in which the changed names are as in replicas. It copies the other entries
// without examining them, and sorts changed in place.
func (l replicaList) updated(replicas map[string]partition.ID, changed []string) replicaList {
	slices.Sort(changed)
	next := make(replicaList, 0, len(replicas))
	for _, name := range changed {
		i, listed := l.search(name)
		next = append(next, l[:i]...)
		if id, ok := replicas[name]; ok {
			next = append(next, listedReplica{name, id})
		}
		if listed {
			i++
		}
		l = l[i:]
	}
	return append(next, l...)
}

func (l replicaList) encodeFile(dir string) log.SmallFile {
	const usualEntryBytes = 48
	w := wire.NewWriter(make([]byte, 0, len(l)*usualEntryBytes))
	w.Count(len(l))
	for _, r := range l {
		r.id.Layout(w.Codec())
		w.String(r.name)
	}
	return log.SmallFile{Name: filepath.Join(dir, replicaListFile), Magic: replicaListMagic, Version: fileVersion, Payload: w.Bytes()}
}

// readReplicaList returns the partition of each listed directory. The map is empty if there is no
// file.
func readReplicaList(fsys log.FS, dir string) (map[string]partition.ID, error) {
	replicas := make(map[string]partition.ID)
	_, err := readSmallFile(fsys, filepath.Join(dir, replicaListFile), replicaListMagic, func(r *wire.Reader) {
		for range r.Count(maxListedReplicas, 16+4+1) {
			id := r.Read((*partition.ID).Layout)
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
	if len(d.changedDirNames) == 0 {
		return nil
	}
	next := d.persistedReplicaList.updated(d.partitionsByDirName, slices.Collect(maps.Keys(d.changedDirNames)))
	if err := writeSmallFile(d.cfg.FS, next.encodeFile(d.cfg.Path)); err != nil {
		return err
	}
	d.persistedReplicaList = next
	d.changedDirNames = make(map[string]bool)
	return nil
}

// findUnlistedChanges compares the directories that Open has found with the replica list.
func (d *Dir) findUnlistedChanges() {
	for name, id := range d.partitionsByDirName {
		if owner, listed := d.persistedReplicaList.owner(name); !listed || owner != id {
			d.changedDirNames[name] = true
		}
	}
	for _, r := range d.persistedReplicaList {
		if _, found := d.partitionsByDirName[r.name]; !found {
			d.changedDirNames[r.name] = true
		}
	}
}

// Complete marks the replica list as complete if it includes all of assigned, the partitions that
// the metadata assigns to this broker under its current registration. Call it after [Dir.List].
func (d *Dir) Complete(assigned []partition.ID) error {
	if d.replicaListComplete {
		return nil
	}
	listed := make(map[partition.ID]bool, len(d.persistedReplicaList))
	for _, r := range d.persistedReplicaList {
		listed[r.id] = true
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
