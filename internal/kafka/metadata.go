package kafka

import (
	"context"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
)

// metadataTimeout limits how long a request waits for the controller. After that it is served from
// the cached metadata.
const metadataTimeout = time.Second

// refreshMetadata brings the cached metadata up to date, or gives up after metadataTimeout.
func (l *Listener) refreshMetadata(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, metadataTimeout)
	defer cancel()
	_ = l.router.Sync(ctx)
}

// topicByName returns a topic, or an error code. It asks the controller if the topic is not cached.
func (l *Listener) topicByName(ctx context.Context, name string) (partition.Topic, int16) {
	if t, ok := l.router.View.Topic(name); ok {
		return t, 0
	}
	if partition.CheckName(name) != nil {
		return partition.Topic{}, errcode.InvalidTopic
	}
	ctx, cancel := context.WithTimeout(ctx, metadataTimeout)
	defer cancel()
	t, err := l.router.Find(ctx, name)
	if err != nil {
		return t, errcode.UnknownTopicOrPartition
	}
	return t, 0
}

// topicByID is like topicByName for a topic ID.
func (l *Listener) topicByID(ctx context.Context, id partition.UUID) (partition.Topic, int16) {
	if t, ok := l.router.View.TopicByID(id); ok {
		return t, 0
	}
	l.refreshMetadata(ctx)
	if t, ok := l.router.View.TopicByID(id); ok {
		return t, 0
	}
	return partition.Topic{}, errcode.UnknownTopicID
}

// isRestoring reports whether a topic is being restored, according to the cached metadata.
func (l *Listener) isRestoring(t partition.Topic) bool { return l.router.RestoreMark(t.ID) != "" }

// authorizedTopic returns the topic that p names if the client has that permission, or an error code.
// The alternatives are those of checkACL.
func (c *conn) authorizedTopic(ctx context.Context, p permission, alternatives ...permission) (partition.Topic, int16) {
	if code := c.checkACL(p, alternatives...); code != 0 {
		return partition.Topic{}, code
	}
	t, code := c.listener.topicByName(ctx, p.resource.Name)
	if code == 0 && !c.callbackAllows(p) {
		code = errcode.TopicAuthorizationFailed
	}
	return t, code
}

// readableTopic returns a topic that the client may read, or an error code.
func (c *conn) readableTopic(ctx context.Context, byID bool, name string, id partition.UUID) (partition.Topic, int16) {
	if !byID {
		return c.authorizedTopic(ctx, onTopic(acl.Read, name))
	}
	t, code := c.listener.topicByID(ctx, id)
	if code == 0 {
		code = c.authorize(onTopic(acl.Read, t.Config.Name))
	}
	return t, code
}

// operableTopic returns a topic whose replicas and leaders the client may move, or an error code. ACLs
// grant that for the cluster, and Authorize for each topic.
func (c *conn) operableTopic(ctx context.Context, name string) (partition.Topic, int16) {
	if code := c.checkACL(onCluster(acl.Alter)); code != 0 {
		return partition.Topic{}, code
	}
	t, code := unknownIfInvalid(c.listener.topicByName(ctx, name))
	if code == 0 && !c.isAuthorized(samsa.OpOperate, name, "") {
		code = errcode.TopicAuthorizationFailed
	}
	return t, code
}

// partitionError returns the error code for partition n of t: topicCode if that is an error, and
// UNKNOWN_TOPIC_OR_PARTITION if t has no such partition.
func partitionError(t partition.Topic, n int32, topicCode int16) int16 {
	if topicCode == 0 && (n < 0 || int(n) >= len(t.Partitions)) {
		return errcode.UnknownTopicOrPartition
	}
	return topicCode
}

// leaderOf returns the leader of a partition according to the cached metadata, or NoBroker.
func (l *Listener) leaderOf(id partition.ID) partition.BrokerID {
	st, _ := l.router.View.State(id)
	return st.Leader
}

// isLeaderChange reports whether c means only that a broker is not yet, or no longer, the
// partition's leader. A broker that has just started may not even know the topic.
func isLeaderChange(c partition.Code) bool {
	return slices.Contains([]partition.Code{
		partition.NotLeader, partition.FencedEpoch, partition.UnknownEpoch, partition.NotAvailable,
		partition.UnknownTopic, partition.UnknownPartition,
	}, c)
}
