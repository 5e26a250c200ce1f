package consume

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"sync"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A Record is one that has been read. Its slices share the memory of its batch:
// they may be kept, and must not be written to.
type Record struct {
	Topic     string
	TopicID   partition.UUID // zero in a record that the caller has made: any topic of that name
	Partition partition.PartitionID
	Epoch     log.Epoch
	log.Record
}

// A Consumer reads records. It begins to, and joins its group, with the first
// loop or Poll, and goes on until Close. One loop or Poll runs at a time; all other
// methods may be called from any goroutine.
type Consumer struct {
	cfg     Config
	cluster Cluster
	ctx     context.Context // ends with Close
	stop    context.CancelFunc
	running sync.WaitGroup // every goroutine of this consumer

	wake   chan struct{} // room for one: the loop should look again
	kick   chan struct{} // room for one: run should look again, at all parts
	more   chan struct{} // room for one: run should look again, at the parts that are due
	idle   chan struct{} // room for one: no loop body runs
	commit chan struct{} // room for one: the call with its token in it commits
	late   chan struct{} // closed when Close waits for a call-back no longer

	mu       sync.Mutex // guards all below; never held across a call that may wait
	started  bool
	closing  bool
	closed   chan struct{} // nil until Close; closed when it is done
	inUse    bool          // a loop or a Poll is under way
	unused   chan struct{} // not nil: a caller waits until no loop and no Poll is under way
	body     bool          // the caller may be processing records
	deaf     bool          // Close has not waited until the loop's body came back
	hands    []*part       // those of which the caller has records
	holding  bool          // no record may be handed out: a change waits for its turn, or has it
	fault    error         // for the next call that asks for records
	parts    []*part       // all that is read, in the order in which it came
	full     queue         // parts with records; the first has the turn
	inflated []*part       // parts whose reader may hold a decompressed batch
	fetching fetching
	locating bool
	patience struct{ commit, offsets, leader, external patience } // by kind of call
	member   membership                                           // of a group

	outage outage // of the application's database; mu does not guard it
}

// New returns a consumer, or says all that is wrong with cfg. It starts nothing.
func New(cfg Config, cluster Cluster) (*Consumer, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	c := &Consumer{
		cfg: cfg, cluster: cluster,
		wake: make(chan struct{}, 1), kick: make(chan struct{}, 1), more: make(chan struct{}, 1), idle: make(chan struct{}, 1),
		commit: make(chan struct{}, 1), late: make(chan struct{}),
	}
	c.member.left = make(chan struct{})
	c.patience.commit, c.patience.offsets, c.patience.leader, c.patience.external = newPatience(), newPatience(), newPatience(), newPatience()
	c.fetching.links = make(map[partition.BrokerID]*link)
	c.fetching.sessions = make(map[partition.BrokerID]*session)
	c.fetching.flights = make(map[partition.BrokerID][]*flight)
	c.fetching.few = few
	c.fetching.due.mark = func(p *part) *bool { return &p.due }
	c.full.mark = func(p *part) *bool { return &p.full }
	c.ctx, c.stop = context.WithCancel(context.Background())
	if cfg.Group != "" {
		c.member.session = group.NewSession(group.SessionConfig{
			Group: cfg.Group, Member: cfg.Member, Topics: cfg.Topics,
			Session: cfg.SessionTimeout, Rebalance: cfg.RebalanceTimeout,
			Assignor: cfg.Assignor, Instance: cfg.Instance, Rack: cfg.Rack, Client: cfg.Client, Home: cfg.Home, Seen: cfg.Seen, Retention: cfg.CommitRetention,
		})
	}
	return c, nil
}

// Records returns a loop over what is read, one record at a time. The loop ends
// without an error when ctx ends; with an error the record is zero, and the loop
// is over.
func (c *Consumer) Records(ctx context.Context) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		for rec, err := range c.Each(ctx) {
			if !yield(*rec, err) {
				return
			}
		}
	}
}

// Each is [Consumer.Records] for a caller with a type of its own for records. The record belongs to
// the caller until the body of the loop ends.
func (c *Consumer) Each(ctx context.Context) iter.Seq2[*Record, error] {
	return func(yield func(*Record, error) bool) {
		if err := c.begin(); err != nil {
			yield(new(Record), err)
			return
		}
		var fault error
		func() {
			defer c.end(ctx) // after a panic too
			if fault = c.loop(ctx, yield); ctx.Err() != nil {
				fault = nil
			}
		}()
		if fault != nil {
			yield(new(Record), fault)
		}
	}
}

