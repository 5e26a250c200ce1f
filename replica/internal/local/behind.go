package local

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/datadir"
)

// A replica that is labelled as behind joins the ISR in these steps (rule R13):
//
//  1. Its fetches report the label, and the leader confirms when it has all committed records.
//  2. It flushes them, and has its host call ClearBehind.
//  3. ClearBehind writes the label, and the next fetch lets the leader propose the replica.
//  4. Once the metadata has it in the ISR, UpdatePartitionLabelFile deletes any quarantined segments.
//
// So after a crash at any point, the label is cleared if the cluster relies on the replica, and only
// if the replica has caught up.

// labelState is a replica's progress through those steps.
type labelState struct {
	lock chan struct{} // semaphore: held while the label is written, which the owner does too

	// Only the owner may access these fields.
	flushPending bool       // the leader has confirmed the log, which is not durable yet
	confirmedEnd log.Offset // the log end at that time

	caughtUp atomic.Bool // ClearBehind is due

	// lock guards these fields.
	cleared           bool // ClearBehind has written the label in this process
	quarantineDeleted bool // the replica is known to have no quarantined segments
}

func (r *Replica) initLabel(l datadir.Label) {
	r.label.lock = make(chan struct{}, 1)
	r.cachePartitionLabelFields(l)
}

// Label returns the contents of the replica's label file.
func (r *Replica) Label() datadir.Label {
	return datadir.Label{ID: r.ID, Topic: r.Topic, Behind: r.Behind.Load(), Since: log.Epoch(r.Since.Load())}
}

func (r *Replica) cachePartitionLabelFields(l datadir.Label) {
	r.Behind.Store(l.Behind)
	r.Since.Store(int64(l.Since))
}

func (r *Replica) lockLabel()   { r.label.lock <- struct{}{} }
func (r *Replica) unlockLabel() { <-r.label.lock }

// labelAsBehind is called before the log is reset, which voids any confirmation.
func (r *Replica) labelAsBehind() error {
	r.lockLabel()
	defer r.unlockLabel()
	r.label.flushPending = false
	r.label.caughtUp.Store(false)
	l, err := r.cfg.Dir.Rebuild(r.Path, r.Label(), r.State.Epoch)
	r.cachePartitionLabelFields(l)
	return err
}

// handleCatchUpConfirmation begins step 2.
func (r *Replica) handleCatchUpConfirmation() {
	if !r.Behind.Load() {
		return
	}
	r.label.flushPending = true
	r.label.confirmedEnd = r.Log.End()
	r.reportCatchUpIfDurable()
	if r.label.flushPending {
		r.flushSoon()
	}
}

// reportCatchUpIfDurable completes step 2, if the flush has.
func (r *Replica) reportCatchUpIfDurable() {
	if !r.label.flushPending || r.durability() != partition.Unsynced && r.Log.Flushed() < r.label.confirmedEnd {
		return
	}
	r.label.flushPending = false
	r.label.caughtUp.Store(true)
	r.host.CaughtUp()
}

// ClearBehind durably clears Behind in the label if the replica has caught up, and notifies the leader.
// It must be called off the owner goroutine, and again after a transient error.
func (r *Replica) ClearBehind() error {
	if !r.label.caughtUp.Load() {
		return nil
	}
	if err := r.writeCaughtUpLabel(); err != nil {
		return err
	}
	r.host.RunAsOwner(func(time.Time) { r.host.Ack() })
	return nil
}

func (r *Replica) writeCaughtUpLabel() error {
	r.lockLabel()
	defer r.unlockLabel()
	if !r.label.caughtUp.Load() {
		return nil // the log has been reset meanwhile
	}
	l := r.Label()
	l.Behind = false
	if err := r.cfg.Dir.Relabel(r.Path, l); err != nil {
		return err
	}
	r.cachePartitionLabelFields(l)
	r.label.caughtUp.Store(false)
	r.label.cleared = true
	return nil
}

// UpdatePartitionLabelFile durably records in the label file that the replica is in the ISR or the
// ELR. Once it has joined the ISR, any quarantined segments are deleted.
func (r *Replica) UpdatePartitionLabelFile(a *replica.Assignment, compacts bool) error {
	r.lockLabel()
	defer r.unlockLabel()
	l, err := r.cfg.Dir.Counted(a, r.Path, r.Label(), compacts)
	r.cachePartitionLabelFields(l)
	if err != nil || r.label.quarantineDeleted || !r.hasBeenRebuilt(a) {
		return err
	}
	_, err = log.DropAside(r.cfg.Dir.FS(), r.Path)
	r.label.quarantineDeleted = err == nil
	return err
}

// hasBeenRebuilt reports whether any quarantined segments have become useless. An earlier process may
// have crashed before it deleted them. But a replica that leads without having caught up was chosen by a
// recovery from a lost quorum, and its quarantined segments may have records that no other has.
func (r *Replica) hasBeenRebuilt(a *replica.Assignment) bool {
	return slices.Contains(a.State.ISR, r.cfg.Self) && (r.label.cleared || a.State.Leader != r.cfg.Self)
}
