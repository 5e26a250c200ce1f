package cluster

import (
	"context"
	"fmt"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// TopicNames returns the sorted names of the topics that existed at the time of the call, except
// internal ones.
func (r *Router) TopicNames(ctx context.Context) ([]string, error) {
	err := r.AwaitRestored(ctx)
	if err == nil {
		err = r.Sync(ctx)
	}
	if err != nil {
		return nil, WrapError("list topics", err)
	}
	return r.cachedTopicNames(), nil
}

// PartitionCount returns the number of partitions that a topic had at the time of the call.
func (r *Router) PartitionCount(ctx context.Context, name string) (int, error) {
	op := fmt.Sprintf("list the partitions of topic %.300q", name)
	err := r.AwaitRestored(ctx, name)
	if err == nil && partition.CheckName(name) == nil { // otherwise Find fails at once
		err = r.Sync(ctx)
	}
	if err != nil {
		return 0, WrapError(op, err)
	}
	found, err := r.Find(ctx, name)
	return len(found.Partitions), WrapError(op, err)
}

// KnownTopicNames is like [Router.TopicNames], but falls back to the cached metadata if no controller
// responds within 5 s. It is for callers that must continue in an outage, and tolerate missing names.
func (r *Router) KnownTopicNames() []string {
	r.refreshTopics()
	return r.cachedTopicNames()
}

// KnownPartitionCount is like [Router.PartitionCount], with the fallback of [Router.KnownTopicNames].
// It returns 0 for a topic that the client does not know.
func (r *Router) KnownPartitionCount(name string) int {
	if partition.CheckName(name) == nil {
		r.refreshTopics()
	}
	found, _ := r.View.Topic(name)
	return len(found.Partitions)
}

// refreshTopics waits for a recovery only if a controller responds. Otherwise the broker may need a
// port that the caller has yet to open.
func (r *Router) refreshTopics() {
	r.SyncMetadataBestEffort()
	if !r.lastSyncFailed.Load() {
		_ = r.AwaitRecovery(r.ctx) // the App reports a failure
	}
}

func (r *Router) cachedTopicNames() []string {
	var names []string
	for _, t := range r.View.Topics() {
		if !topics.IsInternal(t.Config.Name) {
			names = append(names, t.Config.Name)
		}
	}
	return names
}
