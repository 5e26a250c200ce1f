package cluster

import (
	"context"
	"fmt"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/partition/topics"
)

// AddPartitions is [TopicAdmin.Grow] for applications. It refuses what [TopicAdmin.CheckGrowth] refuses.
func (ta TopicAdmin) AddPartitions(ctx context.Context, topic string, total int) error {
	op := addPartitionsOp(topic)
	found, err := ta.FindUserTopicFor(ctx, op, topic, acl.Alter)
	if err != nil {
		return err
	}
	if err := ta.CheckGrowth(ctx, found, total); err != nil {
		return err
	}
	return ta.grow(ctx, found, total)
}

// CheckGrowth returns an error if more partitions would separate the keys of a compacted topic from
// their values. Compaction works per partition, so a later tombstone would not delete them.
//
// A state and a wait topic may grow, because their handlers keep each key in its partition.
func (ta TopicAdmin) CheckGrowth(ctx context.Context, t partition.Topic, total int) error {
	name := t.Config.Name
	if !t.Config.Compact || total <= len(t.Partitions) {
		return nil
	}
	_, role := topics.ParseName(name)
	_, isState := ta.router.View.Topic(topics.StateOwnerTopic(name))
	if isState || role == topics.Wait {
		return nil
	}
	unused, err := ta.IsUnused(ctx, t)
	if err == nil && !unused {
		err = fmt.Errorf("%w: it is compacted and has records, so keys would move away from their values, "+
			"and deleted ones would come back; copy the records to a new topic with more partitions", partition.InvalidTopic)
	}
	return WrapError(addPartitionsOp(name), err)
}

// Grow raises the number of partitions of any topic to total, and waits for their leaders.
func (ta TopicAdmin) Grow(ctx context.Context, topic string, total int) error {
	op := addPartitionsOp(topic)
	if err := ta.router.AwaitRestored(ctx, topic); err != nil {
		return WrapError(op, err)
	}
	found, err := ta.FindUserTopicFor(ctx, op, topic, acl.Alter)
	if err != nil {
		return err
	}
	return ta.grow(ctx, found, total)
}

func (ta TopicAdmin) grow(ctx context.Context, t partition.Topic, total int) error {
	op := addPartitionsOp(t.Config.Name)
	resp, err := SendAdminRequest(ctx, ta.router, op, protocol.AddPartitions, func(seen log.Offset) partition.AddPartitionsRequest {
		return partition.AddPartitionsRequest{Seen: seen, Topic: t.ID, Total: total}
	}, partition.InvalidReplicas)
	if err != nil {
		return err
	}
	return WrapError(op+": wait for leaders", ta.awaitLeaders(ctx, t.ID, resp.Offset))
}

func addPartitionsOp(topic string) string {
	return fmt.Sprintf("add partitions to topic %.300q", topic)
}
