package logread

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

var errTruncated = errors.New("the log has lost records while it was being read")

// A Tail is the position of a reader that keeps a summary of a log, and updates it from time to time. It detects
// whether the log has lost records that the summary reflects, as in an unclean election or a restore. It does not
// detect that compaction has removed an unread tombstone.
type Tail struct {
	log         Reader
	followsName bool // a recreated topic is no error
	next        log.Offset
	last        recordIdentity // of the latest record read

	// The log of this leader has the records read.
	cluster partition.UUID
	epoch   log.Epoch
	hasRead bool
}

// A recordIdentity differs between two records that a log has had at one offset.
type recordIdentity struct {
	offset    log.Offset
	epoch     log.Epoch
	timestamp int64
	keySum    uint32
}

func identityOf(rec *log.Record, epoch log.Epoch) recordIdentity {
	return recordIdentity{rec.Offset, epoch, rec.Timestamp, crc32.ChecksumIEEE(rec.Key)}
}

// NewTail returns a position before the first record of the partition of l.
func NewTail(l Reader) *Tail { return &Tail{log: l} }

// NewTailByName is like [NewTail], but starts over if the topic is recreated.
func NewTailByName(router *cluster.Router, topic string, p partition.PartitionID) *Tail {
	return &Tail{log: Reader{Router: router, Topic: topic, ID: partition.ID{Partition: p}}, followsName: true}
}

// Position returns the partition, and the next offset to read.
func (t *Tail) Position() Position { return Position{t.log.ID, t.next} }

// Rewind makes the next [Tail.Resume] start over.
func (t *Tail) Rewind() { t.hasRead = false }

// Resume must precede each series of reads. If continues is false, the tail has moved to the start of the log,
// and the caller must discard its summary.
func (t *Tail) Resume(ctx context.Context) (info partition.InfoResponse, continues bool, err error) {
	cluster := t.log.Router.View.Cluster()
	id, info, err := t.log.Router.LeaderInfo(ctx, t.log.Topic, t.log.ID.Partition)
	if err != nil {
		return info, false, err
	}
	if t.followsName && id != t.log.ID {
		t.log.ID = id
		t.Rewind()
	}
	continues = t.hasRead && info.Start <= t.next && t.next <= info.HighWatermark
	if continues && (cluster != t.cluster || info.Epoch != t.epoch || info.Epoch == log.NoEpoch) {
		if continues, err = t.hasLastRecord(ctx, info.Start); err != nil {
			return info, false, err
		}
		t.next = t.last.offset + 1 // the markers after it may have been lost
	}
	if !continues {
		t.next, t.hasRead = info.Start, false
	}
	t.cluster, t.epoch = cluster, info.Epoch
	return info, continues, nil
}

func (t *Tail) hasLastRecord(ctx context.Context, start log.Offset) (bool, error) {
	if t.last.offset < start {
		return false, nil
	}
	l := t.log // RecordAt caches a batch
	rec, err := l.RecordAt(ctx, t.last.offset)
	if errors.Is(err, ErrCompacted) {
		return false, nil
	}
	return identityOf(&rec, l.Epoch) == t.last, err
}

// Read visits the unread records below end, which the log must have had at the time of Resume. It waits for the
// transactions that are open among them. It fails if one fetch takes longer than fetchTimeout, unless that is 0.
func (t *Tail) Read(ctx context.Context, end log.Offset, fetchTimeout time.Duration, visit func(*log.Record)) error {
	for t.next < end {
		if err := t.readOneFetch(ctx, end, fetchTimeout, visit); err != nil {
			return err
		}
	}
	return nil
}

func (t *Tail) readOneFetch(ctx context.Context, end log.Offset, timeout time.Duration, visit func(*log.Record)) error {
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	defer func() { t.next = min(t.next, end) }() // the batches from end on have not been validated
	for rec, err := range t.log.Fetch(ctx, &t.next, ScanBytes) {
		switch {
		case err != nil:
			return err
		case rec.Offset >= end:
			t.next = end
			return nil
		case t.epoch != log.NoEpoch && t.log.Epoch > t.epoch:
			t.Rewind()
			return fmt.Errorf("topic %q: %w", t.log.Topic, errTruncated)
		}
		t.last, t.hasRead = identityOf(rec, t.log.Epoch), true
		visit(rec)
	}
	return nil
}
