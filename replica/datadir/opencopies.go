package datadir

import (
	"fmt"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/replica"
)

// openCopies opens the logs of the copies that openAll has found, and keeps the copies. It opens many at
// one time, because a disk and several processors can do much of that together. If one does not open,
// the others are kept all the same, to be closed.
func (d *Dir) openCopies(copies []Found) error {
	discarded := make([]bool, len(copies))
	errs := d.each(make([]error, len(copies)), func(i int) (err error) {
		copies[i].Damage, discarded[i], err = readDamage(d.cfg.FS, copies[i].Path)
		if err != nil {
			return err
		}
		return d.syncFound(&copies[i])
	})
	for i := range copies {
		if f := &copies[i]; errs[i] == nil && discarded[i] {
			f.Damage, errs[i] = nil, d.finishDiscard(f.ID, f.Path)
		}
	}
	recoveries, failed := make([]log.Recovery, len(copies)), make([]error, len(copies))
	open := func(i int) {
		if f := &copies[i]; errs[i] == nil {
			f.Log, recoveries[i], failed[i] = log.Open(d.cfg.FS, f.Path, d.cfg.Log(f.Topic))
		}
	}
	if d.cfg.Each != nil {
		d.cfg.Each(len(copies), open)
	}
	var first error
	for i := range copies {
		if d.cfg.Each == nil { // the simulator looks at each log before the next one opens
			open(i)
		}
		f, err := &copies[i], errs[i]
		if err == nil {
			err = d.judge(f, recoveries[i], failed[i])
		}
		if err != nil && first == nil {
			first = fmt.Errorf("open the copy in %s: %w", f.Path, err)
		}
		if err == nil || f.Log != nil {
			d.keep(*f)
		}
	}
	return first
}

// judge says what the opening of a copy's log means for the copy.
func (d *Dir) judge(f *Found, recovery log.Recovery, err error) error {
	switch {
	case log.Unreadable(err):
		f.Damage, f.Suspect = err, true
		d.tell(Event{Kind: Opened, ID: f.ID, Path: f.Path, Err: err})
	case err != nil:
		return err
	default:
		f.Suspect = replica.Suspect(f.Topic.Durability, recovery.Lost, d.clean != 0)
		d.tell(Event{Kind: Opened, ID: f.ID, Path: f.Path, Log: f.Log, Recovery: recovery})
		if f.Damage != nil && recovery.Lost {
			return d.lookRepaired(f)
		}
	}
	return nil
}
