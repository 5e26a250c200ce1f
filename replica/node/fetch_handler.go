package node

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/internal/base/fetchbudget"
	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/connectivity"
	"github.com/samsalog/samsa/replica/identity"
	"github.com/samsalog/samsa/replica/internal/local"
)

// fetchBuffers holds a follower's fetch request and its response. It is reused between fetches.
type fetchBuffers struct {
	req          replica.FetchRequest
	resp         replica.FetchResponse
	encodeBuffer wire.Slab // buffer for the outgoing message: the request or the response
}

// handleFetch decodes and serves a follower's fetch. It returns promptly once ctx is canceled.
func (n *Node) handleFetch(ctx context.Context, m Message) (Message, error) {
	x, _ := n.fetchBuffersPool.Get().(*fetchBuffers)
	if x == nil {
		x = new(fetchBuffers)
	}
	defer n.fetchBuffersPool.Put(x)
	if err := x.req.Decode(m.Head); err != nil {
		return Message{}, err
	}
	data := n.serveFetch(ctx, &x.req, &x.resp)
	if len(x.req.Partitions) == 0 && !x.req.Cold {
		data = connectivity.Echo(m.Head)
	}
	w := x.encodeBuffer.Writer()
	x.resp.Layout(w.Codec())
	return Message{Kind: m.Kind, Head: x.encodeBuffer.Take(&w), Data: data}, nil
}

// serveFetch serves a decoded fetch. It fills in resp and returns the batches by partition.
func (n *Node) serveFetch(ctx context.Context, req *replica.FetchRequest, resp *replica.FetchResponse) [][]byte {
	*resp = replica.FetchResponse{Partitions: resp.Partitions[:0]}
	if !n.awaitFollowerRegistration(ctx, req) {
		resp.Code = partition.StaleBroker
		return nil
	}
	if req.Cold {
		return n.handleIncrementalFetch(ctx, req, resp)
	}
	s := n.newActiveFetch(fetchParams(req), len(req.Partitions))
	defer n.releaseActiveFetch(s)
	s.deferralEnd = n.deferralEnd()
	ackOnly := true
	if !n.findReplicas(req.Partitions, s) {
		n.awaitLeaderEpochs(ctx, req.Partitions)
		n.findReplicas(req.Partitions, s)
	}
	now := time.Now()
	for i := range req.Partitions {
		if !s.processFetchPartition(ctx, now, s.replicas[i], &s.Parts[i], req, &req.Partitions[i]) {
			resp.Code = partition.TimedOut
			return nil
		}
		ackOnly = ackOnly && req.Partitions[i].MaxBytes == 0
	}
	var data [][]byte
	if !ackOnly {
		r := fetchRoundFromContext(ctx)
		data = s.readOrWait(ctx, time.Duration(req.MaxWaitMs)*time.Millisecond, r)
		if r != nil && r.progress != fetchRequestSent {
			return nil // a producer has already delivered the response
		}
	}
	s.FillResponse(resp)
	return data
}

// checkFollower decides whether a fetch comes from the registered incarnation of its broker.
func (n *Node) checkFollower(req *replica.FetchRequest) identity.Verdict {
	n.mu.RLock()
	defer n.mu.RUnlock()
	registered, _ := n.table.Broker(req.From)
	return identity.CheckFetch(req.BrokerEpoch, registered, n.table.Offset())
}

// awaitFollowerRegistration reports whether checkFollower admits a fetch. A follower that has just
// restarted may have its registration before this broker does, so the fetch waits for it.
func (n *Node) awaitFollowerRegistration(ctx context.Context, req *replica.FetchRequest) bool {
	if verdict := n.checkFollower(req); verdict != identity.Pending {
		return verdict == identity.Admitted
	}
	ctx, cancel := context.WithTimeout(ctx, identity.RegistrationWait)
	defer cancel()
	_ = n.waitUntil(ctx, func() bool { return n.checkFollower(req) != identity.Pending })
	return n.checkFollower(req) == identity.Admitted
}

func fetchParams(req *replica.FetchRequest) replica.Serving {
	return replica.Serving{
		Follower: req.From, Number: req.Number(), Budget: int(req.MaxBytes), Least: int(req.MinBytes),
		DeferInSession: req.DeferInSession,
	}
}

