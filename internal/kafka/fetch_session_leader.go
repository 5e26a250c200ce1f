package kafka

import (
	"context"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	leaderlessRetryInterval = 100 * time.Millisecond // how often a partition without a leader is rechecked
	interruptGracePeriod    = 100 * time.Millisecond // how long a leader may take to cut its wait short
)

// A leaderSession is the part of a client's fetch session that one leader serves, through a Samsa
// fetch session. The leader responds once for each partition that it is sent, so a request lists
// only the partitions that are new or that it has already responded for.
type leaderSession struct {
	broker   partition.BrokerID
	id       int64                     // 0 until the leader has opened the session
	epoch    int32                     // epoch of the next request
	size     int                       // number of partitions that await a response
	toAdd    []partition.ReadPartition // partitions to add with the next request
	toForget []partition.ID            // partitions to remove with the next request
	inFlight int                       // number of requests in flight
}

// A fetchResult is one leader's response to a session fetch.
type fetchResult struct {
	session *leaderSession
	resp    partition.SessionResponse
	data    [][]byte
	err     error
}

// detach removes p from its leader session, if it is in one.
func (s *fetchSession) detach(p *sessionPartition) {
	if p.leader != nil {
		p.leader.toForget = append(p.leader.toForget, p.read.ID)
		p.leader.size--
		p.leader = nil
	}
}

// awaitResults reads from the leaders until s.results has enough records or an error, or until wait
// has passed. A partition without a leader stays in the session, and is not reported to the client.
func (s *fetchSession) awaitResults(ctx context.Context, c *conn, req *kmsg.FetchRequest, wait time.Duration) {
	for _, p := range s.results {
		if !p.forgotten {
			s.enqueue(p) // unless the client has advanced its offset, it gets the same records again
		}
	}
	s.results = nil
	start, size := time.Now(), 0
	for !s.declined && s.topics != nil && s.size > 0 {
		_, changed := c.l.router.View.Changed()
		s.revalidate(ctx, c)
		hasErrors := s.attachQueued(c.l)
		remaining := max(wait-time.Since(start), 0)
		if len(s.queued) > 0 {
			remaining = min(remaining, leaderlessRetryInterval)
		}
		if hasErrors {
			remaining = 0
		}
		results, leaderChanged := s.readFromLeaders(ctx, c, remaining, req.MaxBytes), false
		s.skippedEmpty = false
		for _, result := range results {
			read, requeued := s.applyResult(result)
			size, leaderChanged = size+read, leaderChanged || requeued
		}
		if s.skippedEmpty && !hasErrors && size == 0 && ctx.Err() == nil {
			continue // records follow the empty batches, so read on even without a wait
		}
		if hasErrors || size > 0 && size >= int(req.MinBytes) || time.Since(start) >= wait || ctx.Err() != nil {
			return
		}
		if (leaderChanged || len(results) == 0) && c.l.router.Pause(ctx, changed) != nil {
			return
		}
	}
}

// attachQueued hands the queued partitions to the sessions of their leaders. Partitions without a
// leader stay queued, and those with an error go to s.results. It reports whether there were
// errors.
func (s *fetchSession) attachQueued(l *Listener) (hasErrors bool) {
	queued := s.queued
	s.queued = nil
	for _, p := range queued {
		if p.queued = false; p.forgotten {
			continue
		}
		if p.code = partitionError(p.topic.topic, p.index, p.topic.code); p.code != 0 {
			hasErrors, s.results = true, append(s.results, p)
			continue
		}
		p.read.ID = partition.ID{Topic: p.topic.topic.ID, Partition: partition.PartitionID(p.index)}
		leader := l.leaderOf(p.read.ID)
		if leader == partition.NoBroker {
			s.enqueue(p)
			continue
		}
		ls := s.leaders[leader]
		if ls == nil {
			ls = &leaderSession{broker: leader}
			s.leaders[leader] = ls
		}
		p.leader, ls.toAdd = ls, append(ls.toAdd, p.read)
		ls.size++
	}
	return hasErrors
}

