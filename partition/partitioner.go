package partition

// A Partitioner chooses the partition to which a producer sends a record.
type Partitioner interface {
	// Partition returns the partition, from 0 to partitions-1, for a record with the given key. It
	// returns false if any partition will do; the producer then fills a batch for one partition
	// before it moves on to the next. Partition must not retain key, and must be safe for
	// concurrent use.
	Partition(key []byte, partitions int) (PartitionID, bool)
}

var (
	// ByKey sends records with the same key to the same partition, as long as the number of
	// partitions does not change. A record with a nil key may go to any partition. An empty key is
	// hashed like any other.
	//
	// A producer uses the topic's KeyHash. Calling ByKey.Partition directly always uses [XXHash64],
	// because no topic is known; call Partition on the topic's KeyHash instead.
	ByKey Partitioner = keyPartitioner{}

	// Manual sends each record to the partition given in its Partition field.
	Manual Partitioner = manualPartitioner{}
)

// keyPartitioner is a sentinel: the producer recognizes it and uses the topic's KeyHash instead.
type keyPartitioner struct{}

func (keyPartitioner) Partition(key []byte, partitions int) (PartitionID, bool) {
	return XXHash64.Partition(key, partitions)
}

// manualPartitioner is a sentinel: the producer recognizes it and never calls its Partition method.
type manualPartitioner struct{}

func (manualPartitioner) Partition([]byte, int) (PartitionID, bool) { return 0, false }
