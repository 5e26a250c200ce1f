package remote

import (
	"context"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// The two topics with the jobs of a topic are copied record by record, and their next owner finds its
// position in the copy. No App touches a job table that is not compacted, so Copy enables that last.

// schedulerTopics returns the source's topics with the jobs that wait in front of the topic.
func (m *migration) schedulerTopics() []string {
	return slices.DeleteFunc([]string{topics.JobTableTopic(m.topic), topics.JobCommandTopic(m.topic)}, func(name string) bool {
		_, exists := m.from.View.Topic(name)
		return !exists
	})
}

// initialConfig returns the configuration with which Copy creates a topic.
func initialConfig(source partition.TopicConfig) partition.TopicConfig {
	if _, role := topics.ParseName(source.Name); role == topics.JobTable {
		source.Compact = false
	}
	return handlerTopicConfig(source)
}

// releaseJobs lets Apps deliver the copied jobs.
func (m *migration) releaseJobs(ctx context.Context, copies []*topicCopy) error {
	for _, t := range copies {
		if t.name != topics.JobTableTopic(m.topic) || t.target.Config.Compact {
			continue
		}
		if err := m.target.AlterTopic(ctx, samsa.TopicConfig{Name: t.name, Compact: true, MinCompactionLag: t.source.Config.MinCompactionLag}); err != nil {
			return m.inTopic(t.name, err)
		}
	}
	return nil
}
