package control

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A Config says how a controller judges. The zero value is usable.
type Config struct {
	// Session is how long a broker may be silent before it is fenced.
	//
	// Zero means 3 s.
	Session time.Duration

	// InMemory says that topics are kept in memory, which bounds their default size.
	//
	// Zero: on disk.
	InMemory bool

	// Voters is how many voters the quorum has: a topic's default number of replicas
	// counts them as brokers, for they will be.
	//
	// Zero means 1.
	Voters int
}

const (
	defaultSession = 3 * time.Second

	// After an entry that changed nothing, or was dropped, nothing is proposed for so
	// long: what the controller and the table disagree about must not fill the
	// metadata log, nor a quorum that takes nothing keep the controller busy.
	stallTime = 100 * time.Millisecond

	// How often a request is proposed before it is given up.
	maxTries = 3

	// An entry takes no further record once it is about this big, so that it fits
	// a batch of the metadata log.
	maxEntryBytes = 256 << 10
)

// A Controller is the deciding half of the controller. One is made with each
// table, and steps through all the reigns of its voter.
//
// A Controller is not safe for concurrent use, and the table must not change
// during a Step.
type Controller struct {
	cfg   Config
	table *partition.Table

	leading bool
	term    log.Epoch // in which the controller leads, or has led last
	look    bool      // something has been applied, or must be computed again
	stalled time.Time // nothing is proposed before
	flight  *plan     // the proposal under way, neither applied nor dropped; or nil

	waiting   []waiting                        // in order of arrival
	seen      map[partition.BrokerID]time.Time // the last sign of life of each unfenced broker
	condemned map[partition.BrokerID]sentence  // to be fenced, until they are
	dirty     map[partition.ID]struct{}        // partitions to look at
	ballots   map[partition.ID]*ballot         // partitions that wait for an election by their logs

	heard map[partition.BrokerID]log.Offset // how much each unfenced broker has applied, by its own word
	stops map[partition.BrokerID]parting    // of each stopping broker that leads nothing that others could

	reads   map[partition.BrokerID]reading // while the level of the metadata can rise
	common  int32                          // the highest level that all brokers read
	raiseAt time.Time                      // when common may be the level

	// founding is true from the first election of a new cluster until all its brokers have
	// reported their level.
	founding bool
}

// A parting says how many partitions a stopping broker leads because no other broker can. since
// is the table's offset from which on the broker has led no others.
type parting struct {
	leads int
	since log.Offset
}

// A sentence is why one incarnation of a broker will be fenced.
type sentence struct {
	epoch partition.BrokerEpoch
	why   EventKind
}

// New returns a controller that does not lead. It reads the table and never changes it.
func New(cfg Config, table *partition.Table) *Controller {
	if cfg.Session <= 0 {
		cfg.Session = defaultSession
	}
	cfg.Voters = max(cfg.Voters, 1)
	c := &Controller{cfg: cfg, table: table}
	c.forget()
	return c
}

// forget drops all that a reign has gathered: the table is all that outlives it.
func (c *Controller) forget() {
	c.stalled, c.flight, c.waiting, c.look = time.Time{}, nil, nil, false
	c.seen = make(map[partition.BrokerID]time.Time)
	c.condemned = make(map[partition.BrokerID]sentence)
	c.dirty = make(map[partition.ID]struct{})
	c.ballots = make(map[partition.ID]*ballot)
	c.heard = make(map[partition.BrokerID]log.Offset)
	c.stops = make(map[partition.BrokerID]parting)
	c.reads, c.common, c.raiseAt = make(map[partition.BrokerID]reading), 1, time.Time{}
}

// Leading reports whether the controller is in office.
func (c *Controller) Leading() bool { return c.leading }

// Term returns the term in which the controller leads, or has led last.
func (c *Controller) Term() log.Epoch { return c.term }

// Heard returns when the controller has last heard a broker's heartbeat. It is zero if the broker is
// fenced, or the controller does not lead.
func (c *Controller) Heard(id partition.BrokerID) time.Time { return c.seen[id] }

// End has the controller resign, unless the quorum has this voter lead in the same term.
func (c *Controller) End(now time.Time, leading bool, term log.Epoch) Output {
	if !c.leading || leading && term == c.term {
		return Output{}
	}
	return c.Step(now, Resign{})
}

// Step takes one input and returns what must be done about it.
func (c *Controller) Step(now time.Time, in Input) Output {
	var out Output
	switch in := in.(type) {
	case Lead:
		c.lead(now, in, &out)
	case Resign:
		c.resign(&out)
	case Applied:
		c.applied(now, in, &out)
	case Dropped:
		if in.Term != c.term {
			return out
		}
		c.dropped(now)
	case Tick:
		c.tick(now)
	case Broken:
		c.condemn(in.Broker, in.Epoch, FencedBroken)
	case LogEnds:
		c.logEnds(in)
	case Asked:
		c.asked(now, in, &out)
	}
	if c.leading {
		c.plan(now, &out)
		c.ask(now, &out)
	}
	return out
}

