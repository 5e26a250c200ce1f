package datadir

import (
	"errors"
	"path/filepath"
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/journal"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// NewLabel returns the label for a replica that is about to be created under the given assignment.
func (d *Dir) NewLabel(a *replica.Assignment, id partition.ID, topic partition.TopicConfig) Label {
	return Label{ID: id, Topic: topic, Behind: !d.newReplicaIsComplete(a.State), Since: a.Since()}
}

// Make creates new replicas and opens their logs, after which [Dir.Take] returns them. Creating
// many in one call is much faster than one at a time. The result holds an error, or nil, for each
// replica.
//
// When Make returns, the directories and their labels are durable. The caller then calls
// [Dir.List]. In the opposite order, a crash could leave replicas listed that were never created,
// and they would count as lost.
func (d *Dir) Make(wanted []Label) []error {
	made, labels := make([]Found, len(wanted)), make([]log.SmallFile, len(wanted))
	d.reserveDirNames(wanted...)
	for i, l := range wanted {
		made[i] = Found{Label: l, Path: filepath.Join(d.cfg.Path, d.reservedDirNames[l.ID])}
		labels[i] = l.encodeFile(made[i].Path)
	}
	d.markInUse(wanted)
	errs := d.runUnlessFailed(make([]error, len(made)), func(i int) error { return d.cfg.FS.MkdirAll(made[i].Path) })
	errs = log.WriteFiles(d.cfg.FS, labels, errs, d.forEach)
	if slices.Contains(errs, nil) {
		synced := log.SyncDir(d.cfg.FS, d.cfg.Path)
		errs = d.runUnlessFailed(errs, func(int) error { return synced })
	}
	recoveries := make([]log.Recovery, len(made))
	errs = d.runUnlessFailed(errs, func(i int) (err error) {
		made[i].Log, recoveries[i], err = d.openLog(made[i].Path, made[i].Topic, nil)
		return err
	})
	for i, f := range made {
		if errs[i] == nil {
			delete(d.reservedDirNames, f.ID)
			d.partitionsByDirName[filepath.Base(f.Path)] = f.ID
			d.changedDirNames[filepath.Base(f.Path)] = true
			d.emitEvent(Event{Kind: Opened, ID: f.ID, Path: f.Path, Log: f.Log, Recovery: recoveries[i]})
			d.putUnusedReplica(f)
		}
	}
	return errs
}

// markInUse records that the replicas are being created.
func (d *Dir) markInUse(wanted []Label) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, w := range wanted {
		d.replicasInUse[w.ID] = true
	}
}

// runUnlessFailed calls step for each replica that has no error yet, stores the results in errs and
// returns errs. The calls may be concurrent.
func (d *Dir) runUnlessFailed(errs []error, step func(i int) error) []error {
	d.forEach(len(errs), func(i int) {
		if errs[i] == nil {
			errs[i] = step(i)
		}
	})
	return errs
}

// forEach calls do with 0 to n-1, concurrently if Config.Each is set.
func (d *Dir) forEach(n int, do func(i int)) {
	if d.cfg.Each != nil && n > 1 {
		d.cfg.Each(n, do)
		return
	}
	for i := range n {
		do(i)
	}
}

// Use returns the replica of a partition that the metadata assigns to this broker, with its log
// open, and marks it as in use. It creates the replica if there is none. The boolean is false if
// the log cannot be opened.
func (d *Dir) Use(a *replica.Assignment, id partition.ID, topic partition.TopicConfig) (Found, bool, error) {
	f, ok := d.Take(id)
	if !ok {
		if err := d.Make([]Label{d.NewLabel(a, id, topic)})[0]; err != nil {
			return f, false, err
		}
		f, _ = d.Take(id)
	}
	f.Topic = topic
	return f, f.Log != nil, nil
}

// Take returns the unused replica of a partition. If its log is open, the replica is marked as in
// use.
func (d *Dir) Take(id partition.ID) (Found, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f, ok := d.unusedReplicas[id]
	if f.Log != nil {
		delete(d.unusedReplicas, id)
		d.replicasInUse[id] = true
	}
	return f, ok
}

// newReplicaIsComplete reports whether a replica created now lacks no committed records. That is so
// if this broker is in the ISR, or if it was in the ISR when the high watermark stopped advancing
// and the directory is known never to have held the replica.
func (d *Dir) newReplicaIsComplete(s *partition.State) bool {
	wasInISR := slices.Contains(s.ELR, d.cfg.Self) || slices.Contains(s.LastKnownELR, d.cfg.Self)
	return slices.Contains(s.ISR, d.cfg.Self) || d.replicaListComplete && wasInISR
}

// Refuse marks a replica as unusable, because the disk has lost part of it.
func (d *Dir) Refuse(id partition.ID, topic partition.TopicConfig, reason error) {
	f, _ := d.Found(id)
	f.ID, f.Topic, f.Suspect, f.Damage = id, topic, true, reason
	if f.Path == "" {
		d.reserveDirNames(f.Label)
		f.Path = filepath.Join(d.cfg.Path, d.reservedDirNames[id])
	}
	d.putUnusedReplica(f)
}

