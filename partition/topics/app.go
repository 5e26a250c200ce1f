package topics

import "github.com/samsalog/samsa/partition"

// AppPartitions is the number of partitions of a topic for which a service.App declares none. It divides evenly
// among one, two, three or six instances. Raising the number later would reorder keys, and an idle partition costs
// almost nothing.
const AppPartitions = 6

// MayBeFromReader reports whether a topic has the partitions and the cleanup policy with which an App creates the
// source of a handler by default. One of Samsa's own topics gets those if its reader starts before its owner.
func MayBeFromReader(c partition.TopicConfig) bool {
	return c.Partitions == AppPartitions && !c.CompactAndDelete
}
