package produce

import "github.com/samsalog/samsa/internal/optional"

// isUnavailableInMetadata reports whether the cluster's metadata shows that the partition accepts no
// records.
func (q *partitionQueue) isUnavailableInMetadata() bool {
	cluster, ok := q.producer.cluster.(optional.PartitionAvailability)
	return ok && !cluster.AcceptsRecords(q.id, q.producer.cfg.Acks)
}
