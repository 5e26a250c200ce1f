package group

import (
	"maps"
	"slices"

	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/offsets/handlercommit"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// Positions summarizes the progress of all groups, for a broker that is about to delete records.
type Positions struct {
	// Unread has the lowest commit of any group, in each partition that a group reads.
	Unread map[partition.ID]log.Offset
	// Unhandled has the lowest result of [Info.FirstUnhandled], in each partition that a handler reads.
	Unhandled map[partition.ID]Position
}

// A Position is an offset of a named group.
type Position struct {
	Group  string
	Offset log.Offset
}

// A TopicCatalog looks topics up in the cluster's metadata.
type TopicCatalog interface {
	Topic(name string) (partition.Topic, bool)
	TopicByID(id partition.UUID) (partition.Topic, bool)
	Topics() []partition.Topic
}

// FirstUnhandled returns the first offset that a group of handlers or a share group still needs, for
// each partition of its inputs. Without a commit, that offset is -1. The result is empty for
// plain consumers.
func (info *Info) FirstUnhandled(catalog TopicCatalog) map[partition.ID]offsets.Commit {
	inputs := info.inputs(catalog)
	first := make(map[partition.ID]offsets.Commit)
	for _, t := range inputs {
		for n := range partition.PartitionID(len(t.Partitions)) {
			first[partition.ID{Topic: t.ID, Partition: n}] = offsets.Commit{Offset: -1, Epoch: log.NoEpoch}
		}
	}
	waitTopics := make(map[partition.UUID]partition.UUID, len(inputs))
	for id, t := range inputs {
		wait, _ := catalog.Topic(topics.WaitTopic(info.Group, t.Config.Name))
		waitTopics[id] = wait.ID
	}
	for _, c := range info.Commits {
		waitTopic, isInput := waitTopics[c.ID.Topic]
		switch {
		case !isInput:
		case deploy.IsRetired(c.Commit.Metadata):
			delete(first, c.ID)
		default:
			offset := handlercommit.FirstNeededOffset(c.Commit.Metadata, c.Commit.Offset, waitTopic)
			first[c.ID] = offsets.Commit{Offset: offset, Epoch: c.Commit.Epoch}
		}
	}
	return first
}

// inputs returns the application's topics to which a group of handlers or a share group subscribes, or in which
// it has offsets. The latter may be those of a stopped service that shares the group's name.
func (info *Info) inputs(catalog TopicCatalog) map[partition.UUID]partition.Topic {
	subscription := slices.Clone(info.Subscription)
	for _, m := range info.Members {
		subscription = append(subscription, m.Topics...)
	}
	slices.Sort(subscription)
	subscription = slices.Compact(subscription)
	if !info.Share && !info.runsHandlers(catalog, subscription) {
		return nil
	}

	isLive := make(map[partition.UUID]bool) // false for a topic whose commits are all retired
	for _, c := range info.Commits {
		isLive[c.ID.Topic] = isLive[c.ID.Topic] || !deploy.IsRetired(c.Commit.Metadata)
	}
	subscribed := subscribedTopics(catalog, subscription)
	isRetired := func(t partition.Topic) bool {
		live, hasCommits := isLive[t.ID]
		return hasCommits && !live
	}
	if len(info.Members) == 0 && slices.ContainsFunc(subscribed, isRetired) {
		subscribed = nil // another group has taken over, and it decides which of the inputs remain
	}
	inputs := make(map[partition.UUID]partition.Topic)
	for _, t := range slices.Concat(subscribed, info.topicsWithProgress(catalog, isLive)) {
		if topics.IsApplicationTopic(t.Config, catalog) {
			inputs[t.ID] = t
		}
	}
	return inputs
}

// runsHandlers recognizes handlers by the requeue topic, to which they always subscribe. That topic
// stays if plain consumers replace them, so its existence decides only if the subscription is unknown.
func (info *Info) runsHandlers(catalog TopicCatalog, subscription []string) bool {
	requeue, exists := catalog.Topic(topics.RequeueTopic(info.Group))
	if !exists || topics.IsApplicationTopic(requeue.Config, catalog) {
		return false
	}
	return len(subscription) == 0 || topics.MatchAny(subscription, requeue.Config.Name)
}

// subscribedTopics visits all topics only if the subscription has a pattern.
func subscribedTopics(catalog TopicCatalog, subscription []string) (found []partition.Topic) {
	if slices.ContainsFunc(subscription, topics.IsPattern) {
		matches := topics.Matcher(subscription)
		return slices.DeleteFunc(slices.Clone(catalog.Topics()), func(t partition.Topic) bool { return !matches(t.Config.Name) })
	}
	for _, name := range subscription {
		if t, ok := catalog.Topic(name); ok {
			found = append(found, t)
		}
	}
	return found
}

// topicsWithProgress returns the topics that count as the group's lag, whether or not it subscribes to them.
func (info *Info) topicsWithProgress(catalog TopicCatalog, isLive map[partition.UUID]bool) (found []partition.Topic) {
	reads := make(map[partition.UUID]bool)
	maps.Copy(reads, isLive)
	for _, id := range info.Unstarted {
		reads[id.Topic] = true
	}
	for id, isRead := range reads {
		if t, ok := catalog.TopicByID(id); ok && isRead {
			found = append(found, t)
		}
	}
	return found
}
