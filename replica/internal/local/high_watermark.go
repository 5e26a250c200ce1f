package local

import "github.com/samsalog/samsa/log"

// setHighWatermark publishes a new high watermark. Only an increase is evidence of a commit,
// because the records that remain after a truncation may still belong to an abandoned branch of the log.
func (r *Replica) setHighWatermark(high log.Offset) {
	if high > r.HighWatermark() && len(r.State.Replicas) > 1 {
		r.checkpointedHighWatermark.Raise(high, r.State)
	}
	r.High.Store(int64(high))
}

// backUpCommittedRecordsBeforeTruncation is called before a truncation or reset. If that would
// remove committed records that the leader lacks, and no lossy election has abandoned them, this
// may be their last copy. They are then saved in a file (rule R12). It reports whether there were
// such records.
func (r *Replica) backUpCommittedRecordsBeforeTruncation() (bool, error) {
	divergedAt, diverged := r.Follower.DivergenceOffset()
	committed, epoch := r.checkpointedHighWatermark.Load()
	if !diverged || epoch < r.State.LossyEpoch || divergedAt >= committed {
		return false, nil
	}
	from := max(divergedAt, r.Log.Start())
	if from >= min(committed, r.Log.End()) {
		return false, nil
	}
	return true, r.cfg.Dir.BackUpLogTail(r.ID, r.Log, from)
}
