package replica

import (
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// ResolveConditionalAppend returns the outcome for a batch that the leader has not appended,
// because its log had already passed the expected offset. stored is the committed batch that
// contains that offset.
//
// The log's producer state is not enough for this, because it covers only a producer's latest epoch.
func ResolveConditionalAppend(sent, stored log.Batch, expected log.Offset) partition.AppendOutcome {
	switch {
	case stored.Count() == 0 && stored.ProducerID() < 0:
		return partition.AppendUnverifiable // compaction has replaced the batch with a gap filler
	case stored.First() == expected && stored.ProducerID() == sent.ProducerID() &&
		stored.ProducerEpoch() == sent.ProducerEpoch() && stored.BaseSequence() == sent.BaseSequence():
		return partition.AppendStored
	}
	return partition.AppendLost
}
