package partition

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/samsalog/samsa/internal/base/wire"
)

// All iterates over all partitions, ordered by topic name and partition number. The table must not
// be modified during the iteration.
func (t *Table) All() iter.Seq2[ID, *State] {
	return func(yield func(ID, *State) bool) {
		for _, topic := range t.topicIDsSortedByName {
			for i, s := range t.topics[topic].Partitions {
				if !yield(ID{topic, PartitionID(i)}, s) {
					return
				}
			}
		}
	}
}

// Image returns an immutable view of the table. The caller supplies the fields that are not stored
// in records. The image retains voters.
func (t *Table) Image(cluster UUID, controller BrokerID, voters []BrokerID) Image {
	im := t.ImageOf(nil, nil)
	im.Cluster = cluster
	im.Controller = controller
	im.Voters = voters
	im.Topics = t.Topics()
	im.Recovery = t.recovery()
	im.PinnedLeaders = t.allPinnedLeaders()
	im.Restored = maps.Clone(t.restored)
	if len(t.placements) > 0 {
		im.Placements = maps.Clone(t.placements)
	}
	if len(t.replication) > 0 {
		im.Replication = maps.Clone(t.replication)
	}
	return im
}

// Supersedes reports whether m should replace now, the image from an earlier response. Before the
// first response, now is zero except for an Offset of -1.
//
// The controller and the voters can change without a record, so an image with the same offset may
// still supersede now. An image from a broker that has not joined a cluster never does. If m is
// from a different cluster, Supersedes returns an error, because offsets of different clusters are
// not comparable.
func (m *Image) Supersedes(now Image) (bool, error) {
	switch {
	case m.Cluster == UUID{}:
		return false, nil
	case now.Cluster == UUID{}:
		return true, nil
	case m.Cluster != now.Cluster:
		return false, fmt.Errorf("metadata of cluster %s, where %s is known", m.Cluster, now.Cluster)
	}
	same := m.Controller == now.Controller && slices.Equal(m.Voters, now.Voters)
	return m.Offset > now.Offset || m.Offset == now.Offset && !same, nil
}

// Restore builds a table from an image. Applying the entries after im.Offset to it gives the same
// image as applying all entries to an empty table. Unlike a snapshot, an image does not carry the
// offsets behind [Table.CreatedAt] and [Table.PredatesCleanupSettings], the
// [Table.UnconfirmedDeletions], the outages, or the [Table.ACLs].
func Restore(im Image) (*Table, error) {
	t := NewTable()
	t.lastAppliedOffset, t.metadataLevel, t.restored = im.Offset, im.Level, maps.Clone(im.Restored)
	t.restoreRecovery(im.Recovery)
	t.acls = aclState{changedAt: im.ACLsChangedAt, enforced: im.ACLsEnforced}
	if err := t.restoreResize(im); err != nil {
		return nil, err
	}
	for i, b := range im.Brokers {
		if b.ID < 1 || i > 0 && cmp.Compare(im.Brokers[i-1].ID, b.ID) >= 0 {
			return nil, fmt.Errorf("impossible metadata: broker %d out of order", b.ID)
		}
		t.brokers = append(t.brokers, b)
	}
	for i, topic := range im.Topics {
		name := topic.Config.Name
		if i > 0 && im.Topics[i-1].Config.Name >= name {
			return nil, fmt.Errorf("impossible metadata: topic %q out of order", name)
		}
		if _, taken := t.TopicLike(name); taken || name == "" {
			return nil, fmt.Errorf("impossible metadata: topic name %q", name)
		}
		if _, taken := t.topics[topic.ID]; taken {
			return nil, fmt.Errorf("impossible metadata: topic id %s is there twice", topic.ID)
		}
		for n, s := range topic.Partitions {
			if s == nil {
				return nil, fmt.Errorf("impossible metadata: %s/%d has no state", name, n)
			}
			if err := s.Validate(); err != nil {
				return nil, fmt.Errorf("impossible metadata: %s/%d: %w", name, n, err)
			}
		}
		t.addTopic(topic)
	}
	if err := t.restorePinnedLeaders(im.PinnedLeaders); err != nil {
		return nil, err
	}
	if err := t.restorePlacements(im); err != nil {
		return nil, err
	}
	return t, nil
}

// Hash returns a digest of the table's [Image]. Tables built from the same records have the same
// hash.
func (t *Table) Hash() uint64 {
	im := t.Image(UUID{}, NoBroker, nil)
	return xxhash.Sum64(wire.Encode(&im))
}
