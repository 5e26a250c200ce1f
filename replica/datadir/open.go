package datadir

import (
	"fmt"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/journal"
	"github.com/samsalog/samsa/replica"
)

// openReplicas opens the logs of the replicas that scanAndOpenReplicas found, and adds the replicas
// to d.unusedReplicas. It opens them concurrently, to use the parallelism of the disk and the CPUs.
// If one fails, the others are still added, so that the caller can close them.
func (d *Dir) openReplicas(replicas []Found, journals *journal.Cache) error {
	discarded, corrected := make([]bool, len(replicas)), make([]bool, len(replicas))
	errs := d.runUnlessFailed(make([]error, len(replicas)), func(i int) (err error) {
		replicas[i].Damage, discarded[i], err = readDamageFile(d.cfg.FS, replicas[i].Path)
		if f := &replicas[i]; err == nil && f.Damage != nil && !discarded[i] {
			corrected[i], err = d.cfg.Corrector.ForTopic(f.Topic.Name).Correct(f.Damage, f.Path)
		}
		if err != nil {
			return err
		}
		return d.syncIfNeeded(&replicas[i])
	})
	for i := range replicas {
		if f := &replicas[i]; errs[i] == nil && discarded[i] {
			f.Damage, errs[i] = nil, d.finishDiscard(f.ID, f.Path)
		}
	}
	recoveries, failed := make([]log.Recovery, len(replicas)), make([]error, len(replicas))
	open := func(i int) {
		if f := &replicas[i]; errs[i] == nil {
			failed[i] = d.cfg.Corrector.ForTopic(f.Topic.Name).Retry(func() (err error) {
				f.Log, recoveries[i], err = d.openLog(f.Path, f.Topic, journals)
				return err
			}, f.Path)
		}
	}
	if d.cfg.Each != nil {
		d.cfg.Each(len(replicas), open)
	}
	var first error
	for i := range replicas {
		if d.cfg.Each == nil { // the simulator inspects each log before the next one is opened
			open(i)
		}
		f, err := &replicas[i], errs[i]
		if err == nil {
			err = d.applyOpenResult(f, recoveries[i], corrected[i], failed[i])
		}
		if err != nil && first == nil {
			first = fmt.Errorf("open the copy in %s: %w", f.Path, err)
		}
		if err == nil || f.Log != nil {
			d.putUnusedReplica(*f)
		}
	}
	return first
}

// applyOpenResult updates a replica's Suspect and Damage fields from the result of opening its log.
// It returns any error that is not specific to the replica.
func (d *Dir) applyOpenResult(f *Found, recovery log.Recovery, corrected bool, err error) error {
	switch {
	case log.Unreadable(err):
		f.Damage, f.Suspect = err, true
		d.emitEvent(Event{Kind: Opened, ID: f.ID, Path: f.Path, Err: err})
	case err != nil:
		return err
	default:
		f.Suspect = replica.Suspect(f.Topic.Durability, recovery.Lost, d.cleanShutdownEpoch != 0)
		d.emitEvent(Event{Kind: Opened, ID: f.ID, Path: f.Path, Log: f.Log, Recovery: recovery})
		if f.Damage != nil && (recovery.Lost || corrected) {
			return d.clearDamageIfRepaired(f)
		}
	}
	return nil
}
