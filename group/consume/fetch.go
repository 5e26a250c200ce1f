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

// parked is the shortest time after which a request without an answer is taken to be waiting
// for data at the leader.
const parked = 2 * time.Millisecond

// few is from how many partitions at one broker a session saves time. One or two cost the same
// without it, and leave its place at the broker to another consumer.
const few = 3

// errMisfit stands for an answer that does not fit its request.
var errMisfit = errors.New("the answer does not fit the request")

// fetching is what the consumer has under way. It is guarded by the consumer's mu.
//
// No record may cost work for each partition. So a part is looked at only if it is in a queue,
// and it gets there when something about it changes. [Consumer.dispatch] looks at all parts. That is
// for rare events: a change of the metadata or of the group, a fault, a call of the application.
type fetching struct {
	links    map[partition.BrokerID]*link
	sessions map[partition.BrokerID]*session
	flights  map[partition.BrokerID][]*flight // two a leader at most, the older one first
	changed  <-chan struct{}                  // closed when the leaders may be others
	lookAt   time.Time                        // when to look again if a parked request holds up a new one
	retryAt  time.Time                        // when the first part that had a fault is read again; zero: there is none
	due      queue                            // parts that may need a new request
	ahead    int                              // bytes in the buffers of parts that are not paused
	few      int                              // fewer partitions than this are read without a session
}

// A link is what the consumer has learnt of the way to one broker.
type link struct {
	pace.Pace
	transfer time.Duration // that the last full answer took; halved by each smaller one
}

// A flight is one request to a leader.
type flight struct {
	broker  partition.BrokerID
	link    *link
	session *session
	life    int // of the session
	request partition.SessionRequest
	started time.Time
	ctx     context.Context
	cancel  context.CancelFunc
	void    bool // the consumer has cancelled it
	late    bool // it has reached its time limit
}

// dispatch looks at all parts, and sends the requests that are needed. It may run on many
// goroutines at once.
func (c *Consumer) dispatch() {
	c.mu.Lock()
	c.recount()
	c.fetching.retryAt = time.Time{}
	located := false
	for _, p := range c.parts {
		located = located || p.located
		c.fetching.due.push(p)
		if len(p.buffer) > 0 && !p.withheld() && c.full.push(p) {
			signal(c.wake)
		}
	}
	for _, s := range c.fetching.sessions {
		if s.id != 0 {
			s.prune()
		}
	}
	if !located {
		c.fetching.changed = nil // no leader matters now, and a closed channel would keep run awake
	}
	c.mu.Unlock()
	c.request()
}

// request sends the requests that the parts that are due need.
func (c *Consumer) request() {
	for _, f := range c.plan() {
		c.running.Go(func() { c.fly(f) })
	}
}

// fly sends a request and takes in its answer. It goes on with the next one.
func (c *Consumer) fly(f *flight) {
	for f != nil {
		resp, data, err := c.cluster.Read(f.ctx, f.broker, f.request)
		if err == nil && len(data) != len(resp.Partitions) {
			err = errMisfit
		}
		f.late = errors.Is(f.ctx.Err(), context.DeadlineExceeded)
		f.cancel()
		c.land(f, resp, data, err)
		f = nil
		for i, g := range c.plan() {
			if i == 0 {
				f = g // on the stack that has grown already
				continue
			}
			c.running.Go(func() { c.fly(g) })
		}
	}
}

