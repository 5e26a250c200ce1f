package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/internal/cli"
)

// A leaderMove is a planned transfer of a partition's leadership.
type leaderMove struct {
	samsa.TopicPartition
	Leader, New samsa.BrokerID
}

// balanceLeaders moves each partition's leadership back to its first replica, like Kafka's
// preferred leader election. The controller does that by itself, unless self-healing is disabled or
// a transfer has pinned another leader. This command also removes such pins.
func balanceLeaders(*flagSet) func(*invocation) error {
	return func(c *invocation) error {
		moves, err := c.planLeaderMoves()
		if err != nil {
			return err
		}
		if len(moves) == 0 {
			c.PrintInfo("no leader has to move")
			return nil
		}
		err = cli.PrintList(&c.Console, moves, []any{"PARTITION", "LEADER", "NEW"}, func(m leaderMove) []any {
			return []any{formatPartition(m.TopicPartition), m.Leader, m.New}
		})
		if err != nil {
			return err
		}
		if err := c.confirm("move the leaders of %d partitions", len(moves)); err != nil {
			return err
		}
		for i, m := range moves {
			c.resetTimeout()
			if err := c.client.TransferLeader(c.ctx, m.Topic, m.Partition, m.New); err != nil {
				return fmt.Errorf("after %d of %d partitions: %w", i, len(moves), c.wrapChangeError(err))
			}
			c.ShowProgress("leaders moved: %d of %d", i+1, len(moves))
		}
		c.PrintInfo("leaders moved: %d", len(moves))
		return nil
	}
}

// planLeaderMoves returns a move for each partition whose first replica is in sync, but is not the
// leader or would lose the leadership to a pinned one.
func (c *invocation) planLeaderMoves() ([]leaderMove, error) {
	names, err := c.client.Topics(c.ctx)
	if err != nil {
		return nil, err
	}
	names = append(names, "__consumer_offsets")
	infos, err := parallel.Map(c.ctx, names, func(ctx context.Context, topic string) (samsa.TopicInfo, error) {
		info, err := c.client.Topic(topic).Info(ctx)
		if errors.Is(err, samsa.ErrUnknownTopic) { // the topic was just deleted, or was never created
			return samsa.TopicInfo{}, nil
		}
		return info, err
	})
	if err != nil {
		return nil, err
	}
	var all []leaderMove
	for i, info := range infos {
		for _, p := range info.Partitions {
			if first := p.Replicas[0]; (p.Leader != first || p.PinnedLeader != 0) && slices.Contains(p.ISR, first) {
				all = append(all, leaderMove{samsa.TopicPartition{Topic: names[i], Partition: p.ID}, p.Leader, first})
			}
		}
	}
	return all, nil
}
