package local

import (
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// Restoring reports whether the topic had a restore mark in the replica's latest assignment. It may
// be called from any goroutine.
func (r *Replica) Restoring() bool { return r.restoring.Load() }

// durability returns the topic's durability, or Synced during a restore: nobody would load the
// records again if they were lost afterwards.
func (r *Replica) durability() partition.Durability {
	if r.Restoring() {
		return partition.Synced
	}
	return r.Topic.Durability
}

// setRestoring applies the start or the end of a restore.
func (r *Replica) setRestoring(now time.Time, restoring bool) {
	if r.restoring.Swap(restoring) != restoring && r.Leader != nil {
		r.Leader.SetSynced(r.durability() == partition.Synced)
		r.Step(now, replica.Flushed{End: r.Log.Flushed()})
	}
}

// Load appends the batches and fillers of a request whose mark and batches have been validated. The
// owner calls it, and repeats the call until it returns true; see [log.Log.Load]. The error matches
// a [partition.Code].
func (r *Replica) Load(now time.Time, in *Role, req partition.LoadRequest, batches []byte) (done bool, err error) {
	switch {
	case r.Leader == nil || r.Role() != in:
		return false, partition.NotLeader
	case r.Restoring() != (req.Mark != ""): // the metadata and the assignment differ for a moment
		return false, partition.NotAvailable
	}
	before := r.Log.End()
	if code := r.Leader.CanAppend(partition.AcksAll); code != partition.OK {
		return false, code
	} else if before < req.Follows {
		return true, nil
	}
	done, err = r.Log.Load(in.Epoch, batches, req.End)
	if err != nil {
		err = &partition.Error{Code: r.handleAppendError(err), Text: err.Error()}
	}
	if end := r.Log.End(); end > before && r.Leader != nil {
		r.Step(now, replica.Appended{End: end})
		r.flushAppended(now)
	}
	return done, err
}