// findReplicas stores the local replica for each partition of a fetch in s.replicas. It reports
// whether all of them exist and have reached the leader epochs that the follower expects.
func (n *Node) findReplicas(parts []replica.FetchPartition, s *activeFetch) bool {
	n.mu.RLock()
	defer n.mu.RUnlock()
	all := true
	for i := range parts {
		r := n.replicas[parts[i].ID]
		s.replicas[i] = r
		all = all && r != nil && r.Role().Epoch >= parts[i].Epoch
	}
	return all
}

// awaitLeaderEpochs waits briefly until the local replicas have reached the leader epochs that a
// follower expects. The follower may have received the metadata first, and an error response would
// make it back off for longer than this wait.
func (n *Node) awaitLeaderEpochs(ctx context.Context, parts []replica.FetchPartition) {
	var timeout <-chan time.Time
	for i := range parts {
		p := &parts[i]
		for {
			view := n.viewPartition(p.ID)
			if view.replica != nil && view.replica.Role().Epoch >= p.Epoch {
				break
			}
			if timeout == nil {
				timeout = time.After(metadataWaitTimeout)
			}
			wait := view.metadataChanged
			if view.roleChangesApplied != nil {
				wait = view.roleChangesApplied
			}
			select {
			case <-wait:
			case <-timeout:
				return
			case <-ctx.Done():
				return
			case <-n.ctx.Done():
				return
			}
		}
	}
}

// processFetchPartition passes one partition of a fetch to the leader state machine of r, which may
// be nil. It returns false if ctx is canceled before the replica's owner gets to it. The
// partition's result must then not be used.
func (s *activeFetch) processFetchPartition(ctx context.Context, now time.Time, r *Replica, part *local.Part, req *replica.FetchRequest, p *replica.FetchPartition) bool {
	*part = local.Part{Served: replica.ServeFetch(p, partition.UnknownPartition)}
	if r == nil {
		return true
	}
	o := &s.processOp
	if o.done == nil {
		o.done = make(chan struct{}, 1)
	}
	o.reset(req.From, s.Number, p, part)
	if !r.submitOpAndWait(now, o, o.done, ctx.Done()) {
		s.opPending = true
		return false
	}
	part.Replica, part.Role = &r.Replica, o.role
	return true
}

// processFetchOp has a leader process one partition of a follower's fetch. It can be reused once it
// has completed.
type processFetchOp struct {
	follower         partition.BrokerID
	fetchNumber      replica.FetchNumber
	requestPartition replica.FetchPartition
	result           *replica.Served
	role             *local.Role // the replica's role when the op was performed
	done             chan struct{}
}

func (o *processFetchOp) reset(from partition.BrokerID, n replica.FetchNumber, p *replica.FetchPartition, part *local.Part) {
	o.follower, o.fetchNumber, o.requestPartition, o.result = from, n, *p, &part.Served
}

func (o *processFetchOp) perform(r *Replica, now time.Time) {
	o.role, _ = r.HandleFetch(now, o.follower, o.fetchNumber, &o.requestPartition, o.result)
	r.reportAppendedBytes(o.follower, &o.result.Answer)
}

// activeFetch is the state of a follower's fetch or a consumer's read that is being served.
type activeFetch struct {
	local.Request
	replicas  []*Replica // by partition of a follower's fetch
	processOp processFetchOp
	waker     requestWaker
	opPending bool // a replica's owner may still use op, so this value must not be reused

	deferralEnd <-chan struct{}          // see Node.deferralEnd
	reservation *fetchbudget.Reservation // of a consumer's response that goes to a socket; otherwise nil

	node               *Node
	lock               chan struct{}   // semaphore that guards all fields; the request's goroutine holds it except in waitForWakeup
	followerFetchRound *fetchRound     // the follower's round, if it is in this process and this fetch is delayed
	ctx                context.Context // the context of that fetch
}

// newActiveFetch returns an activeFetch with space for the given number of parts, which the caller
// must fill in. The caller returns it with releaseActiveFetch. The pool is per node, for the reason
// given at newProduceOp.
func (n *Node) newActiveFetch(request replica.Serving, parts int) *activeFetch {
	s, _ := n.activeFetchPool.Get().(*activeFetch)
	if s == nil {
		s = &activeFetch{node: n, lock: make(chan struct{}, 1)}
	}
	s.reset(request, parts)
	return s
}

func (s *activeFetch) reset(request replica.Serving, parts int) {
	s.Serving = request
	s.Parts = slices.Grow(s.Parts[:0], parts)[:parts]
	s.replicas = slices.Grow(s.replicas[:0], parts)[:parts]
	if len(s.Data) != parts {
		s.Data = nil
	}
}

