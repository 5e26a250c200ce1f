package node

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/samsalog/samsa/internal/base/busy"
	"github.com/samsalog/samsa/internal/base/fetchbudget"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/internal/local"
)

const (
	maxConsumerSessions = 1000            // consumer sessions per broker
	sessionIdleTimeout  = 2 * time.Minute // how long a session is kept without a request
)

// consumerSession is the fetch session of one consumer (KIP-227). The consumer may have two
// requests in flight. The second ends the wait of the first, and is served after it.
type consumerSession struct {
	fetchSession
	id          int64         // 0 if the session ends with its first response
	requestLock chan struct{} // semaphore: held by the request that is being served
	live        readQueue     // ready partitions that were taken but not read; they precede the other ready ones
	backlogs    sessionBacklogs
}

// HandleReadSession serves a request in a consumer's fetch session. It returns promptly once ctx is
// canceled.
func (n *Node) HandleReadSession(ctx context.Context, req partition.SessionRequest) (partition.SessionResponse, [][]byte) {
	k := n.consumerSessions.sessionFor(&req)
	if k == nil {
		return partition.SessionResponse{Lost: true}, nil
	}
	if req.Epoch > 0 && !k.beginRequest(ctx, req.Epoch) {
		n.consumerSessions.remove(k.id, k)
		return partition.SessionResponse{Lost: true}, nil
	}
	defer k.endRequest()
	for _, id := range req.Forgotten {
		k.remove(id)
	}
	resp := partition.SessionResponse{Session: k.id}
	for i := range req.Partitions {
		p := &req.Partitions[i]
		k.remove(p.ID)
		var part local.Part
		n.validateRead(ctx, p, req.Uncommitted, &part)
		if part.MustRespondNow() {
			resp.Partitions = append(resp.Partitions, n.sessionPartitionResponse(p.ID, &part))
			continue
		}
		k.add(&part, replica.FetchPartition{ID: p.ID, Fetch: p.From, MaxBytes: p.MaxBytes, HighWatermark: p.From})
	}
	timeout := time.Duration(req.MaxWaitMs) * time.Millisecond
	if len(resp.Partitions) > 0 || !k.live.isEmpty() || !k.backlogs.isEmpty() {
		timeout = 0
	}
	if !k.waitForUpdate(ctx, n, timeout) {
		n.consumerSessions.remove(k.id, k) // the consumer will not receive this response
		return partition.SessionResponse{Lost: true}, nil
	}
	if k.id != 0 && timeout > 0 {
		busy.Yield() // one fsync commits many partitions, and the first of them has woken this request
	}
	reservation := fetchbudget.FromContext(ctx)
	params := replica.Serving{Budget: max(int(reservation.LimitBytes(req.MaxBytes)), 1), Fill: req.Fill, Remote: req.Remote}
	var served []local.Part
	noteServed := func(part *local.Part) {
		if req.ReportEnds {
			served = append(served, *part)
		}
	}
	data := n.readSessionPartitions(k, &resp, nil, params, reservation, noteServed)
	for turn := 0; turn < maxTurns && needsTurn(reservation, data) && reservation.Await(ctx); turn++ {
		data = n.readSessionPartitions(k, &resp, data, params, reservation, noteServed)
	}
	if req.ReportEnds {
		resp.Ends = k.movedEnds(served)
	}
	if k.MarkResponded(time.Now()); k.id == 0 {
		k.drop()
	}
	return resp, data
}

