package main

import (
	"cmp"
	"fmt"
	"iter"
	"strconv"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/gaps"
)

// consumeOptions selects the records that "consume" reads.
type consumeOptions struct {
	selection
	partition   int // -1 for all partitions
	from, until string
	last        int // 0 unless only the last records are read
	follow      bool
	uncommitted bool
	keyIndex    *gaps.KeyIndex // nil unless an index can serve -key
}

func consumeRecords(f *flagSet) func(*invocation) error {
	var r consumeOptions
	var p recordPrinter
	p.defineFlags(f)
	f.IntVar(&r.partition, "partition", -1, "read only this `partition`; -1 means all")
	f.StringVar(&r.from, "from", "end", "begin at this "+startPositionUsage+"; or an offset, with -partition")
	f.StringVar(&r.until, "until", "", "stop at this `place`, such as now (default: wait for new records)")
	f.IntVar(&r.last, "last", 0, "print the last `number` of records, ordered by time, and stop; -key, -from and -until narrow the choice")
	f.BoolVar(&r.follow, "follow", false, "with -last, go on to wait for new records")
	f.BoolVar(&r.uncommitted, "uncommitted", false, "also print the records of open and aborted transactions")
	return func(c *invocation) (err error) {
		switch {
		case isFlagSet(f, "last") && r.last < 1:
			return cli.UsageError("-last needs a number from 1 on")
		case r.follow && r.until != "":
			return cli.UsageError("-follow waits for new records, and -until stops; give only one of them")
		}
		if r.selection, err = c.findSelection(c.args[0], r.partition); err != nil {
			return err
		}
		if !r.wholeTopic {
			r.partition = int(r.partitions[0].ID())
		}
		if !r.uncommitted {
			r.keyIndex = gaps.OpenKeyIndex(c.interruptCtx, c.client, r.topic.Name(), p.keyFilter, keyIndexTimeout)
		}
		var records iter.Seq2[samsa.Record, error]
		if r.last > 0 {
			if !isFlagSet(f, "from") {
				r.from = "start"
			}
			r.until = cmp.Or(r.until, "end")
			records, err = r.lastRecords(c, p.matchesKey)
		} else {
			records, err = r.records(c)
		}
		if err != nil {
			return err
		}
		if r.until != "" && !r.follow {
			flush := c.BufferOutput()
			defer func() { err = cmp.Or(err, flush()) }()
		}
		read := 0
		for rec, err := range records {
			if err != nil {
				return err
			}
			read++
			c.ShowProgress("records read: %d, up to %s", read, localTime(rec.Time))
			if more, err := p.print(c, toJSONRecord(rec)); !more || err != nil {
				return err
			}
		}
		if p.maxRecords > 0 && c.interruptCtx.Err() != nil {
			return fmt.Errorf("interrupted after %d of %d records", p.printedCount, p.maxRecords)
		}
		return nil
	}
}

// A localTime is formatted only if it is printed.
type localTime time.Time

func (t localTime) String() string { return time.Time(t).Local().Format(time.DateTime) }

// records returns an iterator over the selected records.
func (r *consumeOptions) records(c *invocation) (iter.Seq2[samsa.Record, error], error) {
	if r.until != "" {
		return r.boundedRecords(c)
	}
	if off, ok := r.parseOffset(r.from); ok {
		if r.partition < 0 {
			return nil, errNeedsPartition
		}
		return r.followFromOffset(c, samsa.PartitionID(r.partition), off), nil
	}
	start, err := cli.ParseStartPosition(r.from)
	if err != nil {
		return nil, cli.UsageError("-from: " + err.Error())
	}
	cfg := samsa.ConsumerConfig{Start: start, ReadUncommitted: r.uncommitted}
	for _, p := range r.named() {
		cfg.Partitions = append(cfg.Partitions, p.topicPartition())
	}
	consumer, err := c.client.NewConsumer(cfg) // the client closes it
	if err != nil {
		return nil, err
	}
	return r.followAfterIndex(c, consumer), nil
}

