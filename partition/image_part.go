package partition

import (
	"cmp"
	"slices"
)

// ImageOf returns a part of the table's [Image], in time proportional to that part. It has
//
//   - the brokers, and all other fields that concern no topic;
//   - everything about the given topics, including their [Table.PartitionCounts];
//   - the pins, placements and waivers of the given partitions, but not their states.
//
// The lists must have no duplicates, and no partition may belong to one of the topics. The fields
// that are not stored in records are zero.
func (t *Table) ImageOf(topics []UUID, partitions []ID) Image {
	im := Image{
		Offset:         t.lastAppliedOffset,
		Brokers:        t.Brokers(),
		Level:          t.metadataLevel,
		Resize:         t.resize,
		Recovery:       Recovery{Offset: t.recoveredAt},
		VoterPlacement: t.voterPlacement,
		ACLsChangedAt:  t.acls.changedAt,
		ACLsEnforced:   t.acls.enforced,
	}
	for _, id := range topics {
		t.addTopicToImage(&im, id)
	}
	for _, id := range partitions {
		t.addPartitionToImage(&im, id)
	}
	slices.SortFunc(im.Topics, func(a, b Topic) int { return cmp.Compare(a.Config.Name, b.Config.Name) })
	slices.SortFunc(im.PinnedLeaders, func(a, b PinLeader) int { return a.ID.Compare(b.ID) })
	slices.SortFunc(im.Recovery.MinISRWaived, ID.Compare)
	return im
}

func (t *Table) addTopicToImage(im *Image, id UUID) {
	if mark, ok := t.restored[id]; ok { // this entry outlives the topic
		im.Restored = withEntry(im.Restored, id, mark)
	}
	topic, ok := t.topics[id]
	if !ok {
		return
	}
	im.Topics = append(im.Topics, *topic)
	if history, ok := t.replication[id]; ok {
		im.Replication = withEntry(im.Replication, id, history)
	}
	if counts := t.partitionCountsOf(id); counts != nil {
		im.PartitionCounts = withEntry(im.PartitionCounts, id, counts)
	}
	for n := range topic.Partitions {
		t.addPartitionToImage(im, ID{id, PartitionID(n)})
	}
}

func (t *Table) addPartitionToImage(im *Image, id ID) {
	if leader, ok := t.pinnedLeaders[id]; ok {
		im.PinnedLeaders = append(im.PinnedLeaders, PinLeader{ID: id, Leader: leader})
	}
	if placement, ok := t.placements[id]; ok {
		im.Placements = withEntry(im.Placements, id, placement)
	}
	if t.minISRWaived[id] {
		im.Recovery.MinISRWaived = append(im.Recovery.MinISRWaived, id)
	}
}

// withEntry sets an entry of m, which may be nil, and returns the map.
func withEntry[K comparable, V any](m map[K]V, key K, value V) map[K]V {
	if m == nil {
		m = make(map[K]V)
	}
	m[key] = value
	return m
}
