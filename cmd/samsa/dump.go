package main

import (
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/journal"
	"github.com/samsalog/samsa/log"
)

func dumpRecords(f *flagSet) func(*invocation) error {
	var p recordPrinter
	p.defineFlags(f)
	start := f.String("from", "0", "begin at this `offset`, or at start (earliest)")
	return func(c *invocation) error {
		from, err := strconv.ParseInt(*start, 0, 64)
		if at, bad := parseStartPosition(*start); err != nil && (bad != nil || at != samsa.StartEarliest) {
			return cli.UsageError(fmt.Sprintf("-from: %q is not an offset; give a number, or start", *start))
		}
		c.warnOctal("from", *start)
		if info, err := os.Stat(c.args[0]); err == nil && info.Mode().IsRegular() {
			path, err := filepath.Abs(c.args[0])
			if err != nil {
				return err
			}
			return p.printLogRecords(c, filepath.Dir(path), "", segmentRecords(c.args[0], log.Offset(from)))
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
		err = p.printLogRecords(c, c.args[0], fmt.Sprintf(" of %d", l.End()), logRecords(l, log.Offset(from)))
		if err == nil && damage != nil {
			err = cli.ProblemFoundError(fmt.Sprintf("records from offset %d on may be missing, because the broker's journal is lost or damaged: %v", l.End(), damage))
		}
		return err
	}
}

// printLogRecords prints records from the partition directory dir. The progress line ends with total.
func (p *recordPrinter) printLogRecords(c *invocation, dir, total string, records iter.Seq2[log.Record, error]) error {
	topic, partition := partitionFromDirName(dir)
	for r, err := range records {
		if err != nil {
			return err
		}
		c.ShowProgress("offset %d%s", r.Offset, total)
		rec := samsa.Record{Topic: topic, Partition: partition, Offset: r.Offset, Time: time.UnixMilli(r.Timestamp), Key: r.Key, Value: r.Value, Headers: r.Headers}
		if more, err := p.print(c, toJSONRecord(rec)); !more || err != nil || c.interruptCtx.Err() != nil {
			return err
		}
	}
	return nil
}

// logRecords returns an iterator over the records of a log, starting at offset from.
func logRecords(l *log.Log, from log.Offset) iter.Seq2[log.Record, error] {
	return func(yield func(log.Record, error) bool) {
		var data []byte
		var err error
		from := max(from, l.FirstUndeletedOffset())
		for at := from; at < l.End(); {
			if len(data) == 0 {
				data, err = l.Read(at, l.End(), 1<<20)
			}
			var b log.Batch
			if err == nil {
				b, data, err = log.SplitBatch(data)
			}
			if err != nil {
				yield(log.Record{}, err)
				return
			}
			for r, err := range b.Records() {
				if (err != nil || r.Offset >= from) && !yield(r, err) {
					return
				}
			}
			at = b.Next()
		}
	}
}

// partitionFromDirName returns the partition that a directory is named after.
func partitionFromDirName(dir string) (string, samsa.PartitionID) {
	name, _, _ := strings.Cut(filepath.Base(filepath.Clean(dir)), "~")
	if at := strings.LastIndexByte(name, '-'); at > 0 {
		if n, err := strconv.ParseInt(name[at+1:], 10, 32); err == nil {
			return name[:at], samsa.PartitionID(n)
		}
	}
	return name, 0
}
