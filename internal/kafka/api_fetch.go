package kafka

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Fetch, versions 4 to 17.
//
// Reads records from the partitions' leaders, and requires OpRead on each topic. Version 7 adds
// fetch sessions (see fetch_session.go), and version 13 identifies topics by ID. A fetch waits for
// records for at most maxFetchWait, whatever the client asks for. Empty batches are never returned
// (see fetch_empty_batches.go). A client whose leader epoch is outdated gets an error (see
// leaderEpochError), which names the new leader from version 16 on.
//
// With read_committed, the leaders stop at the last stable offset, and remove markers and aborted
// batches, so the list of aborted transactions is always empty. With read_uncommitted, they return
// the batches as stored.

// readCommitted is the isolation level read_committed, in Fetch and ListOffsets.
const readCommitted = 1

// readableEnd returns the offset at which a leader's result would end if the client had caught up.
func readableEnd(result partition.ReadAnswer, uncommitted bool) log.Offset {
	if uncommitted {
		return result.HighWatermark
	}
	return result.Stable()
}

const (
	// maxFetchWait caps how long a fetch waits for records. It is the default of the Java client.
	// Other clients ask for 5 s or more, but start reading a newly assigned partition only after
	// their previous fetch returns.
	maxFetchWait = 500 * time.Millisecond
	// leaderFailoverWait is how long a fetch waits for a partition to get a new leader. After that
	// the client gets an error and refreshes its metadata.
	leaderFailoverWait = 3 * time.Second
)

// A fetchPartition is the state of one partition during a full fetch.
type fetchPartition struct {
	readRequest         partition.ReadPartition
	resp                *kmsg.FetchResponseTopicPartition
	responseFilled      bool // resp is filled in
	skippedEmptyBatches bool // the leader returned only empty batches, and more data follows at readRequest.From
	allowMarkers        bool // the client may be sent markers; see dropEmptyBatches
}

func (c *conn) handleFetch(ctx context.Context, req *kmsg.FetchRequest) kmsg.Response {
	wait := min(max(time.Duration(req.MaxWaitMillis)*time.Millisecond, 0), maxFetchWait)
	s, code := c.fetchSessionFor(req)
	var resp *kmsg.FetchResponse
	switch {
	case code != 0:
		resp = kmsg.NewPtrFetchResponse()
		resp.ErrorCode, resp.Topics = code, []kmsg.FetchResponseTopic{}
	case s != nil:
		if resp = s.incrementalFetch(ctx, c, req, wait); resp.SessionID == 0 {
			c.closeFetchSession()
		}
	default:
		c.readInTurn(ctx, wait, func(wait time.Duration) bool {
			resp = c.fullFetch(ctx, req, wait)
			return recordBytes(resp) > 0
		})
		if req.Version >= 7 && req.SessionEpoch == initialSessionEpoch {
			resp.SessionID = c.openFetchSession(req, resp)
		}
	}
	if req.Version >= 16 {
		c.listener.addLeaderHints(resp)
	}
	size := max(recordBytes(resp)-c.fetchRecords.ChargedBytes(), 0) // a custom transport charges nothing
	for i := range resp.Topics {
		if s != nil { // these partitions were not charged with the request
			size += len(resp.Topics[i].Partitions) * memoryPerProduceElement / 2
		}
	}
	c.listener.memory.resizeReservation(&c.requestMemory.memoryReservation, c.requestMemory.bytes+min(size, maxResponseReservationBytes)) // held until the response is written
	return resp
}

func recordBytes(resp *kmsg.FetchResponse) (size int) {
	for i := range resp.Topics {
		for k := range resp.Topics[i].Partitions {
			size += len(resp.Topics[i].Partitions[k].RecordBatches)
		}
	}
	return size
}

