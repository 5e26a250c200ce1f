package process

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/notbefore"
)

// SourceHeader has the position from which a record was copied to the inbox, as "TOPIC/PARTITION/OFFSET".
const SourceHeader = "samsa-source"

// Copy returns the record for an inbox. It keeps the value, the headers and the time of rec, except for those that would
// delay the copy, or make the inbox reject it.
func Copy(rec *samsa.Record, inbox string, key []byte, now time.Time) samsa.Record {
	source := append(append(make([]byte, 0, len(rec.Topic)+24), rec.Topic...), '/')
	source = strconv.AppendInt(append(strconv.AppendInt(source, int64(rec.Partition), 10), '/'), int64(rec.Offset), 10)
	headers := make([]samsa.Header, 0, len(rec.Headers)+1)
	for _, h := range rec.Headers {
		if h.Key != SourceHeader && h.Key != notbefore.Key {
			headers = append(headers, h)
		}
	}
	out := samsa.Record{Topic: inbox, Key: key, Value: rec.Value, Time: rec.Time, Headers: append(headers, samsa.Header{Key: SourceHeader, Value: source})}
	if out.Time.After(now) || out.Time.UnixMilli() <= 0 {
		out.Time = now
	}
	return out
}

// AtSource returns a record of an inbox with the position from which it was copied. ok is false if another program has
// written it.
func AtSource(rec samsa.Record) (_ samsa.Record, ok bool) {
	i := slices.IndexFunc(rec.Headers, func(h samsa.Header) bool { return h.Key == SourceHeader })
	if i < 0 {
		return rec, false
	}
	topic, rest, _ := strings.Cut(string(rec.Headers[i].Value), "/")
	partitionText, offsetText, _ := strings.Cut(rest, "/")
	partition, partitionErr := strconv.ParseInt(partitionText, 10, 32)
	offset, offsetErr := strconv.ParseInt(offsetText, 10, 64)
	rec.Topic, rec.Partition, rec.Offset = topic, samsa.PartitionID(partition), samsa.Offset(offset)
	return rec, partitionErr == nil && offsetErr == nil
}