// reader returns the handle with which a partition of the topic is read.
func (r *consumeOptions) reader(id samsa.PartitionID) *samsa.Partition {
	if r.uncommitted {
		return r.topic.Partition(id).ReadUncommitted()
	}
	return r.topic.Partition(id)
}

// resolve is like [invocation.resolveAll] for the selected partitions, but with -uncommitted all
// offsets count as stable.
func (r *consumeOptions) resolve(c *invocation, pos cli.Position) ([]resolvedPosition, error) {
	var readers []namedPartition
	for _, p := range r.partitions {
		readers = append(readers, namedPartition{r.reader(p.ID()), r.topic.Name()})
	}
	all, err := c.resolveAll(pos, readers)
	if r.uncommitted {
		for i := range all {
			all[i].stable = all[i].end
			if pos.IsEnd {
				all[i].offset = all[i].end
			}
		}
	}
	return all, err
}

// warnIfHeldBack tells the user if an open transaction makes the output end early. at is
// the resolved value of until.
func (r *consumeOptions) warnIfHeldBack(c *invocation, until cli.Position, at resolvedPosition, id samsa.PartitionID) {
	if !until.IsOffset && at.offset == at.stable && at.stable < at.end {
		c.Warn("%s/%d is read up to offset %d, where a transaction is open; see samsa transaction list, or add -uncommitted", r.topic.Name(), id, at.stable)
	}
}

var errNeedsPartition = cli.UsageError("an offset needs -partition, because each partition has its own offsets")

func (r *consumeOptions) parseOffset(text string) (samsa.Offset, bool) {
	n, err := strconv.ParseInt(text, 10, 64)
	return samsa.Offset(n), err == nil && n != -1 // -1 is the end, as in Kafka.
}

// parseBound parses text, the value of the named flag.
func (r *consumeOptions) parseBound(name, text string) (cli.Position, error) {
	pos, err := cli.ParsePosition(text)
	switch {
	case err != nil:
		return pos, cli.UsageError(name + ": " + err.Error())
	case pos.IsOffset && r.partition < 0:
		return pos, errNeedsPartition
	}
	return pos, nil
}

// boundedRecords returns an iterator over the records from r.from to r.until, one partition after
// another.
func (r *consumeOptions) boundedRecords(c *invocation) (iter.Seq2[samsa.Record, error], error) {
	from, err := r.resolveInAll(c, "-from", r.from)
	if err != nil {
		return nil, err
	}
	until, err := r.resolveInAll(c, "-until", r.until)
	if err != nil {
		return nil, err
	}
	return func(yield func(samsa.Record, error) bool) {
		for i, p := range r.partitions {
			if from[i] >= until[i] {
				continue
			}
			next, more := r.yieldFromIndex(c, p.ID(), from[i], until[i], yield)
			if !more {
				return
			}
			if next == until[i] {
				continue
			}
			for rec, err := range r.reader(p.ID()).Range(c.interruptCtx, next, until[i]) {
				if !yield(rec, err) {
					return
				}
			}
		}
	}, nil
}

// resolveInAll converts text, the value of the named flag, to an offset in each selected partition.
func (r *consumeOptions) resolveInAll(c *invocation, name, text string) ([]samsa.Offset, error) {
	if off, ok := r.parseOffset(text); ok {
		if r.partition < 0 {
			return nil, errNeedsPartition
		}
		return []samsa.Offset{off}, nil
	}
	pos, err := r.parseBound(name, text)
	if err != nil {
		return nil, err
	}
	resolved, err := r.resolve(c, pos)
	if err != nil {
		return nil, err
	}
	all := make([]samsa.Offset, len(resolved))
	for i, at := range resolved {
		all[i] = at.offset
		if name == "-until" {
			r.warnIfHeldBack(c, pos, at, r.partitions[i].ID())
		}
	}
	return all, nil
}
