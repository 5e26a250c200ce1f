package kafka

import (
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/batchheader"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Compaction leaves batches without records, and leaders put such batches in the place of markers and
// aborted batches. kafkajs and kafka-go stall on them. The listener therefore drops them and continues
// reading. If a partition ends with them, it sends a transaction marker at the last offset instead:
// clients skip the marker, their position reaches the end, and their lag becomes 0.

// clientSkipsTransactionMarkers reports whether the client hides transaction markers from its
// application. kafka-go's Reader would deliver one as a record. It is the only tested client that
// fetches with version 10 and no session.
func clientSkipsTransactionMarkers(req *kmsg.FetchRequest) bool {
	return req.Version != 10 || req.SessionEpoch != sessionlessEpoch
}

// dropEmptyBatches returns data without its empty batches, and the offset after the last batch in
// data. With allowMarkers, a marker replaces an empty batch that reaches end. Without it, the markers
// in data are dropped too. data is not modified, and is copied only if a batch is dropped.
func dropEmptyBatches(data []byte, end log.Offset, allowMarkers bool) (out []byte, next log.Offset) {
	done := 0 // length of the prefix of data that is dropped or copied
	for pos := 0; pos < len(data); {
		b, _, err := log.SplitBatch(data[pos:])
		if err != nil {
			break // leave it to the client to report the corrupt batch
		}
		if next = b.Next(); b.Count() == 0 || !allowMarkers && b.Control() {
			out, done = append(out, data[done:pos]...), pos+len(b)
			if allowMarkers && next >= end {
				out = append(out, newCommitMarkerBatch(b)...)
			}
		}
		pos += len(b)
	}
	if len(out) == 0 {
		return data[done:], next
	}
	return append(out, data[done:]...), next
}

// newCommitMarkerBatch returns a commit marker without a producer ID, at the last offset of b.
func newCommitMarkerBatch(b log.Batch) log.Batch {
	key := []byte{0, 0, 0, 1} // version 0, commit
	value := make([]byte, 6)  // version 0, coordinator epoch 0
	var builder log.Builder
	builder.Append(b.MaxTimestamp(), key, value, nil)
	m := builder.Build()
	m.Place(b.Last(), b.Epoch())
	batchheader.SetAttributes(m, batchheader.AttrTransactional|batchheader.AttrControl)
	return m
}
