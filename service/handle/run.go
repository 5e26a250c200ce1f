package handle

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle/window"
)

const (
	lastMoment  = time.Second      // that a handler gets when its context has ended
	commitLimit = 10 * time.Second // of one commit; the next one has newer positions, and more time
	letterLimit = 10 * time.Second // in which a dead letter is written, or the record waits
)

// A runner is one membership of Run in its group.
type runner struct {
	cfg       Config
	fn        Func
	client    *samsa.Client
	requeue   []string // the topics with sent-back letters that it reads
	ids       *idIndex
	gate      *gate
	staggered atomic.Bool   // see isolate
	auditNow  chan struct{} // capacity 1
	consumer  *samsa.Consumer
	letters   *samsa.Producer
	reading   context.Context         // ends with that of Run, and with fail
	fail      context.CancelCauseFunc // ends Run with an error
	ctx       context.Context         // that of all handlers
	commits   chan struct{}           // room for one: the call with its token in it commits
	limit     time.Duration           // of the next commit; only that call may use it

	mu      sync.Mutex // guards all below; never held across a call that may wait
	changed *sync.Cond // a handler has come back
	shares  map[samsa.TopicPartition]*share
	turns   []*share // partitions that may have records to start, in turn
	busy    int      // handlers that run
	active  map[samsa.TopicPartition]int
	over    bool // no more handlers start
	waited  bool // Run waits for no handler any more

	budget         budget
	forwardChecked map[string]time.Time // by source topic; see prepareForward
}

// Run calls fn for the records of the topics, as a member of the group, until ctx ends. The package
// comment says what fn may rely on.
//
// Run creates the topics of the group's dead letters. If the client may not create topics, create
// them for it: the group's name with ".dead", which must be compacted, and with ".again", with
// Retention -1. Both have one partition. Run raises their MaxBatchBytes if a letter does not fit.
//
// When ctx ends, no more handlers start. Running ones may go on for Config.Grace. Then Run commits
// their results, leaves the group and returns nil. Wait for that before you close the client or its
// broker. If a handler ignores the end of its context, Run returns an error a second later.
//
// Run also returns an error if it cannot go on, for example because the group refuses it.
func Run(ctx context.Context, client *samsa.Client, cfg Config, fn Func) error {
	cfg, err := cfg.complete()
	if err != nil {
		return err
	}
	if fn == nil {
		return errors.New("handle: the handler is nil")
	}
	if err := createTopics(ctx, client, cfg.Group); err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return err
	}
	keepLetters(ctx, client, cfg, cfg.Group+againTopic)
	gate, release := gateOf(client)
	defer release()
	for {
		if err := runMember(ctx, client, cfg, fn, gate); !errors.Is(err, errResubscribe) {
			return err
		}
	}
}

// runMember joins the group and handles records until there is a reason to leave.
func runMember(ctx context.Context, client *samsa.Client, cfg Config, fn Func, gate *gate) (err error) {
	r := &runner{
		client: client, requeue: requeueTopics(client, cfg), ids: newIDIndex(client, cfg.Group), gate: gate,
		auditNow: make(chan struct{}, 1), forwardChecked: make(map[string]time.Time),
		cfg: cfg, fn: fn, commits: make(chan struct{}, 1), limit: commitLimit,
		shares: make(map[samsa.TopicPartition]*share), active: make(map[samsa.TopicPartition]int),
	}
	r.changed = sync.NewCond(&r.mu)
	handlers, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	r.ctx = handlers
	r.reading, r.fail = context.WithCancelCause(ctx)
	defer r.fail(nil)

	r.letters, err = newLetterProducer(client, samsa.ProducerConfig{DeliveryTimeout: letterLimit})
	if err != nil {
		return fmt.Errorf("handle: %w", err)
	}
	defer func() { _ = r.letters.Close() }() // each letter has its result, or its record stays open
	defer cfg.Stats.join(r)()
	in := cfg.Consumer
	in.Group, in.Topics, in.Manual = cfg.Group, slices.Concat(r.requeue, cfg.Topics), true
	in.OnAssigned, in.OnRevoked, in.OnLost = r.assigned, r.revoked, r.lost
	if r.consumer, err = client.NewConsumer(in); err != nil {
		return fmt.Errorf("handle: %w", err)
	}
	return r.run(ctx, end)
}

