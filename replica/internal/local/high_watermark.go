package local

import "github.com/samsalog/samsa/log"

// setHighWatermark publishes a new high watermark. Only an increase is evidence of a commit,
// because the records that remain after a truncation may still belong to an abandoned branch of the log.
func (c *Replica) setHighWatermark(high log.Offset) {
	if high > c.HighWatermark() && len(c.State.Replicas) > 1 {
		c.checkpointedHighWatermark.Raise(high, c.State)
	}
	c.High.Store(int64(high))
}

// backUpCommittedRecordsBeforeTruncation is called before a truncation or reset. If that would
// remove committed records that the leader lacks, and no lossy election has abandoned them, this
// may be their last copy. They are then saved in a file (rule R12). It reports whether there were
// such records.
func (c *Replica) backUpCommittedRecordsBeforeTruncation() (bool, error) {
	divergedAt, diverged := c.Follower.DivergenceOffset()
	committed, epoch := c.checkpointedHighWatermark.Load()
	if !diverged || epoch < c.State.LossyEpoch || divergedAt >= committed {
		return false, nil
	}
	from := max(divergedAt, c.Log.Start())
	if from >= min(committed, c.Log.End()) {
		return false, nil
	}
	return true, c.cfg.Dir.BackUpLogTail(c.ID, c.Log, from)
}
