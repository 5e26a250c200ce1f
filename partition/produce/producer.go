package produce

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A Producer sends records. Its methods may be called from any goroutine.
type Producer struct {
	cfg     Config
	cluster Cluster
	buffer  *budget
	ctx     context.Context // ends when Close waits no longer
	giveUp  context.CancelFunc
	senders sync.WaitGroup // one for each queue that has a sender
	batches spares
	calls   sync.Pool // of *call, idle
	clock   stamper
	closed  atomic.Bool
	ended   sync.Once                 // the waits of all queues
	latest  atomic.Int64              // no record may be later; as of when one was
	warned  atomic.Int64              // when the last time-out was logged, in Unix nanoseconds
	topics  atomic.Pointer[directory] // replaced under mu

	manual, byKey bool // cfg.Partitioner; comparing interfaces for each record is slow

	metadata metadataCache
	failures failureLog

	mu      sync.Mutex // guards changes of topics, and all below; taken before the mu of a queue
	missing map[string]missingTopic
	byID    map[partition.UUID]*topic
}

// New returns a producer, or says all that is wrong with cfg.
func New(cfg Config, cluster Cluster) (*Producer, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	p := &Producer{cfg: cfg, cluster: cluster, buffer: newBudget(cfg.BufferBytes), byID: make(map[partition.UUID]*topic)}
	p.manual, p.byKey = cfg.Partitioner == partition.Manual, cfg.Partitioner == partition.ByKey
	p.clock.began = time.Now()
	p.ctx, p.giveUp = context.WithCancel(context.Background())
	p.metadata, p.missing, p.failures.logger = cacheOf(cluster), make(map[string]missingTopic), cfg.Logger
	p.failures.shared = &cfg.Counts.unreported
	p.topics.Store(&directory{stale: p.metadata.Outdated()})
	return p, nil
}

// Send gathers a record for sending and tells done exactly once: in order within
// a partition, perhaps before Send returns. If done is nil, a failure is logged.
//
// Send blocks while the buffer is full. It also waits for a missing topic, for one DeliveryTimeout
// over all calls. After that, records for the topic fail at once until it exists.
//
// When ctx ends before the record's batch has left, the record is not sent, and
// done is told the error of ctx. When it ends later, the batch is given up once
// the contexts of all its records have ended; the error then matches that of ctx
// too. Done must not block: it holds up the partition. It may send, as long as
// the buffer has room.
//
// Send writes the time to rec where it says [Now].
func (p *Producer) Send(ctx context.Context, rec *Record, done Receiver) {
	if done == nil {
		done = &p.failures
	}
	rec.Timestamp = p.clock.stamp(rec.Timestamp)
	q, err := p.route(ctx, rec, waitPerTopic)
	if err != nil {
		p.astray(*rec)
		done.Receive(Placed{Partition: rec.Partition}, err)
		return
	}
	size, err := p.admit(ctx, q, rec)
	if err != nil {
		q.refuse(q.refusal(err), 1, done)
		return
	}
	var at place
	if err := q.add(ctx, rec, size, done, false, &at); err != nil {
		p.buffer.give(size, false)
		q.refuse(q.refusal(err), 1, done)
		return
	}
	q.launch(&at)
}

// launch has sent what is ready after an add.
func (q *queue) launch(at *place) {
	if at.sender {
		go q.run()
	}
	if at.beside != nil {
		go q.tryBeside(at.beside)
	}
	at.complete(q.producer.cfg.Compression)
}

// A call is one call of SendSync that waits for its record.
type call struct {
	answer chan answer // room for one, so that the sender never waits for the caller
}

// Receive implements [Receiver].
func (c *call) Receive(placed Placed, err error) { c.answer <- answer{placed, err} }

type answer struct {
	placed Placed
	err    error
}

// SendSync sends a record and waits until it is settled, or ctx ends: the error
// then matches that of ctx, and ErrOutcomeUnknown too if the batch had left. SendSync writes the
// time to rec where it says [Now].
func (p *Producer) SendSync(ctx context.Context, rec *Record) (Placed, error) {
	rec.Timestamp = p.clock.stamp(rec.Timestamp)
	q, err := p.route(ctx, rec, waitPerCall)
	if err != nil {
		p.astray(*rec)
		return Placed{Partition: rec.Partition}, err
	}
	nowhere := Placed{Partition: q.id.Partition}
	size, err := p.admit(ctx, q, rec)
	if err != nil {
		return nowhere, q.deny(1, err)
	}
	c := p.call()
	var at place
	if err := q.add(ctx, rec, size, c, p.cfg.Linger == 0, &at); err != nil {
		p.buffer.give(size, false)
		return nowhere, q.deny(1, err)
	}
	if at.beside != nil {
		go q.tryBeside(at.beside)
	}
	at.complete(p.cfg.Compression)
	switch {
	case at.batch != nil:
		q.deliver(at.batch)
		q.handOver()
	case at.sender:
		go q.run()
	}
	select {
	case a := <-c.answer:
		p.calls.Put(c)
		return a.placed, a.err
	case <-ctx.Done():
	}
	left := q.hasLeft(at.number)
	select {
	case a := <-c.answer: // settled in the same moment: what is known counts
		return a.placed, a.err
	default:
		return nowhere, &Error{Topic: q.topic.name, Partition: q.id.Partition, Unknown: left, Err: ctx.Err()}
	}
}

