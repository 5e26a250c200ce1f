package samsatest

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/base/sleep"
)

// minPollInterval is the shortest interval between two checks of a condition. Above that, the
// interval is a twentieth of the time waited so far, so that a long wait is cheap even over a
// low-bandwidth link.
const minPollInterval = 5 * time.Millisecond

// pollUntil calls check until it returns an empty string and no error, or until ctx ends. A
// non-empty string describes why the condition does not hold yet. Errors are retried, except for an
// invalid topic name.
func pollUntil(ctx context.Context, what string, check func() (missing string, err error)) error {
	for begin := time.Now(); ; {
		missing, err := check()
		if err == nil && missing == "" {
			return nil
		}
		if errors.Is(err, samsa.ErrInvalidTopic) {
			return fmt.Errorf("samsatest: wait for %.300s: %w", what, err)
		}
		if !sleep.For(ctx, max(minPollInterval, time.Since(begin)/20)) {
			if err != nil {
				return fmt.Errorf("samsatest: wait for %s: %w: %w", what, err, context.Cause(ctx))
			}
			return fmt.Errorf("samsatest: wait for %s: %s: %w", what, missing, context.Cause(ctx))
		}
	}
}

// Leader waits until a partition has a leader, and returns the leader's broker ID. Right after a
// failure it may still return the previous leader, until the controller has replaced it.
func (c *Cluster) Leader(ctx context.Context, topic string, p samsa.PartitionID) (leader samsa.BrokerID, err error) {
	err = pollUntil(ctx, fmt.Sprintf("a leader of %s/%d", topic, p), func() (string, error) {
		info, err := inspect(ctx, c, func(client *samsa.Client) (samsa.PartitionInfo, error) {
			return client.Topic(topic).Partition(p).Info(ctx)
		})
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

// WaitISR waits until every partition of a topic has exactly n in-sync replicas.
func (c *Cluster) WaitISR(ctx context.Context, topic string, n int) error {
	return pollUntil(ctx, fmt.Sprintf("an ISR of %d in %s", n, topic), func() (string, error) {
		info, err := inspect(ctx, c, func(client *samsa.Client) (samsa.TopicInfo, error) { return client.Topic(topic).Info(ctx) })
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

// WaitAssigned waits until a group has exactly n members and is stable, which means that every
// member owns all partitions assigned to it.
func (c *Cluster) WaitAssigned(ctx context.Context, group string, n int) error {
	return c.pollGroupUntil(ctx, group, fmt.Sprintf("%d members of group %s", n, group), func(info samsa.GroupInfo) (string, error) {
		if len(info.Members) != n || info.Status != "stable" {
			return fmt.Sprintf("it has %d and is %s", len(info.Members), info.Status), nil
		}
		return "", nil
	})
}

// WaitLagZero waits until a group has committed all records in each of its partitions. That
// includes the records of open transactions, unless those are aborted.
func (c *Cluster) WaitLagZero(ctx context.Context, group string) error {
	return c.pollGroupUntil(ctx, group, fmt.Sprintf("group %s to have read everything", group), func(info samsa.GroupInfo) (string, error) {
		for _, p := range info.Partitions {
			if p.Lag != 0 || p.End < 0 {
				return fmt.Sprintf("%s/%d lags by %d", p.Topic, p.Partition, p.Lag), nil
			}
		}
		return "", nil
	})
}

// pollGroupUntil is like pollUntil for a condition on a group's state. An invalid group name fails
// immediately.
func (c *Cluster) pollGroupUntil(ctx context.Context, name, what string, check func(samsa.GroupInfo) (missing string, err error)) error {
	if name == "" || len(name) > group.MaxName {
		_, err := c.client.Group(name).Info(ctx)
		return err
	}
	return pollUntil(ctx, what, func() (string, error) {
		info, err := inspect(ctx, c, func(client *samsa.Client) (samsa.GroupInfo, error) { return client.Group(name).Info(ctx) })
		if err != nil {
			return "", err
		}
		return check(info)
	})
}