// readSessionPartitions adds the partitions that have records to a response, up to its budget.
// The remaining ones keep their places in the session. data has the batches of the response so far.
func (n *Node) readSessionPartitions(k *consumerSession, resp *partition.SessionResponse, data [][]byte, params replica.Serving, reservation *fetchbudget.Reservation, noteServed func(*local.Part)) [][]byte {
	s := n.newConsumerFetch(params, 1, reservation)
	defer n.releaseActiveFetch(s)
	data = append(data, make([][]byte, len(resp.Partitions)-len(data))...)
	servedBacklog := false
	for s.Budget > 0 {
		next, isBacklog, ok := k.takeNext()
		if !ok {
			break
		}
		servedBacklog = servedBacklog || isBacklog
		requested := next.request
		s.Parts[0] = next.part
		at := &s.Parts[0]
		s.Gather(true)
		if high, idle := s.Delayed(&at.Served); idle && len(s.Data[0]) == 0 {
			if reservation.Denied() {
				k.live.pushFront(next) // only the first partition of a response waits for memory
				break
			}
			requested.HighWatermark = high.High // compaction has removed all records in that range
			k.Watch(replica.FetchNumber{}, at, requested)
			continue
		}
		resp.Partitions = append(resp.Partitions, n.sessionPartitionResponse(at.Answer.ID, at))
		data = append(data, s.Data[0])
		noteServed(at)
		if len(s.Data[0]) > 0 {
			n.workers.counters.addBytesRead(at.Replica.Topic.Name, len(s.Data[0]))
		}
		s.Budget -= len(s.Data[0])
	}
	k.backlogs.noteResponse(s.Budget <= 0, servedBacklog)
	return data
}

func (n *Node) sessionPartitionResponse(id partition.ID, part *local.Part) partition.SessionAnswer {
	var epoch log.Epoch
	leader := n.self
	if part.Answer.Code == partition.OK {
		epoch = part.Role.Epoch
	} else {
		epoch, leader = n.leaderOf(id)
	}
	return partition.SessionAnswer{
		ID:   id,
		Code: part.Answer.Code, HighWatermark: part.Answer.HighWatermark, Start: part.Answer.Start, Epoch: epoch, Leader: leader,
		Undecided: part.Undecided,
	}
}

// beginRequest waits until the previous request has been served, and checks the session epoch. It
// returns false if the session is lost.
func (k *consumerSession) beginRequest(ctx context.Context, epoch int32) bool {
	select {
	case k.requestLock <- struct{}{}: // the common case
	default:
		if !k.awaitPreviousRequest(ctx) {
			return false
		}
	}
	if !k.Continue(epoch) {
		k.endRequest()
		return false
	}
	return true
}

// awaitPreviousRequest ends the wait of the current request, and acquires requestLock after it. It
// returns false if the session is dropped or ctx is canceled.
func (k *consumerSession) awaitPreviousRequest(ctx context.Context) bool {
	k.addQueuedRequests(1)
	defer k.addQueuedRequests(-1)
	select {
	case k.requestLock <- struct{}{}:
		return true
	case <-k.dropped:
		return false
	case <-ctx.Done():
		return false
	}
}

func (k *consumerSession) endRequest() { <-k.requestLock }

// addQueuedRequests adjusts the number of queued requests, and notifies the current one.
func (k *consumerSession) addQueuedRequests(delta int32) {
	k.queuedRequests.Add(delta)
	k.wakeWaitingRequest()
}

// consumerSessions holds the fetch sessions of consumers, by session ID.
type consumerSessions struct {
	sessionCache[int64, *consumerSession]
}

// sessionFor returns the session of a request, or nil if the session is lost. If the request starts
// a session, sessionFor creates it, with requestLock held.
func (s *consumerSessions) sessionFor(req *partition.SessionRequest) *consumerSession {
	s.mu.Lock()
	k := s.sessions[req.Session]
	if req.Epoch > 0 {
		s.mu.Unlock()
		return k
	}
	if k != nil {
		defer k.drop()
		delete(s.sessions, k.id)
	}
	k = &consumerSession{requestLock: make(chan struct{}, 1)}
	k.init(partition.NoBroker, replica.NewReadSession[*local.Delayed]())
	k.requestLock <- struct{}{}
	if req.Epoch < 0 || len(s.sessions) >= maxConsumerSessions {
		s.mu.Unlock()
		return k
	}
	for k.id == 0 || s.sessions[k.id] != nil {
		k.id = rand.Int64()
	}
	s.replaceAndUnlock(k.id, k)
	return k
}
