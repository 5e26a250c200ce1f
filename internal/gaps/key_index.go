package gaps

import (
	"context"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
)

// A KeyIndex skips the records of all keys but one, in a topic with KeyHistory.
//
// It is only a shortcut for a scan of committed records. Its methods return no errors, but the
// offset at which they stopped, and the caller scans the rest. So errors are those of the scan, and
// a search also works while the index is being rebuilt. A nil KeyIndex leaves everything to the scan.
//
// The offset ranges must lie between the partition's start and its stable offset.
type KeyIndex struct {
	router    *cluster.Router
	topic     string
	topicID   partition.UUID
	key       []byte
	partition samsa.PartitionID // the only one that can have records of the key
	timeout   time.Duration     // of each request
}

// OpenKeyIndex returns nil if key is nil, the topic has no KeyHistory, the client may not read it,
// or the key's partition does not respond within the timeout.
func OpenKeyIndex(ctx context.Context, client *samsa.Client, topic string, key []byte, timeout time.Duration) *KeyIndex {
	router := unexported.Router(client)
	t, _ := router.View.Topic(topic)
	if key == nil || !t.Config.KeyHistory {
		return nil
	}
	x := &KeyIndex{router: router, topic: topic, topicID: t.ID, key: key, timeout: timeout}
	x.partition, _ = t.Config.KeyHash.Partition(key, len(t.Partitions))

	// Other partitions are skipped without a request, so an empty one checks the permission.
	if _, _, err := x.readPage(ctx, 0, 0); err != nil {
		return nil
	}
	return x
}

// Forward yields the key's records in [from, to) of partition p, oldest first. It returns the start
// of the range that remains, and false if yield did.
func (x *KeyIndex) Forward(ctx context.Context, p samsa.PartitionID, from, to samsa.Offset, yield func(samsa.Record) bool) (samsa.Offset, bool) {
	if x != nil && p != x.partition {
		return max(from, to), true
	}
	for x != nil && from < to {
		recs, next, err := x.readPage(ctx, from, to)
		if err != nil || next <= from {
			break
		}
		for _, rec := range recs {
			if !yield(rec) {
				return rec.Offset + 1, false
			}
		}
		from = next
	}
	return from, true
}

// Backward is like Forward, but yields the newest record first, and returns the end of the range
// that remains.
func (x *KeyIndex) Backward(ctx context.Context, p samsa.PartitionID, from, to samsa.Offset, yield func(samsa.Record) bool) (samsa.Offset, bool) {
	if x != nil && p != x.partition {
		return min(from, to), true
	}
	// The index is read forward. If one response cannot hold the whole history, the window at the
	// end of the range shrinks until it does, so the newest records do not cost all earlier ones.
	for window := to - from; x != nil && from < to; {
		window = min(window, to-from)
		begin := to - window
		recs, next, err := x.readPage(ctx, begin, to)
		if err != nil || next <= begin {
			break
		}
		if next < to {
			window = min(next-begin, window/2)
			continue
		}
		for _, rec := range slices.Backward(recs) {
			if !yield(rec) {
				return rec.Offset, false
			}
		}
		to = begin
		window *= 2
	}
	return to, true
}

// TopicDeleted reports whether the topic has been deleted, and perhaps recreated, since x was opened.
func (x *KeyIndex) TopicDeleted() bool {
	t, _ := x.router.View.Topic(x.topic)
	return t.ID != x.topicID
}

// readPage returns the key's records in [from, next), where next is at most to.
func (x *KeyIndex) readPage(ctx context.Context, from, to samsa.Offset) (recs []samsa.Record, next samsa.Offset, _ error) {
	ctx, cancel := context.WithTimeout(ctx, x.timeout)
	defer cancel()
	resp, err := x.router.Keys().ReadHistoryPage(ctx, x.topic, x.key, from, to)
	if err != nil {
		return nil, from, err
	}
	for _, r := range resp.Records {
		recs = append(recs, samsa.Record{
			Topic: x.topic, Partition: x.partition, Offset: r.Offset, Epoch: r.Epoch,
			Time: time.UnixMilli(r.Timestamp), Key: x.key, Value: r.Value, Headers: r.Headers,
		})
	}
	return recs, resp.Next, nil
}