func (c *Controller) lead(now time.Time, in Lead, out *Output) {
	c.forget()
	c.leading, c.look, c.term = true, true, in.Term
	c.founding = len(c.table.Brokers()) == 0
	for _, b := range c.table.Brokers() {
		c.watch(now, b.ID)
		if !b.Fenced && b.ID != in.Self {
			out.Probe = append(out.Probe, b)
		}
	}
	for id := range c.table.All() {
		c.soil(id)
	}
}

func (c *Controller) resign(out *Output) {
	for _, r := range c.waiting {
		out.Replies = append(out.Replies, Reply{r.to, r.answer(partition.NotController)})
	}
	c.forget()
	c.leading = false
}

// asked queues a request. If the controller does not lead, or the request is a heartbeat that
// changes nothing, it answers at once.
func (c *Controller) asked(now time.Time, in Asked, out *Output) {
	r := requestOf(in.Request)
	var answer any
	switch h, ok := r.(*heartbeat); {
	case !c.leading:
		answer = r.answer(partition.NotController)
	case ok:
		c.hear(now, &h.in)
		answer = h.answerNow(c)
	}
	if answer != nil {
		out.Replies = append(out.Replies, Reply{in.Answer, answer})
		return
	}
	c.waiting = append(c.waiting, waiting{in.Answer, r})
}

// applied notes an applied entry. While this controller leads, it is the only one whose entries
// are applied. Nothing here depends on that, because requests are judged by the table after the
// entry.
func (c *Controller) applied(now time.Time, in Applied, out *Output) {
	if !c.leading {
		return
	}
	for _, id := range in.Changes.Brokers {
		c.watch(now, id)
		c.soil(c.table.PartitionsOf(id)...)
	}
	c.soil(in.Changes.Partitions...)
	c.look = true
	if c.flight == nil || len(in.Changes.Applied) != len(c.flight.records) {
		return
	}
	c.soil(c.flight.dirty...) // a record that was skipped is computed again
	for _, r := range c.flight.requests {
		r.tried()
	}
	for _, e := range c.flight.events {
		if in.Changes.Applied[e.record] {
			out.Events = append(out.Events, e.Event)
		}
	}
	c.flight, c.stalled = nil, time.Time{}
	if !slices.Contains(in.Changes.Applied, true) {
		c.stalled = now.Add(stallTime)
	}
}

func (c *Controller) dropped(now time.Time) {
	if c.flight == nil {
		return
	}
	c.soil(c.flight.dirty...)
	c.flight, c.look = nil, true
	c.stalled = now.Add(stallTime)
}

func (c *Controller) tick(now time.Time) {
	for _, b := range c.table.Brokers() {
		if seen, ok := c.seen[b.ID]; ok && now.Sub(seen) >= c.cfg.Session {
			c.condemn(b.ID, b.Epoch, FencedSilent)
		}
	}
	c.expireBallots(now)
	if at := c.nextRaise(); !at.IsZero() && !now.Before(at) {
		c.look = true
	}
}

// watch begins a broker's session if it is unfenced and has none, and ends the
// session of a fenced one.
func (c *Controller) watch(now time.Time, id partition.BrokerID) {
	b, ok := c.table.Broker(id)
	if !ok || b.Fenced {
		delete(c.seen, id)
		delete(c.heard, id)
		delete(c.stops, id)
		return
	}
	if _, ok := c.seen[id]; !ok {
		c.seen[id] = now
	}
}

// hear counts a heartbeat of a broker's present incarnation as a sign of life.
func (c *Controller) hear(now time.Time, in *HeartbeatRequest) {
	b, ok := c.table.Broker(in.Broker)
	if !ok || b.Epoch != in.Epoch {
		return
	}
	c.weigh(now, in)
	if _, watched := c.seen[in.Broker]; watched {
		c.seen[in.Broker] = now
		c.heard[in.Broker] = in.Applied
	}
}

// condemn sees to it that one incarnation is fenced; the first reason stands.
func (c *Controller) condemn(id partition.BrokerID, epoch partition.BrokerEpoch, why EventKind) {
	b, ok := c.table.Broker(id)
	if !c.leading || !ok || b.Fenced || b.Epoch != epoch {
		return
	}
	if s, ok := c.condemned[id]; !ok || s.epoch != epoch {
		c.condemned[id] = sentence{epoch, why}
	}
}

// soil marks partitions to be looked at.
func (c *Controller) soil(ids ...partition.ID) {
	for _, id := range ids {
		c.dirty[id] = struct{}{}
	}
}
