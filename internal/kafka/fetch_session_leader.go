package kafka

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

const (
	leaderlessRetryInterval   = 100 * time.Millisecond // how often a partition without a leader is rechecked
	fetchInterruptGracePeriod = 100 * time.Millisecond // how long a leader may take to cut its wait short
)

// A leaderFetchSession is the part of a client's fetch session that one leader serves, through a
// Samsa fetch session. The leader responds once for each partition that it is sent, so a request
// lists only the partitions that are new or that it has already responded for.
type leaderFetchSession struct {
	broker                partition.BrokerID
	uncommitted           bool                      // as in fetchSession
	id                    int64                     // 0 until the leader has opened the session
	epoch                 int32                     // epoch of the next request
	pendingPartitionCount int                       // number of partitions that await a response
	partitionsToAdd       []partition.ReadPartition // partitions to add with the next request
	partitionsToForget    []partition.ID            // partitions to remove with the next request
	requestsInFlight      int                       // number of requests in flight
}

// A leaderFetchResult is one leader's response to a session fetch.
type leaderFetchResult struct {
	session       *leaderFetchSession
	resp          partition.SessionResponse
	recordBatches [][]byte
	err           error
}

// removeFromLeaderSession removes p from its leader session, if it is in one.
func (s *fetchSession) removeFromLeaderSession(p *sessionPartition) {
	if p.leaderSession != nil {
		p.leaderSession.partitionsToForget = append(p.leaderSession.partitionsToForget, p.readRequest.ID)
		p.leaderSession.pendingPartitionCount--
		p.leaderSession = nil
	}
}

// awaitResults reads from the leaders until s.responsePartitions has enough records, a full partition
// or an error, or until wait has passed. A partition without a leader stays in the session, and is not
// reported to the client.
func (s *fetchSession) awaitResults(ctx context.Context, c *conn, req *kmsg.FetchRequest, wait time.Duration) {
	for _, p := range s.responsePartitions {
		if !p.removedByClient {
			s.queueForLeader(p) // unless the client has advanced its offset, it gets the same records again
		}
		if p.errorCode != 0 || p.result.Code != partition.OK {
			s.unreportedPartitions = append(s.unreportedPartitions, p)
		}
	}
	s.responsePartitions, s.respondNow = nil, false
	start, size, minBytes := time.Now(), 0, int(min(req.MinBytes, req.MaxBytes, c.listener.memory.fetchBytes()))
	for !s.leaderDeclinedSession && s.topics != nil && s.partitionCount > 0 {
		_, changed := c.listener.router.View.Changed()
		s.revalidateTopicsAndLeaders(ctx, c)
		s.addQueuedToLeaderSessions(c.listener)
		remaining := max(wait-time.Since(start), 0)
		if len(s.queuedPartitions) > 0 {
			remaining = min(remaining, leaderlessRetryInterval)
		}
		if s.respondNow {
			remaining = 0
		}
		results, leaderChanged := s.readFromLeaders(ctx, c, remaining, min(req.MaxBytes, c.listener.memory.fetchBytes())-int32(size)), false
		s.skippedEmptyBatches = false
		for _, result := range results {
			read, requeued := s.applyLeaderResult(c.listener, result)
			size, leaderChanged = size+read, leaderChanged || requeued
		}
		if size == 0 {
			c.fetchRecords.Discard()
		}
		s.respondNow = s.respondNow || c.fetchRecords.Denied()
		if s.skippedEmptyBatches && !s.respondNow && size == 0 && ctx.Err() == nil {
			continue // records follow the empty batches, so read on even without a wait
		}
		if s.respondNow || size > 0 && size >= minBytes || time.Since(start) >= wait || ctx.Err() != nil {
			return
		}
		if (leaderChanged || len(results) == 0) && c.listener.router.Pause(ctx, changed) != nil {
			return
		}
		for _, p := range s.responsePartitions {
			if p.leaderSession == nil {
				s.queueForLeader(p) // the records that arrive during the wait count towards minBytes
			}
		}
	}
}