func (r *runner) run(ctx context.Context, end context.CancelFunc) error {
	committing, stop := context.WithCancel(context.WithoutCancel(ctx))
	var committer, auditor sync.WaitGroup
	defer auditor.Wait()
	auditor.Go(func() { r.auditOften(committing) })
	committer.Go(func() { r.commitOften(committing) })
	err := r.read()

	r.mu.Lock()
	r.over = true
	for _, s := range r.shares {
		s.stopAdmitting()
	}
	late := r.await(end, func() int { return r.busy })
	r.waited = true
	r.mu.Unlock()
	stop()
	committer.Wait()
	left := r.consumer.Close() // OnRevoked commits
	r.mu.Lock()
	for _, s := range r.shares { // if the consumer could not leave
		r.drop(s)
	}
	r.mu.Unlock()
	if ctx.Err() != nil {
		err = nil
	}
	if late > 0 {
		left = errors.Join(fmt.Errorf("handlers that ignore the end of their context: %d; their records are handled again", late), left)
	}
	if err == nil {
		err = left
	}
	if err != nil {
		return fmt.Errorf("handle: group %q: %w", r.cfg.Group, err)
	}
	return nil
}

// read takes records in until there is a reason to stop.
func (r *runner) read() error {
	for {
		most := window.Limit / 2
		r.mu.Lock()
		if r.budget.tight { // a partition exceeds its part of the budget by one record at most
			most = 1
		}
		r.mu.Unlock()
		recs, err := r.consumer.Poll(r.reading, most)
		if r.reading.Err() != nil {
			return context.Cause(r.reading)
		}
		if err != nil {
			return err
		}
		begun := r.take(recs)
		if len(begun) == 0 {
			continue
		}
		if err := r.commit(r.reading, begun...); err != nil { // the take-over, before any handler starts
			r.cfg.Logger.Debug("commit of a take-over failed", "group", r.cfg.Group, "error", err)
		}
		r.mu.Lock()
		for _, s := range begun {
			s.begun = true
			r.offer(s)
		}
		r.dispatch()
		r.mu.Unlock()
	}
}

// take gives records to the windows of their partitions. It returns the partitions that get their
// first records.
func (r *runner) take(recs []samsa.Record) (begun []*share) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	for _, rec := range recs {
		s := r.shares[samsa.TopicPartition{Topic: rec.Topic, Partition: rec.Partition}]
		if s == nil {
			continue // another member gets the record
		}
		if !s.window.Reads(rec.Offset) {
			s = r.rewind(s, rec.Offset)
		}
		r.reportExpired(s, s.window.Expire(rec.Offset))
		it := s.item(rec)
		it.Bytes = sizeOf(&it.Record)
		before, _ := s.window.Open()
		s.window.Take(now, rec.Offset, rec.Epoch, it)
		if after, _ := s.window.Open(); after > before { // else the previous owner has handled it
			r.account(s, it.Bytes)
		}
		if !s.begun && !s.beginning {
			s.beginning, s.topicID = true, rec.StoredPartition().TopicID
			begun = append(begun, s)
		}
		r.offer(s)
	}
	r.dispatch()
	for _, rec := range recs {
		if s := r.shares[samsa.TopicPartition{Topic: rec.Topic, Partition: rec.Partition}]; s != nil {
			r.throttle(s)
		}
	}
	return begun
}

// item returns what the handler gets for a record. A letter that was sent back becomes its record.
func (s *share) item(rec samsa.Record) *window.Item {
	if s.requeue {
		if l, ok := letterOf(rec); ok {
			return &window.Item{Record: l.Record, Returns: l.Returns}
		}
	}
	return &window.Item{Record: rec}
}

// dispatch starts handlers, one partition after another. The caller holds mu.
func (r *runner) dispatch() {
	now := time.Now()
	for r.busy < r.cfg.Workers && len(r.turns) > 0 && !r.over {
		s := r.turns[0]
		r.turns = r.turns[1:]
		s.inTurn = false
		if !s.startable() {
			continue
		}
		it := s.window.Start(now)
		if it == nil {
			r.wakeLater(s, now)
			continue
		}
		if it.Alone {
			s.window.Charge(it, false) // until the handlers of other partitions have returned
		}
		r.busy++
		r.active[s.place]++
		r.offer(s)
		go r.handle(s, it)
	}
	r.enforceBudget()
}

// await waits until busy returns 0. After Grace it calls end, and a moment later it returns what is
// still busy. The caller holds mu.
func (r *runner) await(end func(), busy func() int) int {
	late := false
	grace := time.AfterFunc(r.cfg.Grace, end)
	defer grace.Stop()
	moment := time.AfterFunc(r.cfg.Grace+lastMoment, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		late = true
		r.changed.Broadcast()
	})
	defer moment.Stop()
	for busy() > 0 && !late && !r.waited {
		r.changed.Wait()
	}
	return busy()
}