// readFromLeaders sends a request to each leader that has partitions to serve or to forget. When
// the first leader returns partitions, a second request without a wait makes the others return too.
func (s *fetchSession) readFromLeaders(ctx context.Context, c *conn, wait time.Duration, maxBytes int32) []fetchResult {
	var all []fetchResult
	for _, ls := range s.leaders {
		if ls.size > 0 || len(ls.toForget) > 0 {
			all = append(all, fetchResult{session: ls})
			if ls.epoch == 0 {
				wait = 0 // only an open session can have its wait cut short
			}
		}
	}
	if len(all) == 1 {
		ctx = c.deadline.start(ctx, wait+leaderFailoverWait)
		defer c.deadline.stop()
		all[0].read(ctx, c.l, all[0].session.nextRequest(wait, maxBytes))
		return all
	}
	ctx, cancel := context.WithTimeout(ctx, wait+leaderFailoverWait) // in case a leader has died
	defer cancel()
	results := make(chan fetchResult, 2*len(all)) // at most two requests per leader
	send := func(ls *leaderSession, wait time.Duration) {
		req := ls.nextRequest(wait, maxBytes)
		ls.inFlight++
		go func() {
			result := fetchResult{session: ls}
			result.read(ctx, c.l, req)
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
		result.session.inFlight--
		all = append(all, result)
		if interrupted || len(result.resp.Partitions) == 0 {
			continue
		}
		interrupted = true
		defer time.AfterFunc(interruptGracePeriod, cancel).Stop()
		for _, ls := range s.leaders {
			if ls.inFlight > 0 {
				send(ls, 0)
				waiting++
			}
		}
	}
	return all
}

// nextRequest returns a request with the pending changes, and advances the epoch.
func (ls *leaderSession) nextRequest(wait time.Duration, maxBytes int32) partition.SessionRequest {
	req := partition.SessionRequest{
		Session:    ls.id,
		Epoch:      ls.epoch,
		MaxWaitMs:  int32(wait / time.Millisecond),
		MaxBytes:   min(max(maxBytes, 0), maxFetchBytes),
		Partitions: ls.toAdd,
		Forgotten:  ls.toForget,
	}
	ls.toAdd, ls.toForget = nil, nil
	ls.epoch++
	return req
}

func (r *fetchResult) read(ctx context.Context, l *Listener, req partition.SessionRequest) {
	r.resp, r.data, r.err = l.router.Read(ctx, r.session.broker, req)
}

// applyResult processes a leader's response. It returns the size of the records in bytes, and
// whether partitions were requeued because their leader or its session is gone.
func (s *fetchSession) applyResult(result fetchResult) (size int, requeued bool) {
	for i, got := range result.resp.Partitions {
		var p *sessionPartition
		if t := s.topicsByID[got.ID.Topic]; t != nil {
			p = t.partitions[int32(got.ID.Partition)]
		}
		if p == nil || p.leader != result.session {
			continue
		}
		p.leader = nil
		result.session.size--
		if isLeaderChange(got.Code) {
			requeued = true
			s.enqueue(p)
			continue
		}
		records, next := dropEmptyBatches(result.data[i], got.HighWatermark, true)
		if len(records) == 0 && next > p.read.From {
			p.read.From, s.skippedEmpty = next, true
			s.enqueue(p)
			continue
		}
		p.code, p.result, p.records = 0, got.ReadAnswer, records
		s.results = append(s.results, p)
		size += max(len(p.records), 1) // an error also counts toward MinBytes
	}
	if result.err == nil && !result.resp.Lost && result.resp.Session != 0 {
		result.session.id = result.resp.Session
		return size, requeued
	}
	// The leader's session is gone. If the call succeeded and the session was not lost, the leader
	// has no capacity for a session or runs an older release.
	s.declined = s.declined || result.err == nil && !result.resp.Lost
	if s.leaders[result.session.broker] == result.session {
		delete(s.leaders, result.session.broker)
	}
	for _, t := range s.topics {
		for _, p := range t.partitions {
			if p.leader == result.session {
				p.leader, requeued = nil, true
				s.enqueue(p)
			}
		}
	}
	return size, requeued
}
