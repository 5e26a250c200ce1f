package group

import (
	"slices"

	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// A description is the reply of the task that serves [Service.Describe].
type description struct {
	DescribeResponse
	dormant subscriptionSpec
}

// unstartedPartitions returns [Info.Unstarted]. It may visit all topics, so it does not run in a task.
func (s *Service) unstartedPartitions(info *Info, dormant subscriptionSpec) (unstarted []partition.ID) {
	if info.Began == 0 { // no member has ever joined, so its consumers choose their partitions themselves
		return nil
	}
	committed := make(map[partition.ID]bool, len(info.Commits))
	hasCommits := make(map[partition.UUID]bool)
	newAfter := make(map[partition.UUID]log.Offset) // a partition that was created later is new to the group
	for _, c := range info.Commits {
		if deploy.IsRetired(c.Commit.Metadata) { // another group reads the topic
			dormant = subscriptionSpec{}
			continue
		}
		committed[c.ID] = true
		hasCommits[c.ID.Topic] = true
		createdAt, _ := s.meta.CreatedAt(c.ID)
		newAfter[c.ID.Topic] = max(newAfter[c.ID.Topic], createdAt, info.Began)
	}
	subscribed := make(map[partition.UUID]bool) // by the last members of a stopped group
	for _, topic := range s.matchingTopics(dormant.patterns) {
		subscribed[topic] = true
		newAfter[topic] = info.Began
	}
	for _, named := range dormant.named {
		id, _, ok := s.meta.Topic(named.name)
		if !ok {
			continue
		}
		subscribed[id] = true
		// If the group had started the topic and has no commit there, its offsets were deleted.
		if id != named.started {
			newAfter[id] = info.Began
		}
	}
	for topic, after := range newAfter {
		t, _ := s.meta.TopicByID(topic)
		readsAll := subscribed[topic] && hasCommits[topic] // also a partition whose commit was deleted
		for n := range partition.PartitionID(len(t.Partitions)) {
			id := partition.ID{Topic: topic, Partition: n}
			if committed[id] {
				continue
			}
			createdAt, _ := s.meta.CreatedAt(id)
			if (readsAll || createdAt > after) && s.isAssignable(topic) {
				unstarted = append(unstarted, id)
			}
		}
	}
	slices.SortFunc(unstarted, offsets.CompareID)
	return unstarted
}

// matchingTopics returns the application's topics that one of the patterns matches.
func (s *Service) matchingTopics(patterns []string) (ids []partition.UUID) {
	if len(patterns) == 0 {
		return nil
	}
	matches := topics.Matcher(patterns)
	exists := func(name string) bool {
		_, _, ok := s.meta.Topic(name)
		return ok
	}
	for _, t := range s.meta.Topics() {
		if !matches(t.Config.Name) || topics.IsInternal(t.Config.Name) {
			continue
		}
		if _, role := topics.Classify(t.Config, exists); role == topics.Application {
			ids = append(ids, t.ID)
		}
	}
	return ids
}
