package main

import (
	"fmt"

	"github.com/samsalog/samsa"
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
		pos, err := parsePosition(*before)
		if err != nil {
			return cli.UsageError("-before: " + err.Error())
		}
		s, err := c.findUnambiguousSelection(c.args[0], *partition)
		if err != nil {
			return err
		}
		if pos.isOffset && len(s.partitions) > 1 {
			return offsetNeedsPartitionError("-before", pos.offset)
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
		for i, d := range plan {
			c.resetTimeout()
			start, err := s.topic.Partition(d.Partition).DeleteBefore(c.ctx, d.New)
			if err != nil {
				return fmt.Errorf("after %d of %d partitions: %w", i, len(plan), c.wrapChangeError(err))
			}
			if start < d.New {
				c.Warn("%s keeps offsets %d to %d, because only whole batches are deleted until all brokers are upgraded", formatPartition(d.TopicPartition), start, d.New-1)
			}
			c.PrintInfo("%s starts at offset %d", formatPartition(d.TopicPartition), start)
		}
		return nil
	}
}

// planRecordDeletions resolves the position to offsets, so that records that arrive during the
// confirmation are kept. It omits partitions with nothing to delete.
func (c *invocation) planRecordDeletions(s selection, before position) (plan []recordDeletion, err error) {
	for _, p := range s.named() {
		c.resetTimeout()
		at, err := before.resolve(c.ctx, p)
		if err != nil {
			return nil, err
		}
		if at.offset > at.end {
			return nil, fmt.Errorf("%s ends at offset %d; to delete all its records, give -before end", p, at.end)
		}
		if at.offset > at.start {
			plan = append(plan, recordDeletion{p.topicPartition(), at.start, at.offset, at.end})
		}
	}
	return plan, nil
}