// nextRead returns the request for the records that follow those in the current response.
func (p *sessionPartition) nextRead() partition.ReadPartition {
	read := p.readRequest
	if len(p.records) > 0 {
		read.From, read.MaxBytes, read.Epoch = p.nextOffset, read.MaxBytes-int32(len(p.records)), p.result.Epoch
	}
	return read
}

// addQueuedToLeaderSessions hands the queued partitions to the sessions of their leaders.
// Partitions without a leader stay queued, and those with an error go to s.responsePartitions.
func (s *fetchSession) addQueuedToLeaderSessions(l *Listener) {
	queued := s.queuedPartitions
	s.queuedPartitions = nil
	for _, p := range queued {
		if p.queuedForLeader = false; p.removedByClient {
			continue
		}
		code := l.partitionOrEpochError(p.topic.topic, p.index, p.topic.errorCode, int32(p.readRequest.Epoch))
		if len(p.records) > 0 && (code != 0 || p.readRequest.ID.Topic != p.topic.topic.ID) {
			s.respondNow = true // the next fetch gets the error
			continue
		}
		if p.errorCode = code; code != 0 {
			s.respondNow, s.responsePartitions = true, append(s.responsePartitions, p)
			continue
		}
		p.readRequest.ID = partition.ID{Topic: p.topic.topic.ID, Partition: partition.PartitionID(p.index)}
		leader := l.leaderOf(p.readRequest.ID)
		if leader == partition.NoBroker {
			s.queueForLeader(p)
			continue
		}
		ls := s.leaderSessions[leader]
		if ls == nil {
			ls = &leaderFetchSession{broker: leader, uncommitted: s.uncommitted}
			s.leaderSessions[leader] = ls
		}
		p.leaderSession, ls.partitionsToAdd = ls, append(ls.partitionsToAdd, p.nextRead())
		ls.pendingPartitionCount++
	}
}

// readFromLeaders sends a request to each leader that has partitions to serve or to forget. When
// the first leader returns partitions, a second request without a wait makes the others return too.
func (s *fetchSession) readFromLeaders(ctx context.Context, c *conn, wait time.Duration, maxBytes int32) []leaderFetchResult {
	var all []leaderFetchResult
	for _, ls := range s.leaderSessions {
		if ls.pendingPartitionCount > 0 || len(ls.partitionsToForget) > 0 {
			all = append(all, leaderFetchResult{session: ls})
			if ls.epoch == 0 {
				wait = 0 // only an open session can have its wait cut short
			}
		}
	}
	if len(all) == 1 {
		ctx = c.requestDeadline.start(ctx, wait+leaderFailoverWait)
		defer c.requestDeadline.stop()
		all[0].fetchFromLeader(ctx, c.listener, all[0].session.nextRequest(wait, maxBytes))
		return all
	}
	ctx, cancel := context.WithTimeout(ctx, wait+leaderFailoverWait) // in case a leader has died
	defer cancel()
	results := make(chan leaderFetchResult, 2*len(all)) // at most two requests per leader
	send := func(ls *leaderFetchSession, wait time.Duration) {
		req := ls.nextRequest(wait, maxBytes)
		ls.requestsInFlight++
		go func() {
			result := leaderFetchResult{session: ls}
			result.fetchFromLeader(ctx, c.listener, req)
			results <- result
		}()
	}
	for _, result := range all {
		send(result.session, wait)
	}
	waiting, interrupted := len(all), wait == 0
	all = all[:0]
	for ; waiting > 0; waiting-- {
		result := <-results
		result.session.requestsInFlight--
		all = append(all, result)
		if interrupted || len(result.resp.Partitions) == 0 {
			continue
		}
		interrupted = true
		defer time.AfterFunc(fetchInterruptGracePeriod, cancel).Stop()
		for _, ls := range s.leaderSessions {
			if ls.requestsInFlight > 0 {
				send(ls, 0)
				waiting++
			}
		}
	}
	return all
}

