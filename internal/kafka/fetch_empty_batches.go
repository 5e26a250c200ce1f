package kafka

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/samsalog/samsa/log"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Compaction leaves batches without records, on which kafkajs and kafka-go stall. So the listener
// drops them and reads on. If a partition ends with them, it sends a transaction marker at the last
// offset instead: clients skip it, their position reaches the high watermark, and their lag is 0.

// skipsMarkers reports whether the client hides markers from its application. kafka-go's Reader would
// deliver one as a record. It is the only tested client that fetches with version 10 and no session.
func skipsMarkers(r *kmsg.FetchRequest) bool { return r.Version != 10 || r.SessionEpoch != noSession }

// dropEmpty returns data without its empty batches, and the offset after the last batch of data. If
// mark is true, a marker replaces an empty batch that ends at high. data is not modified, and is
// copied only if it has an empty batch.
func dropEmpty(data []byte, high log.Offset, mark bool) (kept []byte, next log.Offset) {
	done := 0 // bytes of data that are dropped, or copied to kept
	for at := 0; at < len(data); {
		b, _, err := log.SplitBatch(data[at:])
		if err != nil {
			break // the client reports it
		}
		if next = b.Next(); b.Count() == 0 {
			kept, done = append(kept, data[done:at]...), at+len(b)
			if mark && next >= high {
				kept = append(kept, marker(b)...)
			}
		}
		at += len(b)
	}
	if len(kept) == 0 {
		return data[done:], next
	}
	return append(kept, data[done:]...), next
}

// marker returns a commit marker without a producer, at the last offset of b.
func marker(b log.Batch) log.Batch {
	const atCRC, atAttributes = 17, 21 // in a batch's header
	key := []byte{0, 0, 0, 1}          // version 0, commit
	value := make([]byte, 6)           // version 0, coordinator epoch 0
	var builder log.Builder
	builder.Append(b.MaxTimestamp(), key, value, nil)
	m := builder.Build()
	m.Place(b.Last(), b.Epoch())
	binary.BigEndian.PutUint16(m[atAttributes:], attrTransactional|attrControl)
	binary.BigEndian.PutUint32(m[atCRC:], crc32.Checksum(m[atAttributes:], crc32.MakeTable(crc32.Castagnoli)))
	return m
}
