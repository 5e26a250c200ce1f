// Package spread lets Samsa's own senders ask a producer to spread records one by one.
//
// A producer normally fills a batch for one partition with records that have no key. That suits a log, but it
// gives a whole burst of jobs to one consumer. The request is part of the record, so that such records can share a
// producer, and with it their order and their requests, with all others.
package spread

import "math"

// Partition, as the partition of a record without a key, sends it to the topic's next available partition. Each
// producer goes through each topic's partitions in rotation. It needs the partitioner ByKey.
const Partition = math.MinInt32 + 1