// plan returns a request for each leader from which data is due, and for those that keep parts of
// this consumer in a session. The caller must send them. plan may run on many goroutines at once.
func (c *Consumer) plan() (flights []*flight) {
	parts, ids := c.takeDue()
	var leaders []Leader
	var changed <-chan struct{}
	if len(parts) > 0 {
		leaders, changed = c.cluster.Leaders(ids)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(parts) > 0 && c.fetching.changed != changed {
		c.fetching.changed = changed
		signal(c.kick) // run must look at this one, and at all leaders
	}
	if c.closing {
		return nil
	}
	now := time.Now()
	full := c.fetching.ahead >= c.cfg.BufferBytes
	wanted := make(map[partition.BrokerID][]*part)
	var brokers []partition.BrokerID
	for i, p := range parts {
		if !c.wants(p, leaders[i], now) {
			continue
		}
		if full {
			c.fetching.due.push(p)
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
			flights = append(flights, c.prepare(b, wanted[b], now))
			continue
		}
		for _, p := range wanted[b] {
			c.fetching.due.push(p)
		}
	}
	for b, s := range c.fetching.sessions {
		if !full && len(s.asked) > 0 && len(c.fetching.flights[b]) == 0 {
			flights = append(flights, c.prepare(b, nil, now))
		}
	}
	return flights
}

// maySend reports whether a request to a broker can leave now. A session has two under way at most:
// the broker ends the wait of the first when the second comes. Without a session a request that
// waits is cancelled, and a new one takes its place. The caller holds mu.
func (c *Consumer) maySend(b partition.BrokerID, now time.Time) bool {
	flights := c.fetching.flights[b]
	if len(flights) == 0 {
		return true
	}
	f := flights[0]
	if len(flights) > 1 || f.life != f.session.life || !c.parked(f, now) {
		return false
	}
	if f.session.id == 0 {
		f.abandon()
		return false
	}
	return true
}

// takeDue returns the parts that may need a new request, and whose place is known. Those that
// have waited longest come first, because a leader fills its answer in the order of the request.
func (c *Consumer) takeDue() ([]*part, []partition.ID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.fetching.due.len()
	parts, ids := make([]*part, 0, n), make([]partition.ID, 0, n)
	for range n {
		if p := c.fetching.due.pop(); p.located {
			parts = append(parts, p)
			ids = append(ids, p.id)
		}
	}
	return parts, ids
}

// wants reports whether a read of p should go to its leader now; the caller holds mu.
func (c *Consumer) wants(p *part, l Leader, now time.Time) bool {
	if p.gone || l.Broker == partition.NoBroker {
		return false
	}
	if s := p.reading; s != nil && p.leader != l { // the answer may never come
		if s.id != 0 {
			s.leave(p)
		}
		if s.id == 0 || len(s.asked) == 0 {
			c.abandon(p.leader.Broker)
		}
		if s.id == 0 {
			return false
		}
	}
	if p.awaited() || p.withheld() || p.bytes >= c.share() {
		return false
	}
	if now.Before(p.retryAt) && l == p.failed {
		if at := c.fetching.retryAt; at.IsZero() || p.retryAt.Before(at) {
			c.fetching.retryAt = p.retryAt
			signal(c.more)
		}
		return false
	}
	return true
}

// share is how much of a partition is fetched ahead; the caller holds mu.
func (c *Consumer) share() int {
	return max(1, min(c.cfg.FetchBytes, c.cfg.BufferBytes/max(1, len(c.parts))))
}

// parked reports whether a request waits at its broker, or none of its parts needs the answer any
// more. An answer that may be on its way is waited for: on a slow link a new one would come behind
// it, or the same data would cross the link again. The caller holds mu.
func (c *Consumer) parked(f *flight, now time.Time) bool {
	at := f.started.Add(max(parked, 2*f.link.transfer))
	if !now.Before(at) || !f.session.awaited() {
		return true
	}
	// Only a moment that is earlier than the one in view is news: run itself comes
	// this way, and two requests must not keep waking it by turns.
	if look := c.fetching.lookAt; !now.Before(look) || at.Before(look) {
		c.fetching.lookAt = at
		signal(c.more)
	}
	return false
}

// abandon ends all requests to a broker; the caller holds mu.
func (c *Consumer) abandon(b partition.BrokerID) {
	for _, f := range c.fetching.flights[b] {
		f.abandon()
	}
}

func (f *flight) abandon() {
	f.void = true
	f.cancel()
}

// linkTo returns the link to a broker; the caller holds mu.
func (c *Consumer) linkTo(broker partition.BrokerID) *link {
	l := c.fetching.links[broker]
	if l == nil {
		l = &link{Pace: pace.New(c.cfg.FetchBytes, usual)}
		c.fetching.links[broker] = l
	}
	return l
}

// prepare returns the next request to a broker, which names some parts; the caller holds mu.
func (c *Consumer) prepare(b partition.BrokerID, parts []*part, now time.Time) *flight {
	s := c.fetching.sessions[b]
	if s == nil {
		s = newSession()
		c.fetching.sessions[b] = s
	}
	f := &flight{broker: b, link: c.linkTo(b), session: s, life: s.life, started: now}
	share := int32(min(c.share(), f.link.Bytes()))
	named := make([]partition.ReadPartition, len(parts))
	for i, p := range parts {
		s.name(p)
		named[i] = partition.ReadPartition{ID: p.id, Epoch: p.leader.Epoch, From: p.fetch, MaxBytes: share}
	}
	f.request = s.next(len(parts) < c.fetching.few)
	f.request.MaxWaitMs, f.request.MaxBytes = int32(c.cfg.MaxWait/time.Millisecond), int32(f.link.Bytes())
	f.request.Partitions = named
	f.ctx, f.cancel = context.WithTimeout(c.ctx, c.cfg.MaxWait+f.link.Limit())
	c.fetching.flights[b] = append(c.fetching.flights[b], f)
	return f
}

// land takes in an answer.
func (c *Consumer) land(f *flight, resp partition.SessionResponse, data [][]byte, err error) {
	batches := make([][]log.Batch, len(data))
	faults := make([]error, len(data))
	for i := range data {
		batches[i], faults[i] = split(data[i])
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	flights := c.fetching.flights
	flights[f.broker] = slices.DeleteFunc(flights[f.broker], func(g *flight) bool { return g == f })
	now := time.Now()
	c.learn(f, data, now, err)
	s := f.session
	if f.life != s.life {
		return // a request beside this one has failed
	}
	if err != nil || resp.Lost {
		c.endSession(f, now, !f.void)
		return
	}
	if resp.Session != 0 {
		s.id = resp.Session
	}
	var filled []*part
	for i, a := range resp.Partitions {
		p := s.answered(f.request.Epoch, a.ID)
		if p == nil {
			continue
		}
		before := p.bytes
		if !p.gone && p.generation == p.asked {
			c.take(p, a.ReadAnswer, batches[i], faults[i], now)
		}
		if p.bytes == before {
			c.fetching.due.push(p)
			continue
		}
		c.charge(p, p.bytes-before)
		c.full.push(p)
		filled = append(filled, p)
	}
	for _, p := range filled {
		c.fetching.due.push(p) // behind those that got nothing
	}
	if resp.Session == 0 {
		c.endSession(f, now, false)
	}
	signal(c.wake)
}

// endSession has all parts of a session asked for again, after a delay if the broker failed. Other
// requests of the session have no effect any more. The caller holds mu.
func (c *Consumer) endSession(f *flight, now time.Time, failed bool) {
	c.abandon(f.broker)
	for _, p := range f.session.end() {
		if failed && !p.gone && p.generation == p.asked {
			p.delay(now, p.leader)
		}
		c.fetching.due.push(p)
	}
}

// learn notes what a flight says of its link; the caller holds mu.
func (c *Consumer) learn(f *flight, data [][]byte, now time.Time, err error) {
	l := f.link
	switch {
	case err == nil:
		bytes := 0
		for _, d := range data {
			bytes += len(d)
		}
		l.transfer /= 2
		if 2*bytes >= l.Bytes() {
			l.transfer = now.Sub(f.started)
		}
		l.Arrived(bytes, now.Sub(f.started))
	case f.void || c.ctx.Err() != nil:
	case f.late:
		l.TimedOut()
		c.cfg.Logger.Warn("fetch timed out", "broker", f.broker, "waited", now.Sub(f.started),
			"next_bytes", l.Bytes(), "next_limit", c.cfg.MaxWait+l.Limit())
	default:
		c.cfg.Logger.Debug("fetch failed", "broker", f.broker, "error", err)
	}
}
