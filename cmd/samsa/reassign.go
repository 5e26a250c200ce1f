package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
)

// reassignmentPollInterval is the time between two checks of a reassignment in progress.
const reassignmentPollInterval = 250 * time.Millisecond

// reassignmentJSON is the JSON output of "partition reassign".
type reassignmentJSON struct {
	samsa.TopicPartition
	Replicas []samsa.BrokerID
	Done     bool
}

func reassignPartition(f *flagSet) func(*invocation) error {
	cancel := f.Bool("cancel", false, "cancel the reassignment in progress, and keep the original replicas")
	noWait := f.Bool("no-wait", false, "start the reassignment, and do not wait for its end")
	return func(c *invocation) error {
		target, err := parseBrokerIDs(c.args[1:]...)
		if err != nil {
			return err
		}
		if *cancel && target != nil {
			return cli.UsageError("-cancel takes no brokers: it restores the original replicas")
		}
		p, err := c.findPartition(c.args[0])
		if err != nil {
			return err
		}
		info, err := p.Info(c.ctx)
		switch {
		case err != nil:
			return err
		case target == nil && !isReassigning(info):
			return c.PrintResult(reassignmentJSON{p.topicPartition(), info.Replicas, true},
				"%s has no reassignment in progress; its replicas are %s", p, joinBrokerIDs(info.Replicas))
		case *cancel:
			return c.cancelReassignment(p)
		case target == nil:
			target = targetReplicas(info)
		default:
			if err := c.startReassignment(p, info, target); err != nil {
				return err
			}
		}
		if *noWait {
			return c.PrintResult(reassignmentJSON{p.topicPartition(), target, false}, "%s is moving to %s; %s", p, joinBrokerIDs(target), reassignmentHint(p))
		}
		return c.awaitReassignment(p, target)
	}
}

func isReassigning(info samsa.PartitionInfo) bool { return len(info.Adding)+len(info.Removing) > 0 }

// targetReplicas returns the replicas that a partition has once its reassignment is complete.
func targetReplicas(info samsa.PartitionInfo) []samsa.BrokerID {
	return slices.DeleteFunc(slices.Clone(info.Replicas), func(id samsa.BrokerID) bool { return slices.Contains(info.Removing, id) })
}

func reassignmentHint(p namedPartition) string {
	return fmt.Sprintf("samsa partition reassign %s shows the progress, and with -cancel it restores the replicas", p)
}

func (c *invocation) startReassignment(p namedPartition, info samsa.PartitionInfo, target []samsa.BrokerID) error {
	cluster := c.client.Cluster()
	for _, id := range target {
		if b, err := findBroker(cluster, id); err != nil {
			return err
		} else if !isLive(b) && !slices.Contains(info.Replicas, id) {
			c.Warn("broker %d is away, and the reassignment cannot finish without it", id)
		}
	}
	if isReassigning(info) && !slices.Equal(target, targetReplicas(info)) {
		c.Warn("this replaces the reassignment to %s that is in progress", joinBrokerIDs(targetReplicas(info)))
	}
	if err := c.confirm("move %s from %s to %s", p, nameBrokers(info.Replicas), joinBrokerIDs(target)); err != nil {
		return err
	}
	return c.wrapChangeError(c.client.Reassign(c.ctx, p.topic, p.ID(), target))
}

func (c *invocation) cancelReassignment(p namedPartition) error {
	if err := c.confirm("cancel the reassignment of %s", p); err != nil {
		return err
	}
	if err := c.wrapChangeError(c.client.CancelReassign(c.ctx, p.topic, p.ID())); err != nil {
		return err
	}
	info, err := p.Info(c.ctx)
	if err != nil {
		return fmt.Errorf("%w\nthe reassignment is cancelled", err)
	}
	return c.PrintResult(reassignmentJSON{p.topicPartition(), info.Replicas, true}, "the replicas of %s are %s", p, joinBrokerIDs(info.Replicas))
}

// awaitReassignment shows the progress of a reassignment until it ends. -timeout limits only the time
// without progress.
func (c *invocation) awaitReassignment(p namedPartition, target []samsa.BrokerID) error {
	c.resetTimeout()
	held := make(map[samsa.BrokerID]samsa.Offset)
	for c.ctx.Err() == nil {
		info, err := p.Info(c.ctx)
		switch {
		case err != nil && c.ctx.Err() != nil:
			continue
		case err != nil:
			return err
		case !isReassigning(info) && !slices.Equal(info.Replicas, target):
			return fmt.Errorf("the reassignment was cancelled or replaced; the replicas of %s are %s", p, joinBrokerIDs(info.Replicas))
		case !isReassigning(info):
			return c.PrintResult(reassignmentJSON{p.topicPartition(), target, true}, "the replicas of %s are %s", p, joinBrokerIDs(target))
		}
		var left int64
		for _, l := range info.Lag {
			if !slices.Contains(target, l.Broker) || slices.Contains(info.ISR, l.Broker) {
				continue
			}
			if left += l.Records; l.Held > held[l.Broker] {
				held[l.Broker] = l.Held
				c.resetTimeout()
			}
		}
		c.ReportProgress("%s: records left to copy: %d", p, left)
		c.pause(reassignmentPollInterval)
	}
	return c.unfinished("the reassignment", c.timeout, reassignmentHint(p))
}
