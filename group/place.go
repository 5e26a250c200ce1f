package group

import (
	"github.com/cespare/xxhash/v2"

	"github.com/samsalog/samsa/partition"
)

// PartitionOf returns the partition of __consumer_offsets that stores a group. For a given
// partition count it depends only on the group's name, and must never change.
func PartitionOf(group string, partitions int) partition.PartitionID {
	return partition.PartitionID(xxhash.Sum64String(group) % uint64(max(partitions, 1)))
}
