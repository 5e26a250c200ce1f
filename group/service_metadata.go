package group

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/delta"
)

// Metadata is the cluster metadata that a Service needs. It must be safe for concurrent use.
type Metadata interface {
	// Topic returns the ID and partition count of the named topic, and false if it does not exist.
	Topic(name string) (id partition.UUID, partitions int, ok bool)
	// TopicByID returns a topic, and false if it does not exist.
	TopicByID(id partition.UUID) (partition.Topic, bool)
	// Topics returns all topics.
	Topics() []partition.Topic
	// TopicChanges returns the changes since an earlier [delta.TopicChanges.Offset].
	TopicChanges(after log.Offset) delta.TopicChanges
	// RestoreMark returns the mark of a topic that is being restored, and "" for any other topic. It
	// returns false if the topic does not exist.
	RestoreMark(topic partition.UUID) (mark string, exists bool)
	// PreferredLeaders returns the first replica of each partition of a topic, or nil if there is no such topic.
	PreferredLeaders(topic string) []partition.BrokerID
	// IsPaused reports whether an operator has paused a group of handlers.
	IsPaused(group string) bool
	// WhileIdle is the idle.Condition under which the broker parks its clients' polls.
	WhileIdle() context.Context
	// Brokers returns all registered brokers.
	Brokers() []partition.Broker
	// CreatedAt returns the offset of the metadata entry that created a partition, and false
	// if there is no such partition.
	CreatedAt(id partition.ID) (log.Offset, bool)
}

// The metadata changes with every new topic and every election, and a group may have thousands of
// topics. So a group is stepped only for the changes that concern it, and its stored topics serve as
// a cache. The methods in this file may be called only from tasks.

// metadataProgress is how far a Service has passed the metadata on to a group.
type metadataProgress struct {
	refreshed        bool       // the group has had a Changed input
	topicsVerifiedAt log.Offset // the stored topics equalled the metadata at this offset; 0 if unknown
}

// topicChanges returns the changes since an offset, which is 0 if it is unknown.
func (s *Service) topicChanges(after log.Offset) delta.TopicChanges {
	changes := s.meta.TopicChanges(after)
	changes.Complete = changes.Complete && after > 0
	return changes
}

// refreshMetadata passes the current metadata to the groups that it may concern, in name order.
func (s *Service) refreshMetadata(t *coordinatorTerm) {
	changes := s.topicChanges(t.metadataOffset)
	brokers := s.meta.Brokers()
	t.transactions.BrokersChanged(time.Now(), brokers)
	concernsAll := !changes.Complete || !slices.Equal(brokers, t.brokers)
	t.metadataOffset = changes.Offset
	t.brokers = brokers
	if !concernsAll && len(changes.Names) == 0 && !t.hasNewGroups {
		return
	}
	t.hasNewGroups = false
	var concerned []string
	for name, c := range t.groups {
		if concernsAll || s.isConcerned(c, changes) {
			concerned = append(concerned, name)
		} else {
			s.notifyIfEmpty(c, Changed{})
		}
	}
	slices.Sort(concerned)
	for _, name := range concerned {
		c := t.groups[name]
		c.metadata.refreshed = true
		deleted := slices.DeleteFunc(c.Committed(), func(topic partition.UUID) bool {
			_, ok := s.meta.CreatedAt(partition.ID{Topic: topic})
			return ok
		})
		s.stepWithTopics(t, c, nil, func(topics []Topic) Input {
			return Changed{Topics: topics, Brokers: brokers, Deleted: deleted}
		})
	}
}

// isConcerned reports whether a group needs a Changed input after the given changes.
func (s *Service) isConcerned(c *Coordinator, changes delta.TopicChanges) bool {
	if !c.metadata.refreshed || c.share != nil {
		return true
	}
	if paused := s.meta.IsPaused(c.group); paused != c.pause.active || paused != c.pause.wasActive {
		return true
	}
	for id, name := range changes.Names {
		_, subscribed := slices.BinarySearch(c.cachedMemberSummary().topics, name)
		if subscribed || c.isDeletedTopic(id) {
			return true
		}
	}
	return false
}

// stepWithTopics steps a group with an input that lists the existing topics among c.Names(added).
func (s *Service) stepWithTopics(t *coordinatorTerm, c *Coordinator, added []string, input func([]Topic) Input) {
	names := c.cachedMemberSummary().topics
	if len(added) > 0 {
		names = c.Names(added)
	}
	changes := s.topicChanges(c.metadata.topicsVerifiedAt)
	var unchanged []Topic
	if changes.Complete {
		unchanged = withoutTopics(c.topics, changes.Names)
	}
	topics := s.lookupTopics(names, unchanged)
	s.stepCoordinator(t, c.group, c, input(topics))
	c.metadata.topicsVerifiedAt = 0
	if slices.Equal(topics, c.topics) {
		c.metadata.topicsVerifiedAt = changes.Offset
	}
}

// withoutTopics returns the topics whose IDs are not in excluded. The result may be topics itself.
func withoutTopics(topics []Topic, excluded map[partition.UUID]string) []Topic {
	isExcluded := func(t Topic) bool {
		_, ok := excluded[t.ID]
		return ok
	}
	if len(excluded) == 0 || !slices.ContainsFunc(topics, isExcluded) {
		return topics
	}
	return slices.DeleteFunc(slices.Clone(topics), isExcluded)
}

// lookupTopics returns the metadata of the named topics, and skips those that do not exist or are
// being restored. It takes the topics in current from there, and may return that slice, but never nil.
func (s *Service) lookupTopics(names []string, current []Topic) []Topic {
	hasName := func(t Topic, name string) bool { return t.Name == name }
	if len(current) > 0 && slices.EqualFunc(current, names, hasName) {
		return current
	}
	findCurrent := sequentialSearch(current, compareTopicName)
	topics := make([]Topic, 0, len(names))
	for _, name := range names {
		if t, ok := findCurrent(name); ok {
			topics = append(topics, t)
		} else if id, n, ok := s.meta.Topic(name); ok && s.isAssignable(id) {
			topics = append(topics, Topic{Name: name, ID: id, Partitions: n})
		}
	}
	return topics
}

func compareTopicName(t Topic, name string) int { return strings.Compare(t.Name, name) }
