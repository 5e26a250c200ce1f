package produce

import (
	"github.com/samsalog/samsa/internal/base/spread"
	"github.com/samsalog/samsa/partition"
)

// advanceStickyPartition moves the sticky partition on to the next one if it is currently from. It
// is called when the batch of from is full or dispatched.
func (t *topic) advanceStickyPartition(from partition.PartitionID) {
	next := (int(from) + 1) % len(*t.queues.Load())
	t.stickyPartition.CompareAndSwap(int32(from), int32(next))
}

// availableStickyPartition returns the sticky partition, after it has moved that past unavailable
// partitions.
func (t *topic) availableStickyPartition(queues []*partitionQueue) partition.PartitionID {
	sticky := t.stickyPartition.Load()
	first := min(int(sticky), len(queues)-1) // t may have more partitions than queues by now
	next := firstAvailable(queues, first)
	if next != first {
		t.stickyPartition.CompareAndSwap(sticky, int32(next))
	}
	return partition.PartitionID(next)
}

// isSpread reports whether a record asks for the next partition of the rotation; see package spread.
func isSpread(rec *Record) bool { return rec.Partition == spread.Partition && rec.Key == nil }

// takeSpreadPartition returns the next available partition of the rotation, and advances that. A second
// call for the same record would skip a partition, and could skip the same ones in every round.
func (t *topic) takeSpreadPartition(queues []*partitionQueue) partition.PartitionID {
	for {
		from := t.spreadPartition.Load()
		taken := firstAvailable(queues, int(from)%len(queues))
		if t.spreadPartition.CompareAndSwap(from, int32(taken+1)) {
			return partition.PartitionID(taken)
		}
	}
}

// firstAvailable returns the first available partition at or after from, in cyclic order. If all are
// unavailable, none is skipped.
func firstAvailable(queues []*partitionQueue, from int) int {
	if !queues[from].skippedByKeyless.Load() {
		return from
	}
	for i := 1; i < len(queues); i++ {
		if next := (from + i) % len(queues); !queues[next].skippedByKeyless.Load() {
			return next
		}
	}
	return from
}
