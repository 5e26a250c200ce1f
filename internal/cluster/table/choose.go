package table

import (
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// Choose returns the partition whose record a table would use for a key, or -1 if there is none. latest has the
// key's last record in each partition of the topic, with a negative offset where it has none.
func Choose(router *cluster.Router, topic partition.Topic, key string, latest []log.Record) partition.PartitionID {
	var versions *version
	for p, rec := range latest {
		if rec.Offset >= 0 {
			at := origin{topic: topic.ID, partition: partition.PartitionID(p), offset: rec.Offset}
			versions = &version{origin: at, tombstone: rec.Value == nil, timestamp: rec.Timestamp, next: versions}
		}
	}
	switch {
	case versions == nil:
		return -1
	case versions.next == nil:
		return versions.partition
	}
	s := newState(nil)
	s.placement = placement{topic.Config.KeyHash, len(latest), router.Image().PartitionCounts[topic.ID]}
	s.versions[key] = versions
	return s.latestOfSeveral(key).partition
}
