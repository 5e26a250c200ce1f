package kafka

import (
	"context"
	"sync"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// longestFetch is how long a fetch waits for records, as the Java client asks by default. Other clients
	// ask for 5 s or more. But they begin to read a newly assigned partition only after the fetch before.
	longestFetch = 500 * time.Millisecond
	// failover is how long a fetch waits for the next leader of a partition. After that the client gets
	// an error, and asks for metadata.
	failover = 3 * time.Second
)

// A part is one partition of a fetch.
type part struct {
	ask     partition.ReadPartition
	answer  *kmsg.FetchResponseTopicPartition
	settled bool // the leader has answered
	skipped bool // only with empty batches, and the partition goes on at ask.From
	mark    bool // the client may get a marker; see dropEmpty
}

// fetch reads records. A request names all partitions, or goes on with a fetch session.
func (c *conn) fetch(ctx context.Context, r *kmsg.FetchRequest) kmsg.Response {
	wait := min(max(time.Duration(r.MaxWaitMillis)*time.Millisecond, 0), longestFetch)
	s, code := c.sessionOf(r)
	var a *kmsg.FetchResponse
	switch {
	case code != 0:
		a = kmsg.NewPtrFetchResponse()
		a.ErrorCode, a.Topics = code, []kmsg.FetchResponseTopic{}
	case s != nil:
		if a = s.fetch(ctx, c, r, wait); a.SessionID == 0 {
			c.endSession()
		}
	default:
		a = c.fetchAll(ctx, r, wait)
		if r.Version >= 7 && r.SessionEpoch == newSession {
			a.SessionID = c.openSession(r)
		}
	}
	size := 0
	for i := range a.Topics {
		for k := range a.Topics[i].Partitions {
			size += len(a.Topics[i].Partitions[k].RecordBatches)
		}
		if s != nil { // the request has not named them
			size += len(a.Topics[i].Partitions) * perPlace / 2
		}
	}
	c.l.room.resize(&c.lease, c.lease.bytes+min(size, maxAnswer)) // until the client has the answer
	return a
}

// fetchAll answers for each partition that a request names.
func (c *conn) fetchAll(ctx context.Context, r *kmsg.FetchRequest, wait time.Duration) *kmsg.FetchResponse {
	a := kmsg.NewPtrFetchResponse()
	a.Topics = make([]kmsg.FetchResponseTopic, len(r.Topics))
	var parts []*part
	for i := range r.Topics {
		q, x := &r.Topics[i], &a.Topics[i]
		x.Default()
		x.Topic, x.TopicID, x.Partitions = q.Topic, q.TopicID, make([]kmsg.FetchResponseTopicPartition, len(q.Partitions))
		topic, code := c.readable(ctx, r.Version >= 13, q.Topic, q.TopicID)
		for k := range q.Partitions {
			p, y := &q.Partitions[k], &x.Partitions[k]
			*y = newFetched(p.Partition, partitionOf(topic, p.Partition, code))
			if y.ErrorCode != 0 {
				wait = 0 // an error need not wait
				continue
			}
			parts = append(parts, &part{answer: y, mark: skipsMarkers(r), ask: partition.ReadPartition{
				ID:    partition.ID{Topic: topic.ID, Partition: partition.PartitionID(p.Partition)},
				Epoch: log.NoEpoch, From: log.Offset(p.FetchOffset), MaxBytes: p.PartitionMaxBytes,
			}})
		}
	}
	c.gather(ctx, parts, partition.ReadRequest{MinBytes: max(r.MinBytes, 0), MaxBytes: min(max(r.MaxBytes, 0), maxFetch)}, wait)
	return a
}

// newFetched returns the answer for a partition without records.
func newFetched(n int32, code int16) kmsg.FetchResponseTopicPartition {
	y := kmsg.NewFetchResponseTopicPartition()
	y.Partition, y.ErrorCode, y.RecordBatches, y.AbortedTransactions = n, code, []byte{}, []kmsg.FetchResponseTopicPartitionAbortedTransaction{}
	y.HighWatermark, y.LastStableOffset, y.LogStartOffset = -1, -1, -1
	return y
}

// fillFetched notes what a leader has answered.
func fillFetched(y *kmsg.FetchResponseTopicPartition, a partition.ReadAnswer, records []byte) {
	y.ErrorCode, y.HighWatermark, y.LastStableOffset, y.LogStartOffset = number(a.Code), int64(a.HighWatermark), int64(a.HighWatermark), int64(a.Start)
	if len(records) > 0 {
		y.RecordBatches = records
	}
}

