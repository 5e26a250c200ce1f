package samsatest

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
)

// firstLook is the time from the first look at the cluster to the second. Each later interval
// is a twentieth of the time waited so far. So a long wait costs little, even over a narrow
// link.
const firstLook = 5 * time.Millisecond

// until calls so until it returns neither a text nor an error. The text says what is missing.
func until(ctx context.Context, what string, so func() (missing string, err error)) error {
	for begin := time.Now(); ; {
		missing, err := so()
		if err == nil && missing == "" {
			return nil
		}
		if errors.Is(err, samsa.ErrInvalidTopic) {
			return fmt.Errorf("samsatest: wait for %.300s: %w", what, err)
		}
		timer := time.NewTimer(max(firstLook, time.Since(begin)/20))
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			if err != nil {
				return fmt.Errorf("samsatest: wait for %s: %w: %w", what, err, context.Cause(ctx))
			}
			return fmt.Errorf("samsatest: wait for %s: %s: %w", what, missing, context.Cause(ctx))
		}
	}
}

// Leader waits until a partition has a leader, and returns the leader's id.
func (c *Cluster) Leader(ctx context.Context, topic string, p samsa.PartitionID) (leader samsa.BrokerID, err error) {
	err = until(ctx, fmt.Sprintf("a leader of %s/%d", topic, p), func() (string, error) {
		info, err := c.client.Topic(topic).Partition(p).Info(ctx)
		if err != nil {
			return "", err
		}
		leader = info.Leader
		if leader == 0 {
			return "it has none now", nil
		}
		return "", nil
	})
	return leader, err
}

// WaitISR waits until each partition of a topic has exactly n replicas in sync.
func (c *Cluster) WaitISR(ctx context.Context, topic string, n int) error {
	return until(ctx, fmt.Sprintf("an ISR of %d in %s", n, topic), func() (string, error) {
		info, err := c.client.Topic(topic).Info(ctx)
		if err != nil {
			return "", err
		}
		for _, p := range info.Partitions {
			if len(p.ISR) != n {
				return fmt.Sprintf("partition %d has %v", p.ID, p.ISR), nil
			}
		}
		return "", nil
	})
}

// WaitAssigned waits until a group has exactly n members, and each holds all partitions that
// are assigned to it.
func (c *Cluster) WaitAssigned(ctx context.Context, group string, n int) error {
	return c.untilGroup(ctx, group, fmt.Sprintf("%d members of group %s", n, group), func(info samsa.GroupInfo) (string, error) {
		if len(info.Members) != n || info.Status != "stable" {
			return fmt.Sprintf("it has %d and is %s", len(info.Members), info.Status), nil
		}
		return "", nil
	})
}

// WaitLagZero waits until a group has committed all records of its partitions.
func (c *Cluster) WaitLagZero(ctx context.Context, group string) error {
	return c.untilGroup(ctx, group, fmt.Sprintf("group %s to have read everything", group), func(info samsa.GroupInfo) (string, error) {
		for _, p := range info.Partitions {
			if p.Lag != 0 || p.End < 0 {
				return fmt.Sprintf("%s/%d lags by %d", p.Topic, p.Partition, p.Lag), nil
			}
		}
		return "", nil
	})
}

// untilGroup is until for the state of a group. An invalid name fails at once.
func (c *Cluster) untilGroup(ctx context.Context, name, what string, so func(samsa.GroupInfo) (missing string, err error)) error {
	if name == "" || len(name) > group.MaxName {
		_, err := c.client.Group(name).Info(ctx)
		return err
	}
	return until(ctx, what, func() (string, error) {
		info, err := c.client.Group(name).Info(ctx)
		if err != nil {
			return "", err
		}
		return so(info)
	})
}