func (n *Node) releaseActiveFetch(s *activeFetch) {
	if s.opPending {
		return
	}
	clear(s.Parts)
	clear(s.replicas)
	s.Data, s.Meter, s.reservation = nil, nil, nil
	s.deferralEnd = nil
	n.activeFetchPool.Put(s)
}

// readOrWait reads the available records. If there are too few, it waits for more, up to the
// timeout, and reads again. r is the follower's round if the follower is in this process, and
// otherwise nil. With a round, producers may serve this fetch and the follower's later ones
// directly.
func (s *activeFetch) readOrWait(ctx context.Context, timeout time.Duration, r *fetchRound) [][]byte {
	if s.Gather(false) || timeout <= 0 || s.reservation.Denied() {
		return s.Data
	}
	s.lock <- struct{}{}
	defer func() { <-s.lock }()
	var deferralEnd <-chan struct{}
	shortenedTimeout := remoteHighWatermarkDelay
	if r != nil {
		shortenedTimeout = replica.HighWatermarkDelay
		s.followerFetchRound, s.ctx, s.waker.inProcessFetch = r, ctx, s
		defer func() { s.followerFetchRound, s.ctx, s.waker.inProcessFetch = nil, nil, nil }()
	} else if s.deferralEnd != nil && s.MayDeferHighWatermarks() {
		shortenedTimeout, deferralEnd = 0, s.deferralEnd
	}
	s.waker.startTimer(timeout, shortenedTimeout)
	defer s.waker.stopTimer()
	defer s.StopWaiting()
	if s.HasUpdate() {
		s.waker.Soon()
	}
	for {
		s.releaseUnusedMemory()
		s.StartWaiting(&s.waker)
		switch expired := s.waitForWakeup(ctx, deferralEnd); {
		case r != nil && r.progress != fetchRequestSent, ctx.Err() != nil:
			return s.Data
		case s.Gather(true), expired, s.reservation.Denied():
			return s.Data
		}
	}
}

// waitForWakeup waits for the waker, and reports whether the timeout, the deferral or ctx ended
// instead. It releases s.lock meanwhile, so that a producer can serve the fetch.
func (s *activeFetch) waitForWakeup(ctx context.Context, deferralEnd <-chan struct{}) (expired bool) {
	<-s.lock
	defer func() { s.lock <- struct{}{} }()
	select {
	case <-s.waker.wake:
		return false
	case <-s.waker.timer.C:
		idle.Park(ctx, s.node.WhileIdle).Wait(ctx, s.waker.wake)
	case <-deferralEnd:
	case <-ctx.Done():
	}
	return true
}

// remoteHighWatermarkDelay is how long a leader may delay a response that only carries a new high
// watermark to a follower in another process, if that may need it. If the next record arrives sooner,
// one response carries both, which saves a fetch. Within one process a fetch is only a function call, so the
// shorter replica.HighWatermarkDelay applies.
const remoteHighWatermarkDelay = 10 * replica.HighWatermarkDelay

// requestWaker wakes a delayed request. It implements the waker interface of package local, and can
// be reused after stopTimer.
type requestWaker struct {
	wake             chan struct{} // capacity 1
	timer            *time.Timer   // ends the wait
	shortenedTimeout atomic.Int64  // the time.Duration from Soon to the end of the wait; 0 once Soon was called

	inProcessFetch *activeFetch // non-nil if a producer may serve the request directly instead of waking it
}

// startTimer prepares the waker for a wait of up to timeout. Calling Soon resets the wait to
// shortenedTimeout, unless that is zero.
func (b *requestWaker) startTimer(timeout, shortenedTimeout time.Duration) {
	b.shortenedTimeout.Store(int64(shortenedTimeout))
	if b.timer == nil {
		b.wake, b.timer = make(chan struct{}, 1), time.NewTimer(timeout)
		return
	}
	b.timer.Reset(timeout)
}

// stopTimer ends a wait. The request must no longer be in any wait list.
func (b *requestWaker) stopTimer() {
	b.timer.Stop()
	select {
	case <-b.wake:
	default:
	}
}

// Ring wakes the request at once.
func (b *requestWaker) Ring(*local.Delayed) { chans.Notify(b.wake) }

// Soon makes the wait end after the short delay that was passed to startTimer.
func (b *requestWaker) Soon() {
	if timeout := b.shortenedTimeout.Swap(0); timeout > 0 {
		b.timer.Reset(time.Duration(timeout))
	}
}

// Left does nothing. A request keeps waiting when a newer one replaces it in a wait list.
func (b *requestWaker) Left(*local.Delayed) {}
