package main

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/internal/cli"
)

// A recordDeletion moves the log start offset of a partition from Start to New.
type recordDeletion struct {
	samsa.TopicPartition
	Start, New, End samsa.Offset
}

func deleteRecords(f *flagSet) func(*invocation) error {
	before := f.String("before", "", "delete the records before this "+startPositionUsage+"; or an offset, for one partition")
	partition := f.Int("partition", -1, "delete only from this `partition`; -1 means all")
	return func(c *invocation) error {
		if *before == "" {
			return cli.UsageError("which records? Give -before with an offset, a time, or end")
		}
		pos, err := cli.ParsePosition(*before)
		if err != nil {
			return cli.UsageError("-before: " + err.Error())
		}
		s, err := c.findUnambiguousSelection(c.args[0], *partition)
		if err != nil {
			return err
		}
		if pos.IsOffset && len(s.partitions) > 1 {
			return offsetNeedsPartitionError("-before", pos.Offset)
		}
		plan, err := c.planRecordDeletions(s, pos)
		if err != nil {
			return err
		}
		if len(plan) == 0 {
			c.PrintInfo("there are no records before %s", *before)
			return nil
		}
		var count samsa.Offset // an upper bound, because compaction leaves gaps
		for _, d := range plan {
			count += d.New - d.Start
		}
		err = cli.PrintList(&c.Console, plan, []any{"PARTITION", "START", "NEW START", "END"}, func(d recordDeletion) []any {
			return []any{formatPartition(d.TopicPartition), d.Start, d.New, d.End}
		})
		if err != nil {
			return err
		}
		if err := c.confirm("delete up to %d records of topic %s for good", count, s.topic.Name()); err != nil {
			return err
		}
		return c.applyRecordDeletions(s.topic, plan)
	}
}

// applyRecordDeletions reports each deletion that succeeds, and stops after a batch with a failure.
func (c *invocation) applyRecordDeletions(topic *samsa.Topic, plan []recordDeletion) error {
	done := 0
	for batch := range slices.Chunk(plan, parallel.MaxRequests) {
		c.resetTimeout()
		starts := make([]samsa.Offset, len(batch))
		errs := make([]error, len(batch))
		parallel.ForEach(len(batch), parallel.MaxRequests, func(i int) {
			starts[i], errs[i] = topic.Partition(batch[i].Partition).DeleteBefore(c.ctx, batch[i].New)
		})
		for i, d := range batch {
			if errs[i] != nil {
				continue
			}
			done++
			if starts[i] < d.New {
				c.Warn("%s keeps offsets %d to %d, because only whole batches are deleted until all brokers are upgraded", formatPartition(d.TopicPartition), starts[i], d.New-1)
			}
			c.PrintInfo("%s starts at offset %d", formatPartition(d.TopicPartition), starts[i])
		}
		if err := cmp.Or(errs...); err != nil {
			return fmt.Errorf("after %d of %d partitions: %w", done, len(plan), c.wrapChangeError(err))
		}
	}
	return nil
}

// planRecordDeletions resolves the position to offsets, so that records that arrive during the
// confirmation are kept. It omits partitions with nothing to delete.
func (c *invocation) planRecordDeletions(s selection, before cli.Position) (plan []recordDeletion, err error) {
	partitions := s.named()
	resolved, err := c.resolveAll(before, partitions)
	if err != nil {
		return nil, err
	}
	for i, p := range partitions {
		at := resolved[i]
		if at.offset > at.end {
			return nil, fmt.Errorf("%s ends at offset %d; to delete all its records, give -before end", p, at.end)
		}
		if at.offset > at.start {
			plan = append(plan, recordDeletion{p.topicPartition(), at.start, at.offset, at.end})
		}
	}
	return plan, nil
}
