package transactor

import (
	"maps"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition"
)

// Outages remembers since when a client's transactions have found partitions unavailable, so that only the
// first of them waits for [txn.MaxStall]. The zero value is empty. It is safe for concurrent use.
type Outages struct {
	mu          sync.Mutex
	byPartition map[partition.ID]outage
	pruneAt     int // the size at which the outages that have ended are removed
}

// An outage ends with any change of the partition's state.
type outage struct {
	since          time.Time
	partitionEpoch partition.PartitionEpoch
}

// observe records that a partition is unavailable, and returns for how long it has been.
func (o *Outages) observe(view cluster.View, id partition.ID) time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()
	st, _ := view.State(id)
	if known, ok := o.byPartition[id]; ok && known.partitionEpoch == st.PartitionEpoch {
		return time.Since(known.since)
	}
	if o.byPartition == nil {
		o.byPartition = make(map[partition.ID]outage)
	}
	if len(o.byPartition) >= o.pruneAt {
		maps.DeleteFunc(o.byPartition, func(id partition.ID, known outage) bool {
			current, exists := view.State(id)
			return !exists || current.PartitionEpoch != known.partitionEpoch
		})
		o.pruneAt = 2 * len(o.byPartition)
	}
	o.byPartition[id] = outage{time.Now(), st.PartitionEpoch}
	return 0
}
