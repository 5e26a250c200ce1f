package local

import (
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// Restoring reports whether the topic had a restore mark in the replica's latest assignment. It may
// be called from any goroutine.
func (c *Replica) Restoring() bool { return c.restoring.Load() }

// durability returns the topic's durability, or Synced during a restore: nobody would load the
// records again if they were lost afterwards.
func (c *Replica) durability() partition.Durability {
	if c.Restoring() {
		return partition.Synced
	}
	return c.Topic.Durability
}

// setRestoring applies the start or the end of a restore.
func (c *Replica) setRestoring(now time.Time, restoring bool) {
	if c.restoring.Swap(restoring) != restoring && c.Leader != nil {
		c.Leader.SetSynced(c.durability() == partition.Synced)
		c.Step(now, replica.Flushed{End: c.Log.Flushed()})
	}
}

// Load appends the batches and fillers of a request whose mark and batches have been validated. The
// owner calls it, and repeats the call until it returns true; see [log.Log.Load]. The error matches
// a [partition.Code].
func (c *Replica) Load(now time.Time, in *Role, req partition.LoadRequest, batches []byte) (done bool, err error) {
	switch {
	case c.Leader == nil || c.Role() != in:
		return false, partition.NotLeader
	case c.Restoring() != (req.Mark != ""): // the metadata and the assignment differ for a moment
		return false, partition.NotAvailable
	}
	before := c.Log.End()
	if code := c.Leader.CanAppend(partition.AcksAll); code != partition.OK {
		return false, code
	} else if before < req.Follows {
		return true, nil
	}
	done, err = c.Log.Load(in.Epoch, batches, req.End)
	if err != nil {
		err = &partition.Error{Code: c.handleAppendError(err), Text: err.Error()}
	}
	if end := c.Log.End(); end > before && c.Leader != nil {
		c.Step(now, replica.Appended{End: end})
		c.flushAppended(now)
	}
	return done, err
}
