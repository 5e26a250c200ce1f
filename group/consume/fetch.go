package consume

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/pace"
)

// minLongPollAge is the minimum age at which a request without a response is assumed to be waiting
// for data at the leader.
const minLongPollAge = 2 * time.Millisecond

// minSessionPartitions is the number of partitions on one broker from which a fetch session pays
// off. Fetching one or two costs the same without a session, and leaves the broker's session slot
// to another consumer.
const minSessionPartitions = 3

// errResponseMismatch reports a response that does not match its request.
var errResponseMismatch = errors.New("the answer does not fit the request")

// fetchState holds the consumer's fetch sessions and in-flight requests. It is guarded by the
// consumer's mu.
//
// The cost per record must not grow with the number of partitions. A partition is therefore
// examined only while it is in a queue, which it enters when its state changes. Only
// [Consumer.scanAndFetch] examines all partitions, after rare events such as a metadata change, a
// rebalance, an error or an application call.
type fetchState struct {
	links                map[partition.BrokerID]*brokerLink
	sessions             map[partition.BrokerID]*fetchSession
	inFlight             map[partition.BrokerID][]*fetchRequest // at most two per leader, oldest first
	metadataChanged      <-chan struct{}                        // closed when leaders may have changed
	recheckAt            time.Time                              // when an in-flight request may be superseded by a new one
	retryAt              time.Time                              // earliest retry of a failed partition, or zero
	queue                partitionQueue                         // partitions that may need a new request
	bufferedBytes        int                                    // bytes buffered for partitions that are not paused
	minSessionPartitions int                                    // fewer partitions than this are fetched without a session
}

// A brokerLink holds the adaptive request size and timeout for one broker.
type brokerLink struct {
	pace.Pace
	transferTime time.Duration // duration of the last full response; halved by each smaller one
}

// A fetchRequest is one in-flight request to a leader.
type fetchRequest struct {
	broker     partition.BrokerID
	link       *brokerLink
	session    *fetchSession
	generation int // session.generation when the request was sent
	request    partition.SessionRequest
	started    time.Time
	ctx        context.Context
	cancel     context.CancelFunc
	abandoned  bool // the consumer canceled the request
	timedOut   bool
}

// scanAndFetch examines all partitions and sends the fetch requests that they need. It is safe for
// concurrent use.
func (c *Consumer) scanAndFetch() {
	c.mu.Lock()
	c.recountBuffered()
	c.fetch.retryAt = time.Time{}
	anyPositioned := false
	for _, p := range c.partitions {
		anyPositioned = anyPositioned || p.hasPosition
		c.fetch.queue.push(p)
		if len(p.buffer) > 0 && !p.suspended() && c.readyQueue.push(p) {
			signal(c.wakeLoop)
		}
	}
	for _, s := range c.fetch.sessions {
		if s.id != 0 {
			s.removeSuspended()
		}
	}
	if !anyPositioned {
		c.fetch.metadataChanged = nil // no leader is needed, and a closed channel would make run spin
	}
	c.mu.Unlock()
	c.sendQueuedFetches()
}

// sendQueuedFetches sends the requests that the partitions in the fetch queue need.
func (c *Consumer) sendQueuedFetches() {
	for _, f := range c.planFetches() {
		c.running.Go(func() { c.runFetch(f) })
	}
}

// runFetch sends a request and handles its response, then continues with any follow-up requests.
func (c *Consumer) runFetch(f *fetchRequest) {
	for f != nil {
		resp, data, err := c.cluster.Read(f.ctx, f.broker, f.request)
		if err == nil && len(data) != len(resp.Partitions) {
			err = errResponseMismatch
		}
		f.timedOut = errors.Is(f.ctx.Err(), context.DeadlineExceeded)
		f.cancel()
		c.handleFetchResponse(f, resp, data, err)
		f = nil
		for i, g := range c.planFetches() {
			if i == 0 {
				f = g // reuse this goroutine, whose stack has already grown
				continue
			}
			c.running.Go(func() { c.runFetch(g) })
		}
	}
}