// fullFetch serves a fetch that lists all its partitions, and responds for every one of them.
func (c *conn) fullFetch(ctx context.Context, req *kmsg.FetchRequest, wait time.Duration) *kmsg.FetchResponse {
	resp := kmsg.NewPtrFetchResponse()
	req.Topics = slices.DeleteFunc(req.Topics, func(t kmsg.FetchRequestTopic) bool { return len(t.Partitions) == 0 })
	resp.Topics = make([]kmsg.FetchResponseTopic, len(req.Topics))
	var parts []*fetchPartition
	for i := range req.Topics {
		reqTopic, respTopic := &req.Topics[i], &resp.Topics[i]
		respTopic.Default()
		respTopic.Topic = reqTopic.Topic
		respTopic.TopicID = reqTopic.TopicID
		respTopic.Partitions = make([]kmsg.FetchResponseTopicPartition, len(reqTopic.Partitions))
		topic, code := unknownIfInvalid(c.readableTopic(ctx, req.Version >= 13, reqTopic.Topic, reqTopic.TopicID))
		for k := range reqTopic.Partitions {
			reqPart, respPart := &reqTopic.Partitions[k], &respTopic.Partitions[k]
			*respPart = newFetchPartitionResponse(reqPart.Partition, partitionError(topic, reqPart.Partition, code))
			if respPart.ErrorCode != 0 {
				wait = 0 // report the error without delay
				continue
			}
			parts = append(parts, &fetchPartition{resp: respPart, allowMarkers: clientSkipsTransactionMarkers(req), readRequest: partition.ReadPartition{
				ID:    partition.ID{Topic: topic.ID, Partition: partition.PartitionID(reqPart.Partition)},
				Epoch: max(log.Epoch(reqPart.CurrentLeaderEpoch), log.NoEpoch), From: log.Offset(reqPart.FetchOffset), MaxBytes: reqPart.PartitionMaxBytes,
			}})
		}
	}
	read := partition.ReadRequest{MinBytes: max(req.MinBytes, 0), MaxBytes: min(max(req.MaxBytes, 0), c.listener.memory.fetchBytes()), Uncommitted: req.IsolationLevel != readCommitted}
	c.readPartitions(ctx, parts, read, wait)
	limit := fetchLimit{remaining: int(req.MaxBytes)}
	for _, p := range parts {
		p.resp.RecordBatches = limit.take(p.resp.RecordBatches)
	}
	return resp
}

// addLeaderHints names the current leader of each partition for which the client is fenced, which
// saves the client a Metadata request (KIP-951).
func (l *Listener) addLeaderHints(resp *kmsg.FetchResponse) {
	var nodes []advertisedBroker
	for _, t := range resp.Topics {
		for k := range t.Partitions {
			p := &t.Partitions[k]
			if p.ErrorCode != errcode.FencedLeaderEpoch {
				continue
			}
			st, known := l.router.View.State(partition.ID{Topic: t.TopicID, Partition: partition.PartitionID(p.Partition)})
			if !known {
				continue
			}
			if nodes == nil {
				nodes = l.advertisedBrokers()
			}
			leader := l.advertisedBrokerFor(nodes, st.Leader)
			p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = int32(leader.id), int32(st.Epoch)
			if !slices.ContainsFunc(resp.Brokers, func(b kmsg.FetchResponseBroker) bool { return b.NodeID == int32(leader.id) }) {
				resp.Brokers = append(resp.Brokers, kmsg.FetchResponseBroker{NodeID: int32(leader.id), Host: leader.host, Port: leader.port, Rack: leader.rack})
			}
		}
	}
}

// newFetchPartitionResponse returns a partition response without records or offsets.
func newFetchPartitionResponse(n int32, code int16) kmsg.FetchResponseTopicPartition {
	resp := kmsg.NewFetchResponseTopicPartition()
	resp.Partition = n
	resp.ErrorCode = code
	resp.RecordBatches = []byte{}
	resp.AbortedTransactions = []kmsg.FetchResponseTopicPartitionAbortedTransaction{}
	resp.HighWatermark, resp.LastStableOffset, resp.LogStartOffset = -1, -1, -1
	return resp
}

// setFetchResult copies a leader's result into a partition response.
func setFetchResult(resp *kmsg.FetchResponseTopicPartition, result partition.ReadAnswer, records []byte) {
	if resp.ErrorCode = errcode.FromSamsaCode(result.Code); resp.ErrorCode != 0 {
		return
	}
	resp.HighWatermark = int64(result.HighWatermark)
	resp.LastStableOffset = int64(result.Stable())
	resp.LogStartOffset = int64(result.Start)
	if len(records) > 0 {
		resp.RecordBatches = records
	}
}

// readPartitions reads all partitions from their leaders, and waits up to wait for one of them to
// have records. It retries partitions whose leader is changing for up to leaderFailoverWait.
func (c *conn) readPartitions(ctx context.Context, parts []*fetchPartition, req partition.ReadRequest, wait time.Duration) {
	start, found := time.Now(), false
	for round := 0; ; round++ {
		_, changed := c.listener.router.View.Changed()
		remaining := max(wait-time.Since(start), 0)
		pending, leaders := c.pendingPartitionsByLeader(parts)
		found = found || slices.ContainsFunc(parts, func(p *fetchPartition) bool { return p.resp.ErrorCode != 0 })
		switch {
		case len(parts) == 0, pending == 0 && (found || remaining < time.Millisecond):
			return
		case pending == 0: // no partition had records, so read again and let the leaders wait
			for _, p := range parts {
				p.responseFilled = false
			}
			c.fetchRecords.Discard()
			_, leaders = c.pendingPartitionsByLeader(parts)
		case len(leaders) != 1 || pending < len(parts):
			remaining = 0
		}
		req.MaxWaitMs = int32(remaining / time.Millisecond)
		found = c.readFromLeaders(ctx, leaders, req) || found
		found = c.readPastEmptyBatches(ctx, parts, req) || found
		if c.fetchRecords.Denied() {
			return
		}
		if pending, _ = c.pendingPartitionsByLeader(parts); pending == 0 || found && remaining > 0 {
			continue
		}
		if found || time.Since(start) > max(wait, leaderFailoverWait) || c.listener.router.Pause(ctx, changed) != nil {
			for _, p := range parts {
				if !p.responseFilled {
					p.resp.ErrorCode = errcode.NotLeaderOrFollower
				}
			}
			return
		}
	}
}

