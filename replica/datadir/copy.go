package datadir

import (
	"cmp"
	"errors"
	"path/filepath"
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// NewLabel returns the label of a copy that is made now, as the metadata assigns it to this broker.
func (d *Dir) NewLabel(a *replica.Assignment, id partition.ID, topic partition.TopicConfig) Label {
	return Label{ID: id, Topic: topic, Behind: !d.lacksNothing(a.State), Since: a.Since()}
}

// Make makes copies that are not there yet, with their logs open. [Dir.Take] then returns them.
// Many copies at one time take much less time than one after another. The result has an error,
// or nil, for each of them.
//
// When Make returns, the directories and their labels are durable. [Dir.List] comes next. In the
// other order a crash could leave a list of copies that were never made, and they would count as
// lost.
func (d *Dir) Make(wanted []Label) []error {
	made, labels := make([]Found, len(wanted)), make([]log.SmallFile, len(wanted))
	names := make(map[string]partition.ID, len(wanted))
	for i, l := range wanted {
		name := freeName(l.Topic.Name, l.ID, d.names, names)
		names[name] = l.ID
		made[i] = Found{Label: l, Path: filepath.Join(d.cfg.Path, name)}
		labels[i] = l.file(made[i].Path)
	}
	d.reserve(wanted)
	errs := d.each(make([]error, len(made)), func(i int) error { return d.cfg.FS.MkdirAll(made[i].Path) })
	errs = log.WriteFiles(d.cfg.FS, labels, errs, d.calls)
	if slices.Contains(errs, nil) {
		synced := log.SyncDir(d.cfg.FS, d.cfg.Path)
		errs = d.each(errs, func(int) error { return synced })
	}
	recoveries := make([]log.Recovery, len(made))
	errs = d.each(errs, func(i int) (err error) {
		made[i].Log, recoveries[i], err = log.Open(d.cfg.FS, made[i].Path, d.cfg.Log(made[i].Topic))
		return err
	})
	for i, f := range made {
		if errs[i] == nil {
			d.names[filepath.Base(f.Path)], d.unwritten = f.ID, true
			d.tell(Event{Kind: Opened, ID: f.ID, Path: f.Path, Log: f.Log, Recovery: recoveries[i]})
			d.keep(f)
		}
	}
	return errs
}

// reserve notes that copies are being made.
func (d *Dir) reserve(wanted []Label) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, w := range wanted {
		d.used[w.ID] = true
	}
}

// each does one step for each copy that has no error yet, and returns the errors of all. The steps
// of different copies may overlap.
func (d *Dir) each(errs []error, step func(i int) error) []error {
	d.calls(len(errs), func(i int) {
		if errs[i] == nil {
			errs[i] = step(i)
		}
	})
	return errs
}

// calls calls do with 0 to n-1. The calls may overlap.
func (d *Dir) calls(n int, do func(i int)) {
	if d.cfg.Each != nil && n > 1 {
		d.cfg.Each(n, do)
		return
	}
	for i := range n {
		do(i)
	}
}

// Use returns the copy of a partition that the metadata assigns to this broker, with its log
// open, for a replica to use. If there is none it makes one. False: the copy does not open.
func (d *Dir) Use(a *replica.Assignment, id partition.ID, topic partition.TopicConfig) (Found, bool, error) {
	f, there := d.Take(id)
	if !there {
		if err := d.Make([]Label{d.NewLabel(a, id, topic)})[0]; err != nil {
			return f, false, err
		}
		f, _ = d.Take(id)
	}
	f.Topic = topic
	return f, f.Log != nil, nil
}

// Take returns the copy of a partition that no replica uses. If its log is open, a replica uses
// it from now on.
func (d *Dir) Take(id partition.ID) (Found, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f, there := d.found[id]
	if f.Log != nil {
		delete(d.found, id)
		d.used[id] = true
	}
	return f, there
}

// lacksNothing reports whether a copy that is made now is as complete as any: it is in the
// ISR, or was when the high watermark stood still, and was never here before.
func (d *Dir) lacksNothing(s *partition.State) bool {
	last := slices.Contains(s.ELR, d.cfg.Self) || slices.Contains(s.LastKnownELR, d.cfg.Self)
	return slices.Contains(s.ISR, d.cfg.Self) || d.whole && last
}

