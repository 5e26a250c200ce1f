package local

import "github.com/samsalog/samsa/log"

// setHigh publishes a new high watermark. Only a rise is evidence of a commit: after a truncation
// the remaining records may still belong to a history that was given up.
func (c *Copy) setHigh(high log.Offset) {
	if high > c.HighWatermark() && len(c.State.Replicas) > 1 {
		c.committed.Raise(high, c.State)
	}
	c.High.Store(int64(high))
}

// saveCommitted precedes a truncation or reset. If that removes committed records which the leader
// lacks, and no election gave them up, this may be their last replica. So it saves them in a file
// (rule R12), and reports whether it did.
func (c *Copy) saveCommitted() (bool, error) {
	cut, diverged := c.Follower.Divergence()
	committed, epoch := c.committed.Load()
	if !diverged || epoch < c.State.LossyEpoch || cut >= committed {
		return false, nil
	}
	from := max(cut, c.Log.Start())
	if from >= min(committed, c.Log.End()) {
		return false, nil
	}
	return true, c.cfg.Dir.SaveTail(c.ID, c.Log, from)
}
