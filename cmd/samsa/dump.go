package main

import (
	"cmp"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/osfile"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/journal"
)

func dumpRecords(f *flagSet) func(*invocation) error {
	var p recordPrinter
	p.defineFlags(f)
	start := f.String("from", "0", "begin at this `offset`, or at start (earliest)")
	return func(c *invocation) error {
		from, err := cli.ParseInt(*start, 64)
		if at, bad := cli.ParseStartPosition(*start); err != nil && (bad != nil || at != samsa.StartEarliest) {
			return cli.UsageError(fmt.Sprintf("-from: %q is not an offset; give a number, or start", *start))
		}
		if info, err := os.Stat(c.args[0]); err == nil && info.Mode().IsRegular() {
			path, err := filepath.Abs(c.args[0])
			if err != nil {
				return err
			}
			return p.printLogRecords(c, filepath.Dir(path), "", log.Offset(from), segmentBatches(c.args[0], log.Offset(from)))
		}
		if err := checkPartitionDir(c.args[0]); err != nil {
			return err
		}
		var damage *journal.Damage
		l, _, err := log.View(journal.FS{FS: log.OS(), OnPreview: func(r journal.Result) { damage = r.Damage }}, c.args[0], log.Config{})
		if err != nil {
			return err
		}
		defer l.Close() //nolint:errcheck // the log is read-only
		first := max(log.Offset(from), l.FirstUndeletedOffset())
		err = p.printLogRecords(c, c.args[0], fmt.Sprintf(" of %d", l.End()), first, logBatches(l, first))
		if err == nil && damage != nil {
			err = cli.ProblemFoundError(fmt.Sprintf("records from offset %d on may be missing, because the broker's journal is lost or damaged: %v", l.End(), damage))
		}
		return err
	}
}

// printLogRecords prints the records of batches from the partition directory dir, starting at offset
// from. The progress line ends with total.
func (p *recordPrinter) printLogRecords(c *invocation, dir, total string, from log.Offset, batches iter.Seq2[log.Batch, error]) (err error) {
	flush := c.BufferOutput()
	defer func() { err = cmp.Or(err, flush()) }()
	topic, partition := partitionFromDirName(dir)
	markers := markerIndex{batches: batches}
	for b, err := range batches {
		if err != nil {
			return err
		}
		transaction := markers.transactionOf(b)
		for r, err := range b.Records() {
			if err != nil {
				return err
			}
			if r.Offset < from {
				continue
			}
			if c.interruptCtx.Err() != nil {
				return fmt.Errorf("interrupted before offset %d, so the dump is incomplete", r.Offset)
			}
			c.ShowProgress("offset %d%s", r.Offset, total)
			rec := toJSONRecord(samsa.Record{Topic: topic, Partition: partition, Offset: r.Offset, Time: time.UnixMilli(r.Timestamp), Key: r.Key, Value: r.Value, Headers: r.Headers})
			if rec.Transaction = transaction; b.Control() {
				rec.Key, rec.Value = nil, nil
			}
			if more, err := p.print(c, rec); !more || err != nil {
				return err
			}
		}
	}
	return nil
}

// logBatches returns an iterator over the batches of a log, starting at offset from.
func logBatches(l *log.Log, from log.Offset) iter.Seq2[log.Batch, error] {
	return func(yield func(log.Batch, error) bool) {
		var data []byte
		var err error
		for at := from; at < l.End(); {
			if len(data) == 0 {
				data, err = l.Read(at, l.End(), 1<<20)
			}
			var b log.Batch
			if err == nil {
				b, data, err = log.SplitBatch(data)
			}
			if !yield(b, err) || err != nil {
				return
			}
			at = b.Next()
		}
	}
}

// partitionFromDirName returns the partition that a directory is named after.
func partitionFromDirName(dir string) (string, samsa.PartitionID) {
	name, _, _ := strings.Cut(osfile.UnescapeName(filepath.Base(filepath.Clean(dir))), "~")
	if topic, number, ok := strings.CutLast(name, "-"); ok && topic != "" {
		if n, err := strconv.ParseInt(number, 10, 32); err == nil {
			return topic, samsa.PartitionID(n)
		}
	}
	return name, 0
}
