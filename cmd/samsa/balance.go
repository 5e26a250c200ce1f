package main

import (
	"errors"
	"fmt"
	"slices"

	"github.com/samsalog/samsa"
)

// A leaderMove is a planned transfer of a partition's leadership.
type leaderMove struct {
	samsa.TopicPartition
	Leader, New samsa.BrokerID
}

// balance moves each partition's leadership back to its first replica, like Kafka's preferred
// leader election. A broker's leaderships move away when it restarts, and do not return on their
// own.
func balance(*flagSet) func(*invocation) error {
	return func(c *invocation) error {
		moves, err := c.leaderMoves()
		if err != nil {
			return err
		}
		if len(moves) == 0 {
			c.inform("no leader has to move")
			return nil
		}
		if err := c.printMoves(moves); err != nil {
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
			c.showProgress("leaders moved: %d of %d", i+1, len(moves))
		}
		c.inform("leaders moved: %d", len(moves))
		return nil
	}
}

// leaderMoves returns a move for each partition whose first replica is in sync but is not the
// leader.
func (c *invocation) leaderMoves() ([]leaderMove, error) {
	var all []leaderMove
	for _, topic := range append(c.client.Topics(), "__consumer_offsets") {
		info, err := c.client.Topic(topic).Info(c.ctx)
		if errors.Is(err, samsa.ErrUnknownTopic) { // the topic was just deleted, or was never created
			continue
		} else if err != nil {
			return nil, err
		}
		for _, p := range info.Partitions {
			if first := p.Replicas[0]; p.Leader != first && slices.Contains(p.ISR, first) {
				all = append(all, leaderMove{samsa.TopicPartition{Topic: topic, Partition: p.ID}, p.Leader, first})
			}
		}
	}
	return all, nil
}

func (c *invocation) printMoves(moves []leaderMove) error {
	if c.json {
		for _, m := range moves {
			if err := c.print(m, nil); err != nil {
				return err
			}
		}
		return nil
	}
	return c.print(nil, func(row func(...any)) {
		row("PARTITION", "LEADER", "NEW")
		for _, m := range moves {
			row(fmt.Sprintf("%s/%d", m.Topic, m.Partition), m.Leader, m.New)
		}
	})
}