// loop hands out records until there is cause to stop. It returns that cause if it is an error.
func (c *Consumer) loop(ctx context.Context, yield func(*Record, error) bool) error {
	for {
		got, err := c.next(ctx)
		if err != nil {
			return err
		}
		rec, reader := got.part.record(got.batch.Epoch()), got.batch.Reader()
		stopped := false
		for !stopped && reader.Next(&rec.Record) {
			if rec.Offset < got.from {
				continue
			}
			if stopped = !c.hand(ctx, got, rec.Offset); !stopped && !yield(&rec, nil) {
				return nil
			}
		}
		if err := reader.Err(); err != nil {
			c.corrupt(got, err)
		}
		if !stopped {
			c.used(got)
		}
	}
}

// Poll returns up to max records as soon as there is one. It says that those of
// the Poll before are processed. Its error is that of ctx, if that has ended.
func (c *Consumer) Poll(ctx context.Context, max int) ([]Record, error) {
	return Poll(ctx, c, max, func(r *Record) Record { return *r })
}

// Poll is [Consumer.Poll] for a caller with a type of its own for records. form returns a record as
// that type. It must not keep its argument, and must not call the consumer.
func Poll[R any](ctx context.Context, c *Consumer, max int, form func(*Record) R) ([]R, error) {
	if err := c.begin(); err != nil {
		return nil, err
	}
	defer c.release()
	for {
		got, err := c.next(ctx)
		if err != nil {
			return nil, err
		}
		recs, err := collect(c, got, max, form)
		if len(recs) > 0 || err != nil {
			return recs, err
		}
	}
}

// Seek makes offset the next one to be read of a partition.
func (c *Consumer) Seek(place Place, offset log.Offset) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closing {
		return ErrClosed
	}
	p := c.find(place)
	if p == nil || p.revoking {
		return &Error{place, ErrNotAssigned}
	}
	if offset < 0 {
		return &Error{place, fmt.Errorf("%w: offset %d", partition.OutOfRange, offset)}
	}
	p.start(mark{offset, log.NoEpoch})
	p.inHand, p.sought = false, true
	signal(c.kick)
	signal(c.wake)
	return nil
}

// Pause stops the delivery of partitions, until Resume or until they are revoked.
func (c *Consumer) Pause(places ...Place) error { return c.pause(places, true) }

// Resume undoes Pause.
func (c *Consumer) Resume(places ...Place) error { return c.pause(places, false) }

func (c *Consumer) pause(places []Place, paused bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closing {
		return ErrClosed
	}
	for _, place := range places {
		p := c.find(place)
		if p == nil {
			return &Error{place, ErrNotAssigned}
		}
		p.paused = paused
		signal(c.kick) // also if a later place is not assigned
		signal(c.wake)
	}
	return nil
}

// Assigned returns the partitions that are read now, in the order in which they came.
func (c *Consumer) Assigned() []Place {
	c.mu.Lock()
	defer c.mu.Unlock()
	var places []Place
	for _, p := range c.parts {
		if !p.revoking {
			places = append(places, p.place)
		}
	}
	return places
}

// begin starts a loop or a Poll. Until release, no other one may begin.
func (c *Consumer) begin() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.closing:
		return ErrClosed
	case c.inUse:
		return ErrInUse
	}
	c.inUse = true
	if !c.started {
		c.started = true
		c.running.Go(c.run)
	}
	return nil
}

// release is the end of begin.
func (c *Consumer) release() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.inUse = false
	if c.unused != nil {
		close(c.unused)
		c.unused = nil
	}
}

// end is the end of a loop: what is in hand is not finished, and what is, is
// committed.
func (c *Consumer) end(ctx context.Context) {
	defer c.release()
	c.mu.Lock()
	c.giveBack()
	c.mu.Unlock()
	if c.member.session == nil || c.cfg.Manual || c.ctx.Err() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastWords)
	defer cancel()
	if err := c.commitDue(ctx, nil); err != nil {
		c.cfg.Logger.Warn("last commit of a loop failed", "error", err)
	}
}

// find returns the part of a place, or nil; the caller holds mu.
func (c *Consumer) find(place Place) *part {
	i := slices.IndexFunc(c.parts, func(p *part) bool { return p.place == place })
	if i < 0 {
		return nil
	}
	return c.parts[i]
}

// signal leaves a token, if there is none yet.
func signal(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}