// Flush waits until every record sent before it is settled, or ctx ends.
func (p *Producer) Flush(ctx context.Context) error {
	var waits []<-chan struct{}
	for _, q := range p.queues() {
		if finished := q.flush(); finished != nil {
			waits = append(waits, finished)
		}
	}
	for _, finished := range waits {
		select {
		case <-finished:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// Close refuses further records, flushes until ctx ends, gives up what is left
// then, and returns when nothing runs any more: with the error of ctx if records
// had to be given up. Their senders are told what is known of each.
func (p *Producer) Close(ctx context.Context) error {
	p.mu.Lock()
	p.closed.Store(true)
	p.mu.Unlock()
	err := p.Flush(ctx)
	p.giveUp()
	p.senders.Wait()
	p.ended.Do(func() { // several may close it at once
		for _, q := range p.queues() {
			q.closeWaits()
		}
	})
	p.failures.flush()
	return err
}

// admit takes the record's bytes from the buffer.
func (p *Producer) admit(ctx context.Context, q *queue, rec *Record) (int, error) {
	n := size(rec)
	if err := p.check(q, rec, n); err != nil {
		return 0, err
	}
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	return n, p.buffer.take(ctx, p.ctx.Done(), n)
}

// check finds what the leader would refuse. A record of n bytes may also be several that travel
// together.
func (p *Producer) check(q *queue, rec *Record, n int) error {
	if n > q.topic.largest() {
		p.refresh(q.topic) // the limit may have been raised
		if limit := q.topic.largest(); n > limit {
			return fmt.Errorf("%w: %d bytes; the topic's MaxBatchBytes leaves room for %d", ErrTooLarge, n, limit)
		}
	}
	if limit := p.cfg.BufferBytes; n > limit {
		return fmt.Errorf("%w: %d bytes; the producer's BufferBytes leaves room for %d", ErrTooLarge, n, limit)
	}
	if n := len(rec.Headers); n > log.MaxHeaders {
		return fmt.Errorf("%w: %d headers; the limit is %d", ErrTooLarge, n, log.MaxHeaders)
	}
	// Its leader would refuse it, and all that is in one batch with it.
	if q.topic.keyed.Load() && rec.Key == nil {
		return partition.MissingKey
	}
	if rec.Timestamp > p.latest.Load() {
		latest := time.Now().Add(partition.MaxAhead).UnixMilli()
		p.latest.Store(latest)
		if rec.Timestamp > latest {
			return &partition.Error{Code: partition.InvalidTimestamp, Text: fmt.Sprintf(
				"%v is more than %v after now", time.UnixMilli(rec.Timestamp).UTC(), partition.MaxAhead)}
		}
	}
	return nil
}

// refusal returns the error of a record that never was in a batch.
func (q *queue) refusal(err error) error {
	return &Error{Topic: q.topic.name, Partition: q.id.Partition, Err: err}
}

// queues returns the queues of all topics.
func (p *Producer) queues() []*queue {
	p.mu.Lock()
	defer p.mu.Unlock()
	var all []*queue
	for t := range maps.Values(p.byID) {
		all = append(all, *t.queues.Load()...)
	}
	return all
}

func (p *Producer) batch(number uint64, r room) *batch {
	b := p.batches.take()
	b.open(number, time.Now().Add(p.cfg.DeliveryTimeout), r)
	p.clock.stamp(Now)
	b.opened = p.clock.recent()
	return b
}

// recycle takes back b.
func (p *Producer) recycle(b *batch, shared bool) {
	if b.filling != nil {
		<-b.filling // if it was never sent, the caller that found it full may still be busy with it
	}
	b.reset(shared)
	limit := p.cfg.BufferBytes // while records wait, the next batches will need as much memory
	if p.buffer.idle() {
		limit /= 8
	}
	p.batches.give(b, limit)
}

func (p *Producer) call() *call {
	c, ok := p.calls.Get().(*call)
	if !ok {
		c = &call{answer: make(chan answer, 1)}
	}
	return c
}
