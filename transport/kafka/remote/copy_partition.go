package remote

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"iter"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A partitionCopy copies one partition. The source's records get consecutive offsets in the target.
type partitionCopy struct {
	topic   *topicCopy
	id      partition.PartitionID
	offsets offsetMap

	// Set by scan.
	source, target offsetRange // before this call wrote anything
	resumeAt       log.Offset  // source offset after the last record that the target had
	resumeOffsets  offsetMap   // the state of offsets at that point
	missing        int64       // number of records that follow
	summary        recordSummary

	appended recordDigest // set by appendMissing
}

// An offsetRange is the half-open interval of a partition's offsets.
type offsetRange struct{ start, end log.Offset }

func (r offsetRange) isEmpty() bool { return r.start == r.end }

// scan reads the partition in both clusters, and checks that the target holds a prefix of the
// source. It predicts the translated offsets for the checks that precede the first write.
func (p *partitionCopy) scan(ctx context.Context) (err error) {
	t := p.topic
	if _, p.source.start, p.source.end, err = t.from.Bounds(ctx, t.name, p.id); err != nil {
		return err
	}
	if !t.mustCreate {
		if _, p.target.start, p.target.end, err = t.to.Bounds(ctx, t.name, p.id); err != nil {
			return err
		}
	}
	p.offsets.afterLast = p.target.start
	nextCopied, stop := iter.Pull2(t.to.Range(ctx, t.name, p.id, p.target.start, p.target.end))
	defer stop()
	prefix := prefixMatcher{next: nextCopied, target: p.target, sourceCompacted: t.source.Config.Compact, targetCompacted: t.target.Config.Compact}
	for rec, err := range t.from.Range(ctx, t.name, p.id, p.source.start, p.source.end) {
		if err != nil {
			return sourceReadError(err)
		}
		p.summary.add(&rec.Record)
		at, copied, err := prefix.match(&rec.Record)
		switch {
		case err != nil:
			return err
		case copied:
			p.resumeAt = rec.Offset + 1
		default:
			at = p.target.end + log.Offset(p.missing)
			if p.missing++; p.missing == 1 {
				p.resumeOffsets = p.offsets.clone()
			}
		}
		p.offsets.add(rec.Offset, at)
	}
	p.offsets.finish(p.target.end + log.Offset(p.missing))
	return prefix.finish()
}

// appendMissing appends the records that the target lacks. It translates their offsets again,
// because the source may have been compacted since the scan.
func (p *partitionCopy) appendMissing(ctx context.Context) (err error) {
	t := p.topic
	if p.missing == 0 {
		return nil
	}
	from := max(p.resumeAt, p.source.start)
	if p.target.isEmpty() { // records that have expired since the scan leave no hole
		if _, from, _, err = t.from.Bounds(ctx, t.name, p.id); err != nil {
			return err
		}
	}
	p.offsets = p.resumeOffsets
	w := newAppender(t.to, t.target, p.id, p.target)
	for rec, err := range t.from.Range(ctx, t.name, p.id, from, p.source.end) {
		if err != nil {
			return sourceReadError(err)
		}
		p.offsets.add(rec.Offset, p.targetEnd())
		p.appended.add(&rec.Record)
		if err := w.append(ctx, &rec.Record); err != nil {
			return err
		}
	}
	p.offsets.finish(p.targetEnd())
	if c := t.source.Config; c.Compact && p.appended.count < p.missing && time.Since(t.plannedAt) > tombstoneRetentionOf(c) {
		return errors.New("the source may have removed tombstones of keys that were already copied; " +
			"raise its TombstoneRetention, delete the target topic and create it again")
	}
	return w.flush(ctx)
}

// targetEnd returns the offset after the last record that was copied.
func (p *partitionCopy) targetEnd() log.Offset { return p.target.end + log.Offset(p.appended.count) }

// verify reads the appended records back. scan has already compared the earlier ones.
func (p *partitionCopy) verify(ctx context.Context) error {
	t := p.topic
	_, start, end, err := t.to.Bounds(ctx, t.name, p.id)
	switch {
	case err != nil:
		return err
	case end > p.targetEnd():
		return errOtherWriter
	case end < p.targetEnd():
		return fmt.Errorf("the target has lost records: it ends at offset %d instead of %d; call Copy again", end, p.targetEnd())
	case start > p.target.start:
		return fmt.Errorf("the target has deleted the records before offset %d; create it again with a higher Retention and RetentionBytes", start)
	}
	var stored recordDigest
	for rec, err := range t.to.Range(ctx, t.name, p.id, p.target.end, end) {
		if err != nil {
			return err
		}
		stored.add(&rec.Record)
	}
	if compacted := t.target.Config.Compact && stored.count < p.appended.count; stored != p.appended && !compacted {
		return fmt.Errorf("the target has changed records: %v were written, and %v read back; check its configuration, and create it again", p.appended, stored)
	}
	return nil
}

// checkNoNewRecords returns an error if the source partition has grown since the scan. That
// includes records that are not committed yet.
func (p *partitionCopy) checkNoNewRecords(ctx context.Context) error {
	t := p.topic
	var info partition.InfoResponse
	err := t.from.AskLeader(ctx, t.name, p.id, func(id partition.ID, leader partition.BrokerID) (_ partition.Code, err error) {
		info, err = t.from.Info(ctx, leader, partition.InfoRequest{ID: id})
		return info.Code, err
	})
	if err == nil && info.End != p.source.end {
		return fmt.Errorf("its end moved from offset %d to %d during the copy; stop the producers, and call Copy again", p.source.end, info.End)
	}
	return err
}

func sourceReadError(err error) error {
	if errors.Is(err, partition.OutOfRange) {
		return fmt.Errorf("the source deleted records during the copy; raise its Retention and RetentionBytes, and call Copy again: %w", err)
	}
	return err
}

// A recordDigest is the count and the checksum of a sequence of records, regardless of their
// offsets.
type recordDigest struct {
	count    int64
	checksum uint32
}

func (d *recordDigest) add(rec *log.Record) {
	var buf [binary.MaxVarintLen64]byte
	number := func(n int64) { d.checksum = crc32.Update(d.checksum, crc32.IEEETable, binary.AppendVarint(buf[:0], n)) }
	field := func(b []byte) {
		if b == nil {
			number(-1)
			return
		}
		number(int64(len(b)))
		d.checksum = crc32.Update(d.checksum, crc32.IEEETable, b)
	}
	d.count++
	number(rec.Timestamp)
	field(rec.Key)
	field(rec.Value)
	for _, h := range rec.Headers {
		field([]byte(h.Key))
		field(h.Value)
	}
}

func (d recordDigest) String() string {
	return fmt.Sprintf("%d records with checksum %08x", d.count, d.checksum)
}
