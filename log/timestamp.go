package log

import (
	"context"
	"encoding/binary"
	"slices"

	"github.com/samsalog/samsa/log/batchheader"
)

// WithAppendTime returns a copy of b whose records all have the timestamp t, in milliseconds since
// the Unix epoch. As in Kafka, only the header changes: it marks the maximum timestamp as the log
// append time, which readers then use instead of the timestamps in the records.
func (b Batch) WithAppendTime(t int64) Batch {
	return b.withMaxTimestamp(t, b.Attributes()|batchheader.AttrLogAppendTime)
}

// withMaxTimestamp returns a copy of b with the given header fields and a new checksum.
func (b Batch) withMaxTimestamp(t int64, attrs uint16) Batch {
	b = slices.Clone(b)
	binary.BigEndian.PutUint16(b[batchheader.AttributesPos:], attrs)
	binary.BigEndian.PutUint64(b[batchheader.MaxTimestampPos:], uint64(t))
	batchheader.UpdateChecksum(b)
	return b
}

// TimestampOfOriginal returns the maximum timestamp with which a batch was first appended, if
// [Log.CheckProducer] or [Log.FindOriginal] reports it as a duplicate. It is safe for concurrent use.
func (l *Log) TimestampOfOriginal(duplicate Batch) (t int64, ok bool) {
	if original := l.searchOriginal(duplicate); original != nil {
		return original.MaxTimestamp(), true
	}
	l.producers.mu.Lock()
	defer l.producers.mu.Unlock()
	if i, known := l.producers.indexOf(duplicate.ProducerID()); known {
		if original := l.producers.entries[i].findOriginal(duplicate); original != nil {
			return original.timestamp, true
		}
	}
	return 0, false
}

// HasTimestampBefore reports whether a record of b, which must have passed [Log.Validate], has a
// timestamp before t. It ignores -1, which means that a record has no timestamp. Like Validate, it
// waits for decompression memory until ctx is done, and is safe for concurrent use.
func (l *Log) HasTimestampBefore(ctx context.Context, b Batch, t int64) (bool, error) {
	for rec, err := range l.cfg.Memory.Keys(ctx, b) {
		if err != nil || rec.Timestamp < t && rec.Timestamp != -1 {
			return err == nil, err
		}
	}
	return false, nil
}
