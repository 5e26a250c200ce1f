package kafka

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A session's response reports every end that has moved, even if it has no space for the records
// (KIP-227). Kafka Streams relies on that: it processes one input of a join as soon as the others
// have no lag (KIP-695). The Java consumer applies a response in order, over several polls, so the
// ends come before the records.

// noteEnd keeps a leader's offsets of p for the current response, if its end has advanced.
func (s *fetchSession) noteEnd(p *sessionPartition, offsets partition.ReadAnswer) {
	known := p.reportedEnd
	if p.movedEnd != nil {
		known = readableEnd(*p.movedEnd, s.uncommitted)
	}
	if offsets.Code != partition.OK || readableEnd(offsets, s.uncommitted) <= known {
		return
	}
	if p.movedEnd == nil {
		s.movedPartitions = append(s.movedPartitions, p)
	}
	p.movedEnd = new(offsets)
}

// noteReported records the end that a response gives the client.
func (s *fetchSession) noteReported(p *sessionPartition, part *kmsg.FetchResponseTopicPartition) {
	p.reportedEnd = log.Offset(part.LastStableOffset)
	if s.uncommitted {
		p.reportedEnd = log.Offset(part.HighWatermark)
	}
}

// responseTopics returns the content of the current response. As in Kafka, it repeats a topic whose
// partitions are not adjacent.
func (s *fetchSession) responseTopics(ctx context.Context, c *conn, maxBytes int32) []kmsg.FetchResponseTopic {
	topics := []kmsg.FetchResponseTopic{}
	var last *sessionTopic
	respond := func(p *sessionPartition, part kmsg.FetchResponseTopicPartition) {
		if p.topic != last {
			last = p.topic
			topic := kmsg.NewFetchResponseTopic()
			topic.Topic, topic.TopicID = last.name, last.id
			topics = append(topics, topic)
		}
		topic := &topics[len(topics)-1]
		topic.Partitions = append(topic.Partitions, part)
		s.noteReported(p, &part)
		p.movedEnd = nil
	}

	s.limitResponseSize(maxBytes)
	for _, p := range s.responsePartitions {
		s.removeFromLeaderSession(p) // it may await further records, at an offset that the client has not requested
		s.applyMovedEnd(p)
	}
	s.reportIdlePartitions(ctx, c, respond)
	for _, p := range s.movedPartitions {
		if p.movedEnd != nil {
			part := newFetchPartitionResponse(p.index, 0)
			setFetchResult(&part, *p.movedEnd, nil)
			respond(p, part)
		}
	}
	s.movedPartitions = nil
	for _, p := range slices.SortedStableFunc(slices.Values(s.responsePartitions), compareInResponse) {
		part := newFetchPartitionResponse(p.index, p.errorCode)
		if p.errorCode == 0 {
			setFetchResult(&part, p.result, p.records)
		}
		respond(p, part)
		p.records = nil
	}
	return topics
}

// applyMovedEnd merges the moved end of a partition in s.responsePartitions into its result.
func (s *fetchSession) applyMovedEnd(p *sessionPartition) {
	if p.movedEnd == nil {
		return
	}
	if p.result.Code == partition.OK && readableEnd(*p.movedEnd, s.uncommitted) > readableEnd(p.result, s.uncommitted) {
		p.result = *p.movedEnd
	}
	p.movedEnd = nil
}

// compareInResponse orders the partitions of a response. The end of one with records cannot be sent
// apart from them, so those in which the client assumes no lag go before the known backlogs, and
// among them the older records go first.
func compareInResponse(a, b *sessionPartition) int {
	rank := func(p *sessionPartition) int64 {
		switch {
		case len(p.records) < log.BatchOverhead:
			return math.MinInt64
		case p.reportedEnd > p.readRequest.From:
			return math.MaxInt64
		}
		return log.Batch(p.records).BaseTimestamp()
	}
	return cmp.Compare(rank(a), rank(b))
}

// limitResponseSize drops the records that exceed maxBytes. The partitions whose records have been
// dropped most often come first, so that none starves.
func (s *fetchSession) limitResponseSize(maxBytes int32) {
	slices.SortStableFunc(s.responsePartitions, func(a, b *sessionPartition) int { return b.timesDeferred - a.timesDeferred })
	limit := fetchLimit{remaining: int(maxBytes)}
	for _, p := range s.responsePartitions {
		hadRecords := len(p.records) > 0
		if p.records = limit.take(p.records); hadRecords && len(p.records) == 0 {
			p.timesDeferred++
		} else {
			p.timesDeferred = 0
		}
	}
}

// reportIdlePartitions responds with the offsets of the partitions without records that the
// request has added, or that have recovered from an error. Their leader sessions stay silent, but the
// client needs the high watermark to know its lag.
func (s *fetchSession) reportIdlePartitions(ctx context.Context, c *conn, respond func(*sessionPartition, kmsg.FetchResponseTopicPartition)) {
	idle := slices.DeleteFunc(s.unreportedPartitions, func(p *sessionPartition) bool { return p.leaderSession == nil })
	if s.unreportedPartitions = nil; len(idle) == 0 {
		return
	}
	parts := make([]*fetchPartition, len(idle))
	for i, p := range idle {
		parts[i] = &fetchPartition{readRequest: p.readRequest, resp: new(newFetchPartitionResponse(p.index, 0))}
	}
	ctx, cancel := context.WithTimeout(ctx, maxFetchWait)
	defer cancel()
	_, leaders := c.pendingPartitionsByLeader(parts)
	c.readFromLeaders(ctx, leaders, partition.ReadRequest{})
	for i, p := range parts {
		if p.responseFilled && p.resp.ErrorCode == 0 {
			p.resp.RecordBatches = []byte{} // records that have just arrived come through the leader session
			respond(idle[i], *p.resp)
		}
	}
}