// nextRequest returns a request with the pending changes, and advances the epoch.
func (ls *leaderFetchSession) nextRequest(wait time.Duration, maxBytes int32) partition.SessionRequest {
	req := partition.SessionRequest{
		Session:     ls.id,
		Epoch:       ls.epoch,
		MaxWaitMs:   int32(wait / time.Millisecond),
		MaxBytes:    max(maxBytes, 0),
		Partitions:  ls.partitionsToAdd,
		Forgotten:   ls.partitionsToForget,
		Uncommitted: ls.uncommitted,
		Fill:        true,
		ReportEnds:  true,
	}
	ls.partitionsToAdd, ls.partitionsToForget = nil, nil
	ls.epoch++
	return req
}

func (r *leaderFetchResult) fetchFromLeader(ctx context.Context, l *Listener, req partition.SessionRequest) {
	r.resp, r.recordBatches, r.err = l.router.Read(ctx, r.session.broker, req)
}

// applyLeaderResult processes a leader's response. It returns the size of the records in bytes, and
// whether partitions were requeued because their leader or its session is gone.
func (s *fetchSession) applyLeaderResult(l *Listener, result leaderFetchResult) (size int, requeued bool) {
	for i, got := range result.resp.Partitions {
		p := s.readablePartition(got.ID)
		if p == nil || p.leaderSession != result.session {
			continue
		}
		p.leaderSession = nil
		result.session.pendingPartitionCount--
		if isLeaderChange(got.Code) && len(p.records) == 0 {
			requeued = true
			s.queueForLeader(p)
			continue
		}
		size += s.addToResponse(p, got.ReadAnswer, l.batchesForClient(p.nextRead(), result.recordBatches[i]))
	}
	for _, end := range result.resp.Ends {
		if p := s.readablePartition(end.ID); p != nil {
			s.noteEnd(p, end.ReadAnswer)
		}
	}
	if result.err == nil && !result.resp.Lost && result.resp.Session != 0 {
		result.session.id = result.resp.Session
		return size, requeued
	}
	// The leader's session is gone. If the call succeeded and the session was not lost, the leader
	// has no capacity for a session.
	s.leaderDeclinedSession = s.leaderDeclinedSession || result.err == nil && !result.resp.Lost
	if result.err != nil && result.session.id != 0 { // the leader still has the session if only its response was dropped
		l.router.EndSession(result.session.broker, result.session.id)
	}
	if s.leaderSessions[result.session.broker] == result.session {
		delete(s.leaderSessions, result.session.broker)
	}
	for _, t := range s.topics {
		for _, p := range t.partitions {
			if p.leaderSession == result.session {
				p.leaderSession, requeued = nil, true
				s.queueForLeader(p)
			}
		}
	}
	return size, requeued
}

// readablePartition returns a partition of the session that the client may read, or nil.
func (s *fetchSession) readablePartition(id partition.ID) *sessionPartition {
	t := s.topicsByID[id.Topic]
	if t == nil {
		return nil
	}
	return t.partitions[int32(id.Partition)]
}

// addToResponse adds a leader's result for p to the current response, and returns the size of the added
// records.
func (s *fetchSession) addToResponse(p *sessionPartition, result partition.ReadAnswer, batches []byte) int {
	end := readableEnd(result, s.uncommitted)
	records, next := dropEmptyBatches(batches, end, true)
	switch {
	case len(p.records) > 0:
		// Compaction may have merged the batches around nextOffset.
		continues := result.Code == partition.OK && len(records) >= log.BatchOverhead && log.Batch(records).First() >= p.nextOffset
		if !continues || len(records) > int(p.nextRead().MaxBytes) {
			s.respondNow = true // the next fetch gets this result
			s.noteEnd(p, result)
			return 0
		}
		p.records = append(p.records, records...)
	case len(batches) > 0 && len(records) == 0 && next > p.readRequest.From:
		p.readRequest.From, s.skippedEmptyBatches = next, true
		s.queueForLeader(p)
		s.noteEnd(p, result)
		return 0
	default:
		p.records = slices.Clip(records) // an append must not write to the leader's buffer
		s.responsePartitions = append(s.responsePartitions, p)
	}
	p.errorCode, p.result, p.nextOffset = 0, result, next
	s.respondNow = s.respondNow || len(records) == 0 || next < end || p.nextRead().MaxBytes <= 0
	return len(records)
}
