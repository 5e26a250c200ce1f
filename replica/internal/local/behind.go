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

func (c *Replica) initLabel(l datadir.Label) {
	c.label.lock = make(chan struct{}, 1)
	c.cachePartitionLabelFields(l)
}

// Label returns the contents of the replica's label file.
func (c *Replica) Label() datadir.Label {
	return datadir.Label{ID: c.ID, Topic: c.Topic, Behind: c.Behind.Load(), Since: log.Epoch(c.Since.Load())}
}

func (c *Replica) cachePartitionLabelFields(l datadir.Label) {
	c.Behind.Store(l.Behind)
	c.Since.Store(int64(l.Since))
}

func (c *Replica) lockLabel()   { c.label.lock <- struct{}{} }
func (c *Replica) unlockLabel() { <-c.label.lock }

// labelAsBehind is called before the log is reset, which voids any confirmation.
func (c *Replica) labelAsBehind() error {
	c.lockLabel()
	defer c.unlockLabel()
	c.label.flushPending = false
	c.label.caughtUp.Store(false)
	l, err := c.cfg.Dir.Rebuild(c.Path, c.Label(), c.State.Epoch)
	c.cachePartitionLabelFields(l)
	return err
}

// handleCatchUpConfirmation begins step 2.
func (c *Replica) handleCatchUpConfirmation() {
	if !c.Behind.Load() {
		return
	}
	c.label.flushPending = true
	c.label.confirmedEnd = c.Log.End()
	c.reportCatchUpIfDurable()
	if c.label.flushPending {
		c.flushSoon()
	}
}

// reportCatchUpIfDurable completes step 2, if the flush has.
func (c *Replica) reportCatchUpIfDurable() {
	if !c.label.flushPending || c.durability() != partition.Unsynced && c.Log.Flushed() < c.label.confirmedEnd {
		return
	}
	c.label.flushPending = false
	c.label.caughtUp.Store(true)
	c.host.CaughtUp()
}

// ClearBehind durably clears Behind in the label if the replica has caught up, and notifies the leader.
// It must be called off the owner goroutine, and again after a transient error.
func (c *Replica) ClearBehind() error {
	if !c.label.caughtUp.Load() {
		return nil
	}
	if err := c.writeCaughtUpLabel(); err != nil {
		return err
	}
	c.host.Own(func(time.Time) { c.host.Ack() })
	return nil
}

func (c *Replica) writeCaughtUpLabel() error {
	c.lockLabel()
	defer c.unlockLabel()
	if !c.label.caughtUp.Load() {
		return nil // the log has been reset meanwhile
	}
	l := c.Label()
	l.Behind = false
	if err := c.cfg.Dir.Relabel(c.Path, l); err != nil {
		return err
	}
	c.cachePartitionLabelFields(l)
	c.label.caughtUp.Store(false)
	c.label.cleared = true
	return nil
}

// UpdatePartitionLabelFile durably records in the label file that the replica is in the ISR or the
// ELR. Once it has joined the ISR, any quarantined segments are deleted.
func (c *Replica) UpdatePartitionLabelFile(a *replica.Assignment, compacts bool) error {
	c.lockLabel()
	defer c.unlockLabel()
	l, err := c.cfg.Dir.Counted(a, c.Path, c.Label(), compacts)
	c.cachePartitionLabelFields(l)
	if err != nil || c.label.quarantineDeleted || !c.hasBeenRebuilt(a) {
		return err
	}
	_, err = log.DropAside(c.cfg.Dir.FS(), c.Path)
	c.label.quarantineDeleted = err == nil
	return err
}

// hasBeenRebuilt reports whether any quarantined segments have become useless. An earlier process may
// have crashed before it deleted them. But a replica that leads without having caught up was chosen by a
// recovery from a lost quorum, and its quarantined segments may have records that no other has.
func (c *Replica) hasBeenRebuilt(a *replica.Assignment) bool {
	return slices.Contains(a.State.ISR, c.cfg.Self) && (c.label.cleared || a.State.Leader != c.cfg.Self)
}
