package produce

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/internal/metrics"
)

// Other is the topic name under which statistics are counted once 200 topics have their own.
const Other = metrics.Other

// Durations is a latency histogram: Buckets[i] counts durations up to Bound(i), and Sum adds them up.
type Durations = metrics.Durations

// Stats is what producers have sent since they were made.
type Stats struct {
	Topics []TopicStats // in alphabetical order; after 200 topics, all others count as [Other]
	Took   Durations    // of batches, from their first record to their result
}

// TopicStats is what producers have sent to one topic. Records that were sent to a topic that does
// not exist count as failed for the topic without a name.
type TopicStats struct {
	Topic   string
	Records int64 // acknowledged
	Bytes   int64 // of their batches, after compression
	Failed  int64 // records that are not in the log
	Unknown int64 // records that may be in the log
}

// Counts adds up what producers send. Several producers may share it. The zero value is empty.
type Counts struct {
	topics metrics.Table[string, topicCounts]
	took   metrics.Timing

	dropped    lossLedger // accepted records with a Receiver
	unreported lossLedger // records without one
}

type topicCounts struct{ records, bytes, failed, unknown atomic.Int64 }

// Total adds up counts. It returns nil if there are no topics in them.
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
		c.took.AddTo(&s.Took)
	}
	if len(topics) == 0 {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		s.Topics = append(s.Topics, topics[name])
	}
	return &s
}

// Counts returns the counts that p adds to.
func (p *Producer) Counts() *Counts { return p.cfg.Counts }

// Buffered returns the bytes of the records that have no result yet.
func (p *Producer) Buffered() int {
	p.buffer.mu.Lock()
	defer p.buffer.mu.Unlock()
	return p.buffer.window - p.buffer.free
}

// count counts the records of b by their result. It returns the age of the first one.
func (q *queue) count(now time.Time, b *batch, out outcome) time.Duration {
	age := now.Sub(b.deadline) + q.producer.cfg.DeliveryTimeout
	n, sent := q.topic.counts, b.count()
	if b.lost > 0 || out.err != nil {
		q.producer.cfg.Counts.countDropped(b, out)
		n.failed.Add(int64(b.lost))
	}
	if sent == 0 {
		return age
	}
	switch {
	case out.err == nil:
		n.records.Add(int64(sent))
		n.bytes.Add(int64(len(b.data)))
	case out.err.Unknown:
		n.unknown.Add(int64(sent))
	default:
		n.failed.Add(int64(sent))
	}
	q.producer.cfg.Counts.took.Add(age)
	return age
}

// deny counts n records that were never in a batch, and returns their error.
func (q *queue) deny(n int, err error) error {
	q.topic.counts.failed.Add(int64(n))
	return q.refusal(err)
}

// astray counts records without a partition. A topic that was not found has no counts of its own,
// because names that do not exist could fill the memory.
func (p *Producer) astray(recs ...Record) {
	for i := range recs {
		name := recs[i].Topic
		if p.topics.Load().find(name) == nil {
			name = ""
		}
		p.cfg.Counts.topics.At(name, Other).failed.Add(1)
	}
}
