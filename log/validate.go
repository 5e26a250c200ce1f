package log

import (
	"context"
	"fmt"
	"math"

	"github.com/samsalog/samsa/log/batchheader"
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
// timestamp, on which lookups and retention rely, or claims that it is the log append time. keyed
// reports whether every record has a key.
func (l *Log) Validate(ctx context.Context, b Batch, inflated int) (valid Batch, keyed bool, err error) {
	s, err := b.validate(ctx, l.cfg.Memory.decompressionBudget, inflated)
	if err != nil {
		return nil, false, err
	}
	if s.maxTimestamp != b.MaxTimestamp() || b.Attributes()&batchheader.AttrLogAppendTime != 0 {
		b = b.withMaxTimestamp(s.maxTimestamp, b.Attributes()&^batchheader.AttrLogAppendTime)
	}
	return b, s.allRecordsHaveKeys, nil
}

// A batchSummary describes the records of a valid batch.
type batchSummary struct {
	maxTimestamp       int64
	allRecordsHaveKeys bool // every record has a key
}

func (b Batch) validate(ctx context.Context, budget *decompressionBudget, inflated int) (s batchSummary, err error) {
	if err := b.Check(); err != nil {
		return s, err
	}
	switch attrs := b.Attributes(); {
	case attrs&batchheader.AttrTransactional != 0 && b.ProducerID() < 0:
		return s, fmt.Errorf("%w: a transactional batch without a producer ID", ErrUnsupported)
	case attrs&(batchheader.AttrControl|batchheader.AttrDeleteHorizon) != 0:
		return s, corruptBatchError("attributes of a client's batch")
	case b.Count() < 1 || int64(b.Count()) != int64(b.lastOffsetDelta())+1:
		return s, corruptBatchError("counts of a client's batch")
	}
	err = budget.withDecompressedRecords(ctx, b, inflated, func(records []byte) (err error) {
		s, err = checkClientRecords(records, b.Count(), b.BaseTimestamp())
		return err
	})
	return s, err
}

// checkClientRecords validates the decompressed records of a client's batch without allocating.
func checkClientRecords(rest []byte, count int, baseTimestamp int64) (batchSummary, error) {
	s := batchSummary{maxTimestamp: math.MinInt64, allRecordsHaveKeys: true}
	for i := range count {
		body, after, ok := cutRecord(rest)
		if !ok {
			return s, corruptBatchError("record length")
		}
		timestamp, at := varintAt(body, 1)
		delta, at := varintAt(body, at)
		key, at := lengthPrefixedBytesAt(body, at)
		_, at = lengthPrefixedBytesAt(body, at)
		if at < 0 || body[0] != 0 || delta != int64(i) {
			return s, corruptBatchError("record")
		}
		if at != len(body)-1 || body[at] != 0 { // most records have no headers
			if err := checkHeaders(body[at:]); err != nil {
				return s, err
			}
		}
		s.maxTimestamp, s.allRecordsHaveKeys = max(s.maxTimestamp, baseTimestamp+timestamp), s.allRecordsHaveKeys && key != nil
		rest = after
	}
	if len(rest) != 0 {
		return s, corruptBatchError("bytes behind the last record")
	}
	return s, nil
}

// checkHeaders validates the last part of a record, starting at its header count.
func checkHeaders(data []byte) error {
	p := recordParser{unreadBytes: data, wellFormed: true}
	count := p.readHeaderCount()
	if count > MaxHeaders {
		return fmt.Errorf("%w: a record has %d headers; the limit is %d", ErrTooLarge, count, MaxHeaders)
	}
	for range count {
		if p.readBytes() == nil { // a header must have a key
			return corruptBatchError("record")
		}
		p.readBytes()
	}
	if !p.wellFormed || len(p.unreadBytes) != 0 {
		return corruptBatchError("record")
	}
	return nil
}
