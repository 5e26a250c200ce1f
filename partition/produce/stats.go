package produce

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/internal/base/metrics"
)

// Other is the topic name under which statistics are counted once 200 topics have their own.
const Other = metrics.Other

// Durations is a latency histogram: Buckets[i] counts durations up to Bound(i), and Sum adds them up.
type Durations = metrics.Durations

// Stats summarizes the records that producers have sent since they were created.
type Stats struct {
	Topics []TopicStats // sorted by name; topics beyond the first 200 are counted as [Other]
	Took   Durations    // batch latency, from the first record to the result
}

// TopicStats summarizes the records sent to one topic. Records for topics that do not exist are
// counted as failed under the empty topic name.
type TopicStats struct {
	Topic   string
	Records int64 // acknowledged records
	Bytes   int64 // size of the acknowledged batches, after compression
	Failed  int64 // records that are not in the log
	Unknown int64 // records that may be in the log
}

// Counts accumulates the statistics of one or more producers. The zero value is ready to use.
type Counts struct {
	topics  metrics.Table[string, topicCounts]
	latency metrics.Timing

	failuresWithCallback    failureTracker // failed records that were accepted and have a Receiver
	failuresWithoutCallback failureTracker // failed records without a Receiver
}

type topicCounts struct{ records, bytes, failed, unknown atomic.Int64 }

// Prune drops the counters of the obsolete topics.
func (c *Counts) Prune(obsolete func(topic string) bool) { metrics.Prune(&c.topics, obsolete) }

// Total returns the sum of the given counts, or nil if they contain no topics.
func Total(all ...*Counts) *Stats {
	var s Stats
	topics := make(map[string]TopicStats)
	for _, c := range all {
		for name, n := range c.topics.All() {
			t := topics[name]
			t.Topic = name
			t.Records += n.records.Load()
			t.Bytes += n.bytes.Load()
			t.Failed += n.failed.Load()
			t.Unknown += n.unknown.Load()
			topics[name] = t
		}
		c.latency.AddTo(&s.Took)
	}
	if len(topics) == 0 {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		s.Topics = append(s.Topics, topics[name])
	}
	return &s
}

// Buffered returns the size in bytes of the records that have no result yet.
func (p *Producer) Buffered() int {
	p.memoryBudget.mu.Lock()
	defer p.memoryBudget.mu.Unlock()
	return p.memoryBudget.pendingBytes()
}

// countResults adds the records of b to the statistics, and returns the age of the batch.
func (q *partitionQueue) countResults(now time.Time, b *batch, out batchOutcome) time.Duration {
	age := now.Sub(b.deadline) + q.producer.cfg.DeliveryTimeout
	n, sent := q.topic.counts, b.sendableRecordCount()
	if b.rejectedRecordCount > 0 || out.err != nil {
		q.producer.cfg.Counts.countDroppedRecords(b, out)
		n.failed.Add(int64(b.rejectedRecordCount))
	}
	if sent == 0 {
		return age
	}
	switch {
	case out.err == nil:
		n.records.Add(int64(sent))
		n.bytes.Add(int64(len(b.encoded)))
	case out.err.Unknown:
		n.unknown.Add(int64(sent))
	default:
		n.failed.Add(int64(sent))
	}
	q.producer.cfg.Counts.latency.Add(age)
	return age
}

// countRejectedRecords counts n records that failed before they were added to a batch, and returns
// their error.
func (q *partitionQueue) countRejectedRecords(n int, err error) error {
	q.topic.counts.failed.Add(int64(n))
	return q.wrapError(err)
}

// countFailuresWithoutPartition counts failed records that were never assigned a partition. Unknown
// topics share the empty name, so that arbitrary names cannot exhaust memory.
func (p *Producer) countFailuresWithoutPartition(recs ...Record) {
	for i := range recs {
		name := recs[i].Topic
		if p.topics.Load().find(name) == nil {
			name = ""
		}
		p.cfg.Counts.topics.At(name, Other).failed.Add(1)
	}
}