// Refuse notes that a copy cannot be used, because its disk has lost some of it.
func (d *Dir) Refuse(id partition.ID, topic partition.TopicConfig, why error) {
	f, _ := d.Found(id)
	f.ID, f.Topic, f.Suspect, f.Damage = id, topic, true, why
	f.Path = cmp.Or(f.Path, filepath.Join(d.cfg.Path, freeName(topic.Name, id, d.names, nil)))
	d.keep(f)
}

// Vacate takes back a copy that a replica has used, as damaged: [Dir.Discard] follows.
func (d *Dir) Vacate(l Label, path string, used *log.Log, why error) {
	d.keep(Found{Label: l, Path: path, Log: used, Damage: why})
}

// Discard replaces a copy that is in neither ISR nor ELR with an empty one, which [Dir.Use]
// then returns. Each step is durable before the next:
//
//  1. The label says that the copy is behind. What the copy holds speaks for nothing until it
//     is in the ISR again.
//  2. The damage file says that the copy is being discarded.
//  3. The segments are quarantined, and the rest of the log is removed.
//  4. The damage file is removed.
//  5. If the copy was outdated, its label says that it counts from the present epoch. An empty
//     log is opened.
//
// After a crash before step 2, the copy is still damaged, and in neither ISR nor ELR. After a
// crash behind step 2, the broker goes on with step 3. An outdated copy stays outdated until
// step 5.
func (d *Dir) Discard(a *replica.Assignment, id partition.ID, topic partition.TopicConfig, why error) error {
	f, _ := d.Found(id)
	opened := f.Log
	f.Log, f.Damage = nil, why
	d.keep(f)
	if opened != nil {
		if err := opened.Close(); errors.Is(err, log.ErrFailed) {
			return err
		}
	}
	d.tell(Event{Kind: Discarding, ID: id, Path: f.Path, Err: why})
	fsys, since := d.cfg.FS, a.Since()
	if err := log.MakeDir(fsys, f.Path); err != nil { // the list has it already
		return err
	}
	f.Label = Label{ID: id, Topic: topic, Behind: true, Since: f.Since}
	if f.Since >= a.State.LossyEpoch {
		f.Since = since // otherwise it is outdated until nothing of it is left
	}
	if err := WriteLabel(fsys, f.Path, f.Label); err != nil {
		return err
	}
	if err := writeDamage(fsys, f.Path, why, true); err != nil {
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
	l, recovery, err := log.Open(fsys, f.Path, d.cfg.Log(topic))
	if err != nil {
		return err
	}
	d.tell(Event{Kind: Opened, ID: id, Path: f.Path, Log: l, Recovery: recovery})
	f.Log, f.Damage, f.Suspect, f.Missing = l, nil, false, false
	d.keep(f)
	return nil
}

// finishDiscard does what a damage file says that is being done.
func (d *Dir) finishDiscard(id partition.ID, path string) error {
	if err := log.SetAside(d.cfg.FS, path); err != nil {
		return err
	}
	if err := removeDamage(d.cfg.FS, path); err != nil {
		return err
	}
	d.tell(Event{Kind: Discarded, ID: id, Path: path})
	return nil
}

// Counted writes, where that is new, that the controller counts on a copy, and returns its
// label. What was set aside of the copy before is removed once this one is complete.
func (d *Dir) Counted(a *replica.Assignment, path string, l Label, compacts bool) (Label, error) {
	old := l
	l.Behind, l.Since = a.Counted(d.cfg.Self, old.Behind, old.Since, compacts)
	if l == old {
		return l, nil
	}
	if !l.Behind {
		if _, err := log.DropAside(d.cfg.FS, path); err != nil {
			return old, err
		}
	}
	if err := withMarker(d.cfg.FS, path, func() error { return WriteLabel(d.cfg.FS, path, l) }); err != nil {
		return old, err
	}
	return l, nil
}

// Rebuild writes that a copy is about to begin again from its leader in an epoch, and
// returns its label: what the copy acknowledged before speaks for nothing until it is in
// the ISR again.
func (d *Dir) Rebuild(path string, l Label, epoch log.Epoch) (Label, error) {
	old := l
	l.Behind, l.Since = true, max(l.Since, epoch)
	if err := WriteLabel(d.cfg.FS, path, l); err != nil {
		return old, err
	}
	return l, nil
}
