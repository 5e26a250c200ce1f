package node

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/internal/metrics"
	"github.com/samsalog/samsa/log"
)

// Work is what a broker has written since it started.
type Work struct {
	Topics   []TopicWork       // in alphabetical order; after 200 topics, all others count as _other
	Produced metrics.Durations // of batches from producers, until the answer
	Flushed  metrics.Durations // of flushes to the disk
}

// TopicWork is what a broker has written as the leader of a topic's partitions. The records of
// internal topics count too.
type TopicWork struct {
	Topic   string
	Records int64
	Bytes   int64 // of their batches, after compression
	Read    int64 // bytes that readers have fetched, likewise
}

// counts are the numbers behind [Work]. The zero value is empty.
type counts struct {
	produced, flushed metrics.Timing
	topics            metrics.Table[string, topicCounts]

	disk      atomic.Pointer[DiskUse] // nil: the disk was not asked, or has not answered
	measuring atomic.Bool             // a worker asks it
}

type topicCounts struct{ records, bytes, read atomic.Int64 }

// wrote counts a batch that a leader has appended.
func (c *counts) wrote(topic string, b log.Batch) {
	t := c.topics.At(topic, metrics.Other)
	t.records.Add(int64(b.Count()))
	t.bytes.Add(int64(len(b)))
}

// sent counts records that a reader has got.
func (c *counts) sent(topic string, bytes int) {
	c.topics.At(topic, metrics.Other).read.Add(int64(bytes))
}

// work returns the numbers of this moment, or nil if nothing was written.
func (c *counts) work() *Work {
	topics := c.topics.All()
	if len(topics) == 0 {
		return nil
	}
	var w Work
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		t := topics[name]
		w.Topics = append(w.Topics, TopicWork{Topic: name, Records: t.records.Load(), Bytes: t.bytes.Load(), Read: t.read.Load()})
	}
	c.produced.AddTo(&w.Produced)
	c.flushed.AddTo(&w.Flushed)
	return &w
}

// Flushing implements [local.FlushTimer].
func (h host) Flushing() (done func()) {
	begun := time.Now()
	return func() { h.r.shared.workers.counts.flushed.Add(time.Since(begun)) }
}
