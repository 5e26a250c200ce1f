package kafka

import "github.com/samsalog/samsa/log"

// A fetchLimit enforces the MaxBytes of a fetch on the partitions of its response, in order. The
// leaders cannot do that, because each sees only a part of the request. librdkafka closes the
// connection if a response is much larger than it has asked for.
type fetchLimit struct {
	remaining  int
	hasRecords bool // some partition has kept a batch
}

// take returns the leading batches of a partition that fit into the response. The first batch of
// the response always fits, so that the client makes progress.
func (f *fetchLimit) take(records []byte) []byte {
	n := len(records)
	if n > f.remaining {
		for n = 0; n < len(records); {
			b, _, err := log.SplitBatch(records[n:])
			if err != nil || n+len(b) > f.remaining && (f.hasRecords || n > 0) {
				break
			}
			n += len(b)
		}
	}
	f.remaining, f.hasRecords = f.remaining-n, f.hasRecords || n > 0
	return records[:n]
}
