package groups

import (
	"context"
	"slices"

	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The classic protocol treats metadata and assignments as opaque bytes, but all consumers use one
// format for them. As in Kafka, a group works even if they cannot be decoded. The coordinator then
// does not know who owns which partition, so the group admits no members of other protocols.

// convertSubscription returns a consumer's subscription, or the zero value if it cannot be decoded.
func (mgr *Manager) convertSubscription(ctx context.Context, protocols []kmsg.JoinGroupRequestProtocol) classic.Subscription {
	meta, err := decodeSubscription(protocols[0].Metadata)
	if err != nil || len(meta.Topics) > classic.MaxList {
		return classic.Subscription{}
	}
	return classic.Subscription{
		Version:      meta.Version,
		Topics:       slices.DeleteFunc(meta.Topics, func(name string) bool { return NameTooLong(name) }), // no topic has such a name
		Owned:        mgr.resolveOwnedPartitions(ctx, meta.OwnedPartitions),
		Rack:         truncateToMaxNameLength(emptyIfNil(meta.Rack)),
		Translatable: slices.ContainsFunc(protocols, func(p kmsg.JoinGroupRequestProtocol) bool { return coordinatorHasAssignor(p.Name) }),
		Assignor:     chooseAssignor(protocols),
	}
}

// resolveOwnedPartitions returns the IDs of a client's partitions, except those of deleted topics.
func (mgr *Manager) resolveOwnedPartitions(ctx context.Context, owned []kmsg.ConsumerMemberMetadataOwnedPartition) (ids []partition.ID) {
	synced := false
	for _, listed := range owned {
		t, ok := mgr.router.View.Topic(listed.Topic)
		if !ok && !synced { // the client may know of the topic from another listener
			ctx, cancel := context.WithTimeout(ctx, coordinatorTimeout)
			_ = mgr.router.Sync(ctx) // without a controller, the view is the best there is
			cancel()
			synced = true
			t, ok = mgr.router.View.Topic(listed.Topic)
		}
		for _, p := range listed.Partitions {
			if ok {
				ids = append(ids, partition.ID{Topic: t.ID, Partition: partition.PartitionID(p)})
			}
		}
	}
	return ids
}

// decodeSubscription decodes a consumer's protocol metadata. It tolerates clients that claim
// version 1 but omit the field that this version adds. Topics is never nil, because nil would mean
// an unchanged subscription.
func decodeSubscription(b []byte) (kmsg.ConsumerMemberMetadata, error) {
	sub := kmsg.NewConsumerMemberMetadata()
	err := sub.ReadFrom(b)
	if err != nil && len(b) >= 2 {
		version := sub.Version
		sub = kmsg.NewConsumerMemberMetadata()
		err = sub.ReadFrom(slices.Concat([]byte{0, 0}, b[2:]))
		sub.Version = version
	}
	if sub.Topics == nil {
		sub.Topics = []string{}
	}
	return sub, err
}

// decodeAssignment returns an assignment with its partitions, if it is in the consumers' format.
func decodeAssignment(b []byte) classic.Assignment {
	out, decoded := classic.Assignment{Data: b}, kmsg.NewConsumerMemberAssignment()
	if decoded.ReadFrom(b) != nil || len(decoded.Topics) > classic.MaxList {
		return out
	}
	for _, t := range decoded.Topics {
		if !NameTooLong(t.Topic) {
			out.Topics = append(out.Topics, classic.TopicPartitions{Topic: t.Topic, Partitions: t.Partitions})
		}
	}
	return out
}

// encodeAssignment encodes partitions in the given version of the consumers' format.
func encodeAssignment(topics []classic.TopicPartitions, version int16) []byte {
	out := kmsg.NewConsumerMemberAssignment()
	out.Version = version
	for _, t := range topics {
		topic := kmsg.NewConsumerMemberAssignmentTopic()
		topic.Topic, topic.Partitions = t.Topic, t.Partitions
		out.Topics = append(out.Topics, topic)
	}
	return out.AppendTo(nil)
}

// partitionsByName groups partitions by the name of their topic. It omits deleted topics.
func (mgr *Manager) partitionsByName(ids []partition.ID) (all []classic.TopicPartitions) {
	for _, t := range mgr.groupByTopic(ids) {
		all = append(all, classic.TopicPartitions{Topic: t.name, Partitions: t.partitions})
	}
	return all
}