// planFetches returns a request for each leader of a partition that needs data, and for each idle
// leader whose session has pending partitions. The caller must send the requests. It is safe for
// concurrent use.
func (c *Consumer) planFetches() (requests []*fetchRequest) {
	parts, ids := c.drainFetchQueue()
	var leaders []Leader
	var changed <-chan struct{}
	if len(parts) > 0 {
		leaders, changed = c.cluster.Leaders(ids)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(parts) > 0 && c.fetch.metadataChanged != changed {
		c.fetch.metadataChanged = changed
		signal(c.checkAll) // run must watch the new channel, and recheck all leaders
	}
	if c.closing {
		return nil
	}
	now := time.Now()
	full := c.fetch.bufferedBytes >= c.cfg.BufferBytes
	wanted := make(map[partition.BrokerID][]*partitionState)
	var brokers []partition.BrokerID
	for i, p := range parts {
		if !c.shouldFetch(p, leaders[i], now) {
			continue
		}
		if full {
			c.fetch.queue.push(p)
			continue
		}
		b := leaders[i].Broker
		if wanted[b] == nil {
			brokers = append(brokers, b)
		}
		wanted[b] = append(wanted[b], p)
		p.leader = leaders[i]
	}
	for _, b := range brokers {
		if c.maySend(b, now) {
			requests = append(requests, c.prepareFetch(b, wanted[b], now))
			continue
		}
		for _, p := range wanted[b] {
			c.fetch.queue.push(p)
		}
	}
	for b, s := range c.fetch.sessions {
		if !full && len(s.pending) > 0 && len(c.fetch.inFlight[b]) == 0 {
			requests = append(requests, c.prepareFetch(b, nil, now))
		}
	}
	return requests
}

// maySend reports whether a new request may be sent to a broker now. A session allows two requests
// in flight, and the broker stops delaying the first when the second arrives. Without a session, a
// delayed request is canceled, and replaced once it has returned. The caller must hold mu.
func (c *Consumer) maySend(b partition.BrokerID, now time.Time) bool {
	requests := c.fetch.inFlight[b]
	if len(requests) == 0 {
		return true
	}
	f := requests[0]
	if len(requests) > 1 || f.generation != f.session.generation || !c.canSupersede(f, now) {
		return false
	}
	if f.session.id == 0 {
		f.abandon()
		return false
	}
	return true
}

// drainFetchQueue empties the fetch queue and returns the partitions that have a position. Those
// that have waited longest come first, because a leader fills its response in request order.
func (c *Consumer) drainFetchQueue() ([]*partitionState, []partition.ID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.fetch.queue.len()
	parts, ids := make([]*partitionState, 0, n), make([]partition.ID, 0, n)
	for range n {
		if p := c.fetch.queue.pop(); p.hasPosition {
			parts = append(parts, p)
			ids = append(ids, p.id)
		}
	}
	return parts, ids
}

// shouldFetch reports whether p should be requested from its leader now. The caller must hold mu.
func (c *Consumer) shouldFetch(p *partitionState, l Leader, now time.Time) bool {
	if p.removed || l.Broker == partition.NoBroker {
		return false
	}
	if s := p.pendingSession; s != nil && p.leader != l { // the leader changed, and the old one may never respond
		if s.id != 0 {
			s.remove(p)
		}
		if s.id == 0 || len(s.pending) == 0 {
			c.abandonFetches(p.leader.Broker)
		}
		if s.id == 0 {
			return false
		}
	}
	if p.fetchPending() || p.suspended() || p.bufferedBytes >= c.prefetchLimit() {
		return false
	}
	if now.Before(p.retryAt) && l == p.failedLeader {
		if at := c.fetch.retryAt; at.IsZero() || p.retryAt.Before(at) {
			c.fetch.retryAt = p.retryAt
			signal(c.checkQueued)
		}
		return false
	}
	return true
}

// prefetchLimit returns the number of bytes to prefetch per partition. The caller must hold mu.
func (c *Consumer) prefetchLimit() int {
	return max(1, min(c.cfg.FetchBytes, c.cfg.BufferBytes/max(1, len(c.partitions))))
}

// canSupersede reports whether a request is presumably waiting for data at its broker, or none of
// its partitions needs the response any more. A response that may be in transit is worth waiting
// for: on a slow link, a new response would queue behind it, or transfer the same data again. The
// caller must hold mu.
func (c *Consumer) canSupersede(f *fetchRequest, now time.Time) bool {
	at := f.started.Add(max(minLongPollAge, 2*f.link.transferTime))
	if !now.Before(at) || !f.session.hasPendingFetch() {
		return true
	}
	// Wake run only for a deadline earlier than the scheduled one. This code also runs on the run
	// goroutine, and two requests must not keep waking it in turn.
	if scheduled := c.fetch.recheckAt; !now.Before(scheduled) || at.Before(scheduled) {
		c.fetch.recheckAt = at
		signal(c.checkQueued)
	}
	return false
}

// abandonFetches cancels all requests to a broker. The caller must hold mu.
func (c *Consumer) abandonFetches(b partition.BrokerID) {
	for _, f := range c.fetch.inFlight[b] {
		f.abandon()
	}
}

func (f *fetchRequest) abandon() {
	f.abandoned = true
	f.cancel()
}

// linkTo returns the brokerLink for a broker, and creates it if necessary. The caller must hold mu.
func (c *Consumer) linkTo(broker partition.BrokerID) *brokerLink {
	l := c.fetch.links[broker]
	if l == nil {
		l = &brokerLink{Pace: pace.New(c.cfg.FetchBytes, baseTimeout)}
		c.fetch.links[broker] = l
	}
	return l
}

// prepareFetch builds the next request to a broker for the given partitions, and registers it as in
// flight. The caller must hold mu.
func (c *Consumer) prepareFetch(b partition.BrokerID, parts []*partitionState, now time.Time) *fetchRequest {
	s := c.fetch.sessions[b]
	if s == nil {
		s = newFetchSession()
		c.fetch.sessions[b] = s
	}
	f := &fetchRequest{broker: b, link: c.linkTo(b), session: s, generation: s.generation, started: now}
	maxBytes := int32(min(c.prefetchLimit(), f.link.Bytes()))
	listed := make([]partition.ReadPartition, len(parts))
	for i, p := range parts {
		s.add(p)
		listed[i] = partition.ReadPartition{ID: p.id, Epoch: p.leader.Epoch, From: p.fetchOffset, MaxBytes: maxBytes}
	}
	f.request = s.nextRequest(len(parts) < c.fetch.minSessionPartitions)
	f.request.MaxWaitMs, f.request.MaxBytes = int32(c.cfg.MaxWait/time.Millisecond), int32(f.link.Bytes())
	f.request.Partitions = listed
	f.ctx, f.cancel = context.WithTimeout(c.ctx, c.cfg.MaxWait+f.link.Limit())
	c.fetch.inFlight[b] = append(c.fetch.inFlight[b], f)
	return f
}

// handleFetchResponse buffers the fetched batches and updates the session, or resets the session
// after an error.
func (c *Consumer) handleFetchResponse(f *fetchRequest, resp partition.SessionResponse, data [][]byte, err error) {
	batches := make([][]log.Batch, len(data))
	batchErrs := make([]error, len(data))
	for i := range data {
		batches[i], batchErrs[i] = splitBatches(data[i])
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	requests := c.fetch.inFlight
	requests[f.broker] = slices.DeleteFunc(requests[f.broker], func(g *fetchRequest) bool { return g == f })
	now := time.Now()
	c.updateLink(f, data, now, err)
	s := f.session
	if f.generation != s.generation {
		return // the session was reset while this request was in flight
	}
	if err != nil || resp.Lost {
		c.resetSession(f, now, !f.abandoned)
		return
	}
	if resp.Session != 0 {
		s.id = resp.Session
	}
	var filled []*partitionState
	for i, a := range resp.Partitions {
		p := s.takePending(f.request.Epoch, a.ID)
		if p == nil {
			continue
		}
		before := p.bufferedBytes
		if !p.removed && p.generation == p.requestGeneration {
			c.handlePartitionResponse(p, a.ReadAnswer, batches[i], batchErrs[i], now)
		}
		if p.bufferedBytes == before {
			c.fetch.queue.push(p)
			continue
		}
		c.addBuffered(p, p.bufferedBytes-before)
		c.readyQueue.push(p)
		filled = append(filled, p)
	}
	for _, p := range filled {
		c.fetch.queue.push(p) // after the partitions that received nothing
	}
	if resp.Session == 0 {
		c.resetSession(f, now, false)
	}
	signal(c.wakeLoop)
}

// resetSession ends f's session and queues its pending partitions for a new request, with a backoff
// if failed is set. Responses to the session's other requests are ignored. The caller must hold mu.
func (c *Consumer) resetSession(f *fetchRequest, now time.Time, failed bool) {
	c.abandonFetches(f.broker)
	for _, p := range f.session.reset() {
		if failed && !p.removed && p.generation == p.requestGeneration {
			p.delayRetry(now, p.leader)
		}
		c.fetch.queue.push(p)
	}
}

// updateLink adapts the broker's request size and timeout to the outcome of f. The caller must hold
// mu.
func (c *Consumer) updateLink(f *fetchRequest, data [][]byte, now time.Time, err error) {
	l := f.link
	switch {
	case err == nil:
		bytes := 0
		for _, d := range data {
			bytes += len(d)
		}
		l.transferTime /= 2
		if 2*bytes >= l.Bytes() {
			l.transferTime = now.Sub(f.started)
		}
		l.Arrived(bytes, now.Sub(f.started))
	case f.abandoned || c.ctx.Err() != nil:
	case f.timedOut:
		l.TimedOut()
		c.cfg.Logger.Warn("fetch timed out", "broker", f.broker, "waited", now.Sub(f.started),
			"next_bytes", l.Bytes(), "next_limit", c.cfg.MaxWait+l.Limit())
	default:
		c.cfg.Logger.Debug("fetch failed", "broker", f.broker, "error", err)
	}
}
