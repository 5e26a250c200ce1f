package cluster

import (
	"sync/atomic"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A View is a client's view of the cluster's metadata: either its own broker's tables, or a copy
// that is fetched from the brokers.
type View interface {
	Topic(name string) (partition.Topic, bool)
	TopicByID(id partition.UUID) (partition.Topic, bool)
	Topics() []partition.Topic
	State(id partition.ID) (partition.State, bool)
	Broker(id partition.BrokerID) (partition.Broker, bool)
	Brokers() []partition.Broker
	Controller() partition.BrokerID
	Voters() []partition.BrokerID
	Cluster() partition.UUID
	// Image returns a consistent image of all the metadata.
	Image() partition.Image
	// ImageWithTopic is like Image, but omits everything about the other topics.
	ImageWithTopic(name string) partition.Image
	// MetadataLevel returns the feature level of the metadata.
	MetadataLevel() int32

	// These methods are documented at [partition.Table]. RestoreMark also reports whether the topic
	// exists.
	Resize() partition.Resize
	PinnedLeader(id partition.ID) partition.BrokerID
	MinISRWaived(id partition.ID) bool
	Mismatch(topic partition.Topic, want partition.TopicConfig) error
	RestoreMark(topic partition.UUID) (mark string, exists bool)

	// InTouch reports whether the view is receiving updates. If it is not, the view may be stale.
	InTouch() bool
	// Changed returns the offset of the current metadata, and a channel that is closed at the next
	// change.
	Changed() (log.Offset, <-chan struct{})
	// Outdated returns a flag that is set before the next change becomes visible.
	Outdated() *atomic.Bool
}

// MetadataLevel returns the feature level of the cluster's metadata.
func (r *Router) MetadataLevel() int32 { return r.View.MetadataLevel() }

// Image returns a consistent image of the client's metadata.
func (r *Router) Image() partition.Image { return r.View.Image() }

// ImageWithTopic is like [Router.Image], but may omit everything about the other topics. A caller
// that runs at each change of the metadata uses it, so that its cost does not grow with them.
func (r *Router) ImageWithTopic(name string) partition.Image {
	return r.View.ImageWithTopic(name)
}

// Resize returns the cluster's most recent resize.
func (r *Router) Resize() partition.Resize { return r.View.Resize() }

// PinnedLeader is [partition.Table.PinnedLeader] on the client's metadata.
func (r *Router) PinnedLeader(id partition.ID) partition.BrokerID { return r.View.PinnedLeader(id) }

// MinISR returns the MinISR in force for a partition of topic t: 1 while a recovery has waived it,
// and otherwise the topic's setting.
func (r *Router) MinISR(t partition.Topic, p partition.PartitionID) int {
	if r.View.MinISRWaived(partition.ID{Topic: t.ID, Partition: p}) {
		return 1
	}
	return t.Config.MinISR
}

// KafkaOffsetsTopicID is the ID of the offsets topic in the metadata of a Kafka cluster, as package
// transport/kafka/remote presents it. A Samsa cluster's IDs are random.
var KafkaOffsetsTopicID = partition.UUID{15: 1}

// IsKafka reports whether the client is connected to a Kafka cluster.
func (r *Router) IsKafka() bool {
	_, ok := r.View.TopicByID(KafkaOffsetsTopicID)
	return ok
}