// gather reads from the leaders of all parts, and waits until one of them has records. It asks again while a
// partition changes its leader.
func (c *conn) gather(ctx context.Context, parts []*part, req partition.ReadRequest, wait time.Duration) {
	begun, found := time.Now(), false
	for round := 0; ; round++ {
		_, changed := c.l.router.View.Changed()
		left := max(wait-time.Since(begun), 0)
		open, leaders := c.byLeader(parts)
		switch {
		case open == 0 && (found || left < time.Millisecond):
			return
		case open == 0: // Nothing is new. So ask again, and wait.
			for _, p := range parts {
				p.settled = false
			}
			_, leaders = c.byLeader(parts)
		case len(leaders) != 1 || open < len(parts):
			left = 0
		}
		req.MaxWaitMs = int32(left / time.Millisecond)
		found = c.round(ctx, leaders, req) || found
		found = c.readOn(ctx, parts, req.MaxBytes) || found
		if open, _ = c.byLeader(parts); open == 0 || found && left > 0 {
			continue
		}
		if found || time.Since(begun) > max(wait, failover) || c.l.router.Pause(ctx, changed) != nil {
			for _, p := range parts {
				if !p.settled {
					p.answer.ErrorCode = notLeader
				}
			}
			return
		}
	}
}

// readOn reads the skipped parts again, until none is left or the response has maxBytes. It reports
// whether it has found records or errors.
func (c *conn) readOn(ctx context.Context, parts []*part, maxBytes int32) (found bool) {
	for {
		var skipped []*part
		size := 0
		for _, p := range parts {
			if size += len(p.answer.RecordBatches); p.skipped {
				skipped = append(skipped, p)
			}
		}
		if len(skipped) == 0 || size > 0 && size >= int(maxBytes) {
			return found
		}
		for _, p := range skipped {
			p.skipped, p.settled = false, false
		}
		_, leaders := c.byLeader(skipped)
		found = c.round(ctx, leaders, partition.ReadRequest{MaxBytes: maxBytes - int32(size)}) || found
	}
}

// byLeader returns the number of parts that are not settled, and those of them that have a leader.
func (c *conn) byLeader(parts []*part) (open int, leaders map[partition.BrokerID][]*part) {
	leaders = make(map[partition.BrokerID][]*part)
	for _, p := range parts {
		if p.settled {
			continue
		}
		st, ok := c.l.router.View.State(p.ask.ID)
		if !ok { // the topic is deleted
			p.answer.ErrorCode, p.settled = unknownTopic, true
			continue
		}
		open++
		if st.Leader != partition.NoBroker {
			leaders[st.Leader] = append(leaders[st.Leader], p)
		}
	}
	return open, leaders
}

// round asks each leader once, all at the same time. It reports whether there are records or errors. The
// first leader with some ends the wait for the others.
func (c *conn) round(ctx context.Context, leaders map[partition.BrokerID][]*part, req partition.ReadRequest) (found bool) {
	ctx, done := context.WithCancel(ctx)
	defer done()
	var mu sync.Mutex
	var asking sync.WaitGroup
	for leader, led := range leaders {
		ask := func() {
			own := req
			for _, p := range led {
				own.Partitions = append(own.Partitions, p.ask)
			}
			resp, data, err := c.l.router.Fetch(ctx, leader, own)
			if err != nil {
				return // the leader has gone, or another one had records first
			}
			mu.Lock()
			defer mu.Unlock()
			for i, p := range led {
				found = p.take(resp.Partitions[i], data[i]) || found
			}
			if found && req.MaxWaitMs > 0 {
				done()
			}
		}
		if len(leaders) == 1 {
			ask()
		} else {
			asking.Go(ask)
		}
	}
	asking.Wait()
	return found
}

// take notes a leader's answer, and reports whether the client should have it at once.
func (p *part) take(a partition.ReadAnswer, data []byte) bool {
	if moving(a.Code) {
		return false
	}
	records, next := dropEmpty(data, a.HighWatermark, p.mark)
	if len(records) == 0 && next > p.ask.From {
		p.ask.From, p.skipped = next, next < a.HighWatermark
	}
	p.settled = true
	fillFetched(p.answer, a, records)
	return len(records) > 0 || a.Code != partition.OK
}
