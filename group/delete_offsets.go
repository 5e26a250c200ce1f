package group

import (
	"slices"

	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// While a group has members, a non-member may delete only the commits of topics to which none of them
// subscribes.

// namedCommit is a Commit with the names of its topics, which patterns are matched against.
type namedCommit struct {
	Commit
	names map[partition.UUID]string
}

// withTopicNames returns the input for a commit.
func (s *Service) withTopicNames(in Commit) Input {
	if !deletesUnsubscribed(&in.Request) {
		return in
	}
	names := make(map[partition.UUID]string)
	for _, p := range in.Request.Partitions {
		if t, ok := s.meta.TopicByID(p.ID.Topic); ok {
			names[t.ID] = t.Config.Name
		}
	}
	return namedCommit{in, names}
}

// deletesUnsubscribed reports whether r only deletes commits, in a mode that permits members.
func deletesUnsubscribed(r *offsets.CommitRequest) bool {
	return (r.Mode == offsets.DeleteUnsubscribed || r.Mode == offsets.DeleteIfUnused) &&
		!slices.ContainsFunc(r.Partitions, func(p offsets.PartitionCommit) bool { return p.Offset != deleteCommitOffset })
}

// subscribedTopics returns the topics to which members subscribe. It knows of patterns only for the
// topics that the current input names.
func (c *Coordinator) subscribedTopics() map[partition.UUID]bool {
	subscribed := make(map[partition.UUID]bool)
	for _, t := range c.topics {
		subscribed[t.ID] = true
	}
	matches := topics.Matcher(c.specOfMembers().patterns)
	for id, name := range c.topicNames {
		// c.topics omits the topics that exceed a limit.
		if _, named := slices.BinarySearch(c.cachedMemberSummary().topics, name); named || matches(name) {
			subscribed[id] = true
		}
	}
	if c.share.HasMembers() {
		for _, m := range c.share.Members() {
			for id, name := range c.topicNames {
				subscribed[id] = subscribed[id] || slices.Contains(m.Topics, name)
			}
		}
	}
	return subscribed
}

// mayUseAny reports whether a member or a transaction may still commit to one of the partitions.
func (c *Coordinator) mayUseAny(commits []offsets.PartitionCommit) bool {
	if c.hidesSubscriptions() {
		return true
	}
	subscribed := c.subscribedTopics()
	return slices.ContainsFunc(commits, func(p offsets.PartitionCommit) bool {
		_, held := c.memberIDByPartition[p.ID] // a member commits once more when it revokes a partition
		_, pending := c.pendingCommitProducers[p.ID]
		return subscribed[p.ID.Topic] || held || pending
	})
}

// hidesSubscriptions reports whether the members are Kafka clients whose topics the coordinator does not
// know, such as the workers of Kafka Connect.
func (c *Coordinator) hidesSubscriptions() bool {
	return c.inClassicMode() && c.classic.ProtocolType != consumerProtocolType
}
