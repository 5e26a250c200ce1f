// Package compacttest gives tests a compacted topic without waiting for the broker's compactor.
package compacttest

import (
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
)

// Topic is the name of the compacted topic. It has one partition, whose end offset is End.
const (
	Topic     = "table"
	EndOffset = 13
)

// RemainingOffsets returns the offsets that still have records. There are empty batches before, between and
// after them, and the last batch with a record has lost its final record.
func RemainingOffsets() []int64 { return []int64{3, 6, 8} }

// keysPerBatch lists the keys of each batch. A minus sign marks a tombstone.
var keysPerBatch = []string{"a b", "x", "a", "x", "x", "b", "x", "c x", "x x", "-x"}

// Record returns the record to write at an offset. Its header "n" holds the offset, and a key with
// a leading minus sign makes it a tombstone.
func Record(key string, offset int) samsa.Record {
	key, tombstone := strings.CutPrefix(key, "-")
	rec := samsa.Record{
		Topic:   Topic,
		Key:     []byte(key),
		Headers: []samsa.Header{{Key: "n", Value: []byte(strconv.Itoa(offset))}},
	}
	if !tombstone {
		rec.Value = []byte("value")
	}
	return rec
}

// OpenBrokerWithCompactedTopic returns a broker that has Topic. The broker is closed when the test ends.
func OpenBrokerWithCompactedTopic(t *testing.T) *samsa.Broker {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, cfg := t.Context(), samsa.Config{Dir: t.TempDir()}
	broker, err := samsa.Open(ctx, cfg)
	must(err)
	must(broker.Client().CreateTopic(ctx, samsa.TopicConfig{Name: Topic, Compact: true}))
	must(broker.Close())

	l, _, err := log.Open(log.OS(), filepath.Join(cfg.Dir, Topic+"-0"), log.Config{})
	must(err)
	for i, keys := range keysPerBatch {
		var b log.Builder
		if i%3 != 2 { // compaction keeps the header of a producer's last batch, so these stay as separate empty batches
			b.Identify(int64(i), 0, 0)
		}
		for key := range strings.FieldsSeq(keys) {
			rec := Record(key, int(l.End())+b.Count())
			b.Append(time.Now().UnixMilli(), rec.Key, rec.Value, rec.Headers)
		}
		_, err = l.Append(0, b.Build())
		must(err)
	}
	must(l.Roll())
	_, err = l.Flush()
	must(err)
	for _, days := range []int{1, 3} { // the second pass removes the tombstone
		_, err = l.Compact(ctx, time.Now().AddDate(0, 0, days), log.CompactConfig{UpTo: EndOffset})
		must(err)
	}
	must(l.Close())

	broker, err = samsa.Open(ctx, cfg)
	must(err)
	t.Cleanup(func() { must(broker.Close()) })
	must(broker.Client().EnsureTopic(ctx, samsa.TopicConfig{Name: Topic})) // waits for a leader
	return broker
}
