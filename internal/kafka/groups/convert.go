package groups

import (
	"slices"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/partition"
)

// NameTooLong reports whether any of the names is too long for a coordinator to decode.
func NameTooLong(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return len(name) > group.MaxName })
}

// truncateToMaxNameLength shortens an informational label, such as a client ID, to the length that a
// coordinator stores.
func truncateToMaxNameLength(label string) string { return label[:min(len(label), group.MaxName)] }

// topicPartitions lists partitions of one topic.
type topicPartitions struct {
	id         partition.UUID
	name       string
	partitions []int32
}

// groupByTopic groups partitions by topic. It omits deleted topics.
func (mgr *Manager) groupByTopic(ids []partition.ID) []topicPartitions {
	var all []topicPartitions
	index := make(map[partition.UUID]int)
	for _, id := range ids {
		i, known := index[id.Topic]
		if !known {
			t, ok := mgr.router.View.TopicByID(id.Topic)
			if i = -1; ok {
				i, all = len(all), append(all, topicPartitions{id: id.Topic, name: t.Config.Name})
			}
			index[id.Topic] = i
		}
		if i >= 0 {
			all[i].partitions = append(all[i].partitions, int32(id.Partition))
		}
	}
	return all
}

// partitionIDs returns the IDs of the given partitions of a topic.
func (mgr *Manager) partitionIDs(topic string, partitions []int32) []partition.ID {
	t, _ := mgr.router.View.Topic(topic)
	ids := make([]partition.ID, len(partitions))
	for i, p := range partitions {
		ids[i] = partition.ID{Topic: t.ID, Partition: partition.PartitionID(p)}
	}
	return ids
}

// subtractPartitions returns the elements of a that are not in b. The result may alias a.
func subtractPartitions(a, b []partition.ID) []partition.ID {
	if len(a) == 0 || len(b) == 0 {
		return a
	}
	drop := make(map[partition.ID]bool, len(b))
	for _, id := range b {
		drop[id] = true
	}
	return slices.DeleteFunc(slices.Clone(a), func(id partition.ID) bool { return drop[id] })
}

// emptyIfNil returns the value of a nullable field of a request.
func emptyIfNil(p *string) string {
	if p == nil {
		return ""
	}
	return *p
}

// nilIfEmpty converts s for a nullable field of a response.
func nilIfEmpty(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}