// readPastEmptyBatches continues to read the partitions that returned only empty batches, until
// none is left or the response holds req.MaxBytes. It reports whether it found records or errors.
func (c *conn) readPastEmptyBatches(ctx context.Context, parts []*fetchPartition, req partition.ReadRequest) (found bool) {
	for {
		var skipped []*fetchPartition
		size := 0
		for _, p := range parts {
			if size += len(p.resp.RecordBatches); p.skippedEmptyBatches {
				skipped = append(skipped, p)
			}
		}
		if len(skipped) == 0 || size > 0 && size >= int(req.MaxBytes) {
			return found
		}
		if size == 0 {
			c.fetchRecords.Discard()
		}
		for _, p := range skipped {
			p.skippedEmptyBatches, p.responseFilled = false, false
		}
		_, leaders := c.pendingPartitionsByLeader(skipped)
		found = c.readFromLeaders(ctx, leaders, partition.ReadRequest{MaxBytes: req.MaxBytes - int32(size), Uncommitted: req.Uncommitted}) || found
	}
}

// pendingPartitionsByLeader returns the number of partitions that are not done, and groups those
// that have a leader by their leader. It completes a partition with an error if its topic has been
// deleted, or if the client's leader epoch is not the current one.
func (c *conn) pendingPartitionsByLeader(parts []*fetchPartition) (pending int, leaders map[partition.BrokerID][]*fetchPartition) {
	leaders = make(map[partition.BrokerID][]*fetchPartition)
	for _, p := range parts {
		if p.responseFilled {
			continue
		}
		st, ok := c.listener.router.View.State(p.readRequest.ID)
		if !ok { // the topic has been deleted
			p.resp.ErrorCode, p.responseFilled = errcode.UnknownTopicOrPartition, true
			continue
		}
		if code := leaderEpochError(st, p.readRequest.Epoch); code != 0 {
			*p.resp, p.responseFilled = newFetchPartitionResponse(p.resp.Partition, code), true
			continue
		}
		pending++
		if st.Leader != partition.NoBroker {
			leaders[st.Leader] = append(leaders[st.Leader], p)
		}
	}
	return pending, leaders
}

// readFromLeaders sends one request to each leader, concurrently, and reports whether any returned
// records or errors. If the leaders may wait, the first one that does so cancels the other
// requests.
func (c *conn) readFromLeaders(ctx context.Context, leaders map[partition.BrokerID][]*fetchPartition, req partition.ReadRequest) (found bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	req.Fill = true
	req.MinBytes /= int32(max(len(leaders), 1)) // if the leaders have enough together, one has its share
	var mu sync.Mutex
	var wg sync.WaitGroup
	for leader, parts := range leaders {
		read := func() {
			leaderReq := req
			for _, p := range parts {
				leaderReq.Partitions = append(leaderReq.Partitions, p.readRequest)
			}
			resp, data, err := c.listener.router.Fetch(ctx, leader, leaderReq)
			if req.MaxWaitMs > 0 && c.fetchRecords.Denied() {
				cancel()
			}
			if err != nil {
				return // the leader is unreachable, another one had records first, or there is no memory for them
			}
			mu.Lock()
			defer mu.Unlock()
			for i, p := range parts {
				found = p.applyReadResult(resp.Partitions[i], c.listener.batchesForClient(p.readRequest, data[i]), req.Uncommitted) || found
			}
			if found && req.MaxWaitMs > 0 {
				cancel()
			}
		}
		if len(leaders) == 1 {
			read()
		} else {
			wg.Go(read)
		}
	}
	wg.Wait()
	return found
}

// applyReadResult records a leader's result, and reports whether it has records or an error for the
// client. The partition stays pending if its leader is changing.
func (p *fetchPartition) applyReadResult(result partition.ReadAnswer, data []byte, uncommitted bool) bool {
	if isLeaderChange(result.Code) {
		return false
	}
	end := readableEnd(result, uncommitted)
	records, next := dropEmptyBatches(data, end, p.allowMarkers)
	if len(data) > 0 && len(records) == 0 && next > p.readRequest.From {
		p.readRequest.From, p.skippedEmptyBatches = next, next < end
	}
	p.responseFilled = true
	setFetchResult(p.resp, result, records)
	return len(records) > 0 || result.Code != partition.OK
}
