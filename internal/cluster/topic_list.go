package cluster

import (
	"context"
	"fmt"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// Names returns the sorted names of the topics that existed at the time of the call, except
// internal ones.
func (ta TopicAdmin) Names(ctx context.Context) ([]string, error) {
	err := ta.router.AwaitRestored(ctx)
	if err == nil {
		err = ta.router.Sync(ctx)
	}
	if err != nil {
		return nil, WrapError("list topics", err)
	}
	return ta.cachedTopicNames(), nil
}

// PartitionCount returns the number of partitions that a topic had at the time of the call.
func (ta TopicAdmin) PartitionCount(ctx context.Context, name string) (int, error) {
	op := fmt.Sprintf("list the partitions of topic %.300q", name)
	err := ta.router.AwaitRestored(ctx, name)
	if err == nil && partition.CheckName(name) == nil { // otherwise Find fails at once
		err = ta.router.Sync(ctx)
	}
	if err != nil {
		return 0, WrapError(op, err)
	}
	found, err := ta.router.Find(ctx, name)
	return len(found.Partitions), WrapError(op, err)
}

// KnownNames is like [TopicAdmin.Names], but falls back to the cached metadata if no controller
// responds within 5 s. It is for callers that must continue in an outage, and tolerate missing names.
func (ta TopicAdmin) KnownNames() []string {
	ta.refreshTopics()
	return ta.cachedTopicNames()
}

// KnownPartitionCount is like [TopicAdmin.PartitionCount], with the fallback of [TopicAdmin.KnownNames].
// It returns 0 for a topic that the client does not know.
func (ta TopicAdmin) KnownPartitionCount(name string) int {
	if partition.CheckName(name) == nil {
		ta.refreshTopics()
	}
	found, _ := ta.router.View.Topic(name)
	return len(found.Partitions)
}

// refreshTopics waits for a recovery only if a controller responds. Otherwise the broker may need a
// port that the caller has yet to open.
func (ta TopicAdmin) refreshTopics() {
	ta.router.syncMetadataBestEffort()
	if !ta.router.lastSyncFailed.Load() {
		_ = ta.router.AwaitRecovery(ta.router.ctx) // the App reports a failure
	}
}

func (ta TopicAdmin) cachedTopicNames() []string {
	var names []string
	for _, t := range ta.router.View.Topics() {
		if !topics.IsInternal(t.Config.Name) {
			names = append(names, t.Config.Name)
		}
	}
	return names
}
