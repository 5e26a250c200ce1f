package log

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
)

// MaxHeaders is the maximum number of headers in a new record. It exists because an empty header
// takes 2 bytes in a batch but 40 once decoded. Readers apply no limit, so stored records with more
// headers remain readable.
const MaxHeaders = 1 << 16

// Validate is like [Batch.CheckRecordsWithin] for a batch that is to be appended to l.
// Decompression waits for the budget of the log's [Memory] until ctx is done. Validate is safe for
// concurrent use.
//
// It returns the batch to append: b, or a corrected copy if the header misstates the maximum
// timestamp, on which lookups and retention rely. keyed reports whether every record has a key.
func (l *Log) Validate(ctx context.Context, b Batch, inflated int) (valid Batch, keyed bool, err error) {
	s, err := b.validate(ctx, l.cfg.Memory.inflateBudget, inflated)
	if err != nil {
		return nil, false, err
	}
	if s.maxTimestamp != b.MaxTimestamp() && b.Attributes()&attrAppendTime == 0 {
		b = slices.Clone(b)
		binary.BigEndian.PutUint64(b[atMaxTimestamp:], uint64(s.maxTimestamp))
		binary.BigEndian.PutUint32(b[atCRC:], checksum(b[atAttrs:]))
	}
	return b, s.keyed, nil
}

// A batchSummary describes the records of a valid batch.
type batchSummary struct {
	maxTimestamp int64
	keyed        bool // every record has a key
}

func (b Batch) validate(ctx context.Context, budget *inflateBudget, inflated int) (s batchSummary, err error) {
	if err := b.Check(); err != nil {
		return s, err
	}
	switch attrs := b.Attributes(); {
	case attrs&attrTransactional != 0:
		return s, fmt.Errorf("%w: transactions", ErrUnsupported)
	case attrs&(attrControl|attrDeleteHorizon) != 0:
		return s, badBatch("attributes of a client's batch")
	case b.Count() < 1 || int64(b.Count()) != int64(b.lastDelta())+1:
		return s, badBatch("counts of a client's batch")
	}
	err = budget.withRecords(ctx, b, inflated, func(records []byte) (err error) {
		s, err = checkClientRecords(records, b.Count(), b.BaseTimestamp())
		return err
	})
	return s, err
}

// checkClientRecords validates the decompressed records of a client's batch without allocating.
func checkClientRecords(rest []byte, count int, baseTimestamp int64) (batchSummary, error) {
	s := batchSummary{maxTimestamp: math.MinInt64, keyed: true}
	for i := range count {
		body, after, ok := cutRecord(rest)
		if !ok {
			return s, badBatch("record length")
		}
		timestamp, at := varintAt(body, 1)
		delta, at := varintAt(body, at)
		key, at := bytesAt(body, at)
		_, at = bytesAt(body, at)
		if at < 0 || body[0] != 0 || delta != int64(i) {
			return s, badBatch("record")
		}
		if at != len(body)-1 || body[at] != 0 { // most records have no headers
			if err := checkHeaders(body[at:]); err != nil {
				return s, err
			}
		}
		s.maxTimestamp, s.keyed = max(s.maxTimestamp, baseTimestamp+timestamp), s.keyed && key != nil
		rest = after
	}
	if len(rest) != 0 {
		return s, badBatch("bytes behind the last record")
	}
	return s, nil
}

// checkHeaders validates the last part of a record, starting at its header count.
func checkHeaders(data []byte) error {
	p := recordParser{rest: data, ok: true}
	count := p.count()
	if count > MaxHeaders {
		return fmt.Errorf("%w: a record has %d headers; the limit is %d", ErrTooLarge, count, MaxHeaders)
	}
	for range count {
		if p.bytes() == nil { // a header must have a key
			return badBatch("record")
		}
		p.bytes()
	}
	if !p.ok || len(p.rest) != 0 {
		return badBatch("record")
	}
	return nil
}
