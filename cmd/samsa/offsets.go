package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/internal/base/textfmt"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets/handlercommit"
)

func resetGroup(f *flagSet) func(*invocation) error {
	to := f.String("to", "", "where to go on: "+startPositionUsage+"; or an offset, for one partition")
	partition := f.Int("partition", -1, "reset only this `partition` of the topic; -1 means all")
	return func(c *invocation) error {
		pos, err := cli.ParsePosition(*to)
		if err != nil {
			return cli.UsageError("-to: " + err.Error())
		}
		if *partition >= 0 && len(c.args) == 1 {
			return cli.UsageError("-partition needs a topic, as in samsa group reset GROUP TOPIC -partition 3")
		}
		partitions, err := c.findPartitions(c.args[1:], *partition)
		if err != nil {
			return err
		}
		if pos.IsOffset && len(partitions) != 1 {
			return offsetNeedsPartitionError("-to", pos.Offset)
		}
		g := c.client.Group(c.args[0])
		info, err := g.Info(c.ctx)
		creates := errors.Is(err, samsa.ErrUnknownGroup)
		if creates && len(partitions) == 0 {
			return fmt.Errorf("%w\na reset that names topics would create it", unknownGroupError(g.Name()))
		} else if err != nil && !creates {
			return err
		}
		positions, err := c.resolveReset(g, pos, partitions)
		if err != nil {
			return err
		}
		if len(info.Members) == 0 { // otherwise the cluster rejects the reset and lists the members
			if err := c.printReset(info, positions); err != nil {
				return err
			}
			question := "let group %s go on there"
			if creates {
				question = "create group %s at these offsets"
				c.Warn("group %q does not exist, so this reset would create it; samsa group list shows the names", g.Name())
			}
			if err := c.confirm(question, g.Name()); err != nil {
				return err
			}
		}
		return c.wrapChangeError(g.Commit(c.ctx, positions...))
	}
}

// findPartitions returns the partitions that the arguments select, each once.
func (c *invocation) findPartitions(args []string, partition int) (all []namedPartition, err error) {
	seen := make(map[samsa.TopicPartition]bool)
	for _, arg := range args {
		s, err := c.findSelection(arg, partition)
		if err != nil {
			return nil, err
		}
		for _, p := range s.named() {
			if !seen[p.topicPartition()] {
				all, seen[p.topicPartition()] = append(all, p), true
			}
		}
	}
	return all, nil
}

// resolveReset returns the offsets to commit in the given partitions or, if there are none, in all topics of
// the group.
func (c *invocation) resolveReset(g *samsa.Group, pos cli.Position, partitions []namedPartition) ([]samsa.Position, error) {
	if len(partitions) == 0 {
		return g.Positions(c.ctx, pos.Start())
	}
	return parallel.Map(c.ctx, partitions, func(ctx context.Context, p namedPartition) (samsa.Position, error) {
		if !pos.IsOffset {
			return unexported.ResetPosition(ctx, p.Partition, pos.Start())
		}
		at, err := resolvePosition(ctx, pos, p)
		if err == nil && (at.offset < at.start || at.offset > at.end) { // the group would silently start elsewhere
			err = fmt.Errorf("offset %d is not in %s; give one from %d to %d", at.offset, p, at.start, at.end)
		}
		return samsa.Position{TopicPartition: p.topicPartition(), Offset: at.offset, Epoch: log.NoEpoch}, err // Commit adds the epoch
	})
}

// printReset prints the offsets that a reset would commit.
func (c *invocation) printReset(info samsa.GroupInfo, positions []samsa.Position) error {
	committed := committedOffsets(info)
	return cli.PrintList(&c.Console, positions, []any{"PARTITION", "COMMITTED", "NEW"}, func(p samsa.Position) []any {
		old, ok := committed[p.TopicPartition]
		if !ok {
			old = -1
		}
		return []any{formatPartition(p.TopicPartition), formatOffset(old), formatOffset(p.Offset)}
	})
}

func committedOffsets(info samsa.GroupInfo) map[samsa.TopicPartition]samsa.Offset {
	committed := make(map[samsa.TopicPartition]samsa.Offset)
	for _, p := range info.Partitions {
		if p.Committed >= 0 {
			committed[p.TopicPartition] = p.Committed
		}
	}
	return committed
}

func deleteOffsets(*flagSet) func(*invocation) error {
	return func(c *invocation) error {
		partitions, err := c.findPartitions(c.args[1:], -1)
		if err != nil {
			return err
		}
		info, err := c.groupInfo(c.args[0])
		if err != nil {
			return err
		}
		committed := committedOffsets(info)
		var deletions []samsa.Position
		for _, p := range partitions {
			if _, ok := committed[p.topicPartition()]; ok {
				deletions = append(deletions, samsa.Position{TopicPartition: p.topicPartition(), Offset: -1, Epoch: log.NoEpoch})
			}
		}
		if len(deletions) > 0 {
			if err := c.checkDeletions(info, deletions); err != nil {
				return err
			}
			if err := c.printReset(info, deletions); err != nil {
				return err
			}
			if err := c.confirm("delete these offsets of group %s", info.Name); err != nil {
				return err
			}
		}
		if err := c.wrapChangeError(c.client.Group(info.Name).Commit(c.ctx, deletions...)); err != nil {
			return err
		}
		c.PrintInfo("offsets deleted: %d", len(deletions))
		return nil
	}
}

// checkDeletions saves the question if the cluster is sure to reject the deletions. If the group has
// stopped, it warns of the waiting records that they affect.
func (c *invocation) checkDeletions(info samsa.GroupInfo, deletions []samsa.Position) error {
	deleted := make(map[samsa.TopicPartition]bool)
	for _, d := range deletions {
		deleted[d.TopicPartition] = true
	}
	for _, m := range info.Members {
		if i := slices.IndexFunc(m.Assigned, func(tp samsa.TopicPartition) bool { return deleted[tp] }); i >= 0 {
			return fmt.Errorf("group %q: %w; %s reads %s, so remove that topic from its members, or close them", info.Name, samsa.ErrGroupNotEmpty, m.ID, m.Assigned[i].Topic)
		}
	}
	waiting := 0
	for _, p := range info.Partitions {
		if deleted[p.TopicPartition] {
			count, _ := handlercommit.CountUnfinished(p.Metadata, p.Committed)
			waiting += count
		}
	}
	if waiting > 0 && len(info.Members) == 0 {
		c.Warn("the handlers have %s there, which they will skip unless their Start includes them", textfmt.Plural(waiting, "waiting record"))
	}
	return nil
}
