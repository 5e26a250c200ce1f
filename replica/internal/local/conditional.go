package local

import (
	"errors"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// An Original describes the earlier attempt of a conditional append. The fields other than Outcome
// are meaningful only with AppendStored.
type Original struct {
	Outcome    partition.AppendOutcome
	Epoch      log.Epoch
	AppendTime int64 // as in [Producer]
}

// FindOriginal reports whether an earlier attempt has stored a conditional batch at its expected
// offset, which must be below the high watermark. The request was accepted in the role in.
// FindOriginal may be called from any goroutine.
func (r *Replica) FindOriginal(in *Role, b log.Batch, expected log.Offset) (Original, partition.Code) {
	o := Original{Outcome: partition.AppendUnverifiable, Epoch: in.Epoch}
	var stored log.Batch
	data, err := r.Log.Read(expected, r.HighWatermark(), 1)
	if err == nil {
		stored, _, err = log.SplitBatch(data)
	}
	timestamp, inProducerState := r.Log.TimestampOfOriginal(b)
	switch {
	case r.Role() != in: // as a follower, the replica may have discarded its log
		return o, partition.NotLeader
	case err == nil:
		o.Outcome, o.Epoch, timestamp = replica.ResolveConditionalAppend(b, stored, expected), stored.Epoch(), stored.MaxTimestamp()
	case inProducerState: // which outlives the deletion of the batch
		o.Outcome = partition.AppendStored
	case !errors.Is(err, log.ErrOutOfRange):
		if code := r.ReadFault(expected, err); code.Retriable() {
			return o, code
		}
	}
	if r.UsesLogAppendTime() {
		o.AppendTime = timestamp
	}
	return o, partition.OK
}