// Vacate records that a replica is no longer in use and is damaged. The caller then calls
// [Dir.Discard].
func (d *Dir) Vacate(l Label, path string, used *log.Log, reason error) {
	d.putUnusedReplica(Found{Label: l, Path: path, Log: used, Damage: reason})
}

// Discard replaces a replica that is in neither the ISR nor the ELR with an empty one, which
// [Dir.Use] then returns. Each step is durable before the next begins:
//  1. The label marks the replica as behind, so its log does not count in elections until it has
//     caught up.
//  2. The damage file records that the replica is being discarded.
//  3. The segments are quarantined, and the rest of the log is removed.
//  4. The damage file is removed.
//  5. If the replica was outdated, the label's Since is set to the current epoch. An empty log is
//     opened.
//
// After a crash before step 2, the replica is still damaged, and in neither the ISR nor the ELR.
// After a crash that follows step 2, the broker resumes at step 3. An outdated replica stays
// outdated until step 5.
func (d *Dir) Discard(a *replica.Assignment, id partition.ID, topic partition.TopicConfig, reason error) error {
	f, _ := d.Found(id)
	opened := f.Log
	f.Log, f.Damage = nil, reason
	d.putUnusedReplica(f)
	if opened != nil {
		if err := opened.Close(); errors.Is(err, log.ErrFailed) {
			return err
		}
	}
	d.emitEvent(Event{Kind: Discarding, ID: id, Path: f.Path, Err: reason})
	if err := d.removals.Finish(f.Path); err != nil { // or deleted records would be quarantined
		return err
	}
	fsys, since := d.cfg.FS, a.Since()
	if err := log.MakeDir(fsys, f.Path); err != nil { // the replica list already includes it
		return err
	}
	f.Label = Label{ID: id, Topic: topic, Behind: true, Since: f.Since}
	if f.Since >= a.State.LossyEpoch {
		f.Since = since // otherwise it stays outdated until its records are gone
	}
	if err := WriteLabel(fsys, f.Path, f.Label); err != nil {
		return err
	}
	if err := writeDamageFile(fsys, f.Path, reason, true); err != nil {
		return err
	}
	if err := d.finishDiscard(id, f.Path); err != nil {
		return err
	}
	if f.Since != since {
		f.Since = since
		if err := WriteLabel(fsys, f.Path, f.Label); err != nil {
			return err
		}
	}
	l, recovery, err := d.openLog(f.Path, topic, nil)
	if err != nil {
		return err
	}
	d.emitEvent(Event{Kind: Opened, ID: id, Path: f.Path, Log: l, Recovery: recovery})
	f.Log, f.Damage, f.Suspect, f.Missing = l, nil, false, false
	d.putUnusedReplica(f)
	return nil
}

// finishDiscard performs steps 3 and 4 of [Dir.Discard].
func (d *Dir) finishDiscard(id partition.ID, path string) error {
	if err := log.SetAside(d.cfg.FS, path); err != nil {
		return err
	}
	journal.LogRemoved(d.journal, path)
	if err := removeDamageFile(d.cfg.FS, path); err != nil {
		return err
	}
	d.emitEvent(Event{Kind: Discarded, ID: id, Path: path})
	return nil
}

// Counted updates the label of a replica that is in the ISR or the ELR, if necessary, and returns
// the new label. Once the replica is complete, any quarantined segments are deleted.
func (d *Dir) Counted(a *replica.Assignment, path string, l Label, compacts bool) (Label, error) {
	old := l
	l.Behind, l.Since = a.UpdatedPartitionLabelFields(d.cfg.Self, old.Behind, old.Since, compacts)
	if l == old {
		return l, nil
	}
	if !l.Behind {
		if _, err := log.DropAside(d.cfg.FS, path); err != nil {
			return old, err
		}
	}
	if err := d.Relabel(path, l); err != nil {
		return old, err
	}
	return l, nil
}

// Relabel durably replaces the label of a replica that is in use.
func (d *Dir) Relabel(path string, l Label) error {
	return withUnsyncedMarker(d.cfg.FS, path, func() error { return WriteLabel(d.cfg.FS, path, l) })
}

// Rebuild marks a replica as behind before it is rebuilt from its leader in the given epoch, and
// returns the new label. The replica's earlier acknowledgements do not count until it has caught up.
// The result is behind even after an error, because the file may have been replaced all the same.
func (d *Dir) Rebuild(path string, l Label, epoch log.Epoch) (Label, error) {
	l.Behind = true
	old := l
	l.Since = max(l.Since, epoch)
	if err := WriteLabel(d.cfg.FS, path, l); err != nil {
		return old, err
	}
	return l, nil
}
