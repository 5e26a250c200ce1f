package cluster

import (
	"context"
	"fmt"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// Adopt takes over a dead-letter or requeue topic that somebody else has created, such as a reader that started before
// the group. It reports whether the topic now has the compaction and the batch limit of its role.
//
// It changes only a topic that has never had a record, because any other is the application's. Partitions cannot be
// removed, so the group uses only the first one.
func (ta TopicAdmin) Adopt(ctx context.Context, name string) (adopted bool, err error) {
	_, role := topics.ParseName(name)
	want := role.Settings(name)
	isAdopted := func() bool {
		t, _ := ta.router.View.Topic(name)
		return t.Config.MaxBatchBytes >= want.MaxBatchBytes && t.Config.Compact == want.Compact
	}
	if isAdopted() {
		return true, nil
	}
	if err := ta.router.Sync(ctx); err != nil {
		return false, err
	}
	t, exists := ta.router.View.Topic(name)
	if !exists || t.Config.Compact && !want.Compact {
		return false, nil
	}
	unused, err := ta.IsUnused(ctx, t)
	if err != nil {
		return false, err
	}
	if !unused { // the records may be those of a member or a coordinator that was faster
		err = ta.router.Sync(ctx)
		return err == nil && isAdopted(), err
	}
	change := partition.TopicConfig{Name: name, Compact: want.Compact, MaxBatchBytes: max(t.Config.MaxBatchBytes, want.MaxBatchBytes)}
	_, err = SendAdminRequest(ctx, ta.router, fmt.Sprintf("alter topic %q", name), protocol.AlterTopic, func(seen log.Offset) partition.AlterTopicRequest {
		return partition.AlterTopicRequest{Seen: seen, Topic: t.ID, Config: change}
	})
	return err == nil, err
}
