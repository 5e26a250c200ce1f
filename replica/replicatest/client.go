package replicatest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
)

// An outcome is the final result of a batch, as reported to the producer.
type outcome uint8

const (
	outcomePending  outcome = iota // no result yet
	outcomeUnknown                 // the batch may be in the log, now or later, but at most once
	outcomeRejected                // the batch is guaranteed never to be in the log
	outcomeAcked
)

// A sentBatch is the record of one batch that a client has produced.
type sentBatch struct {
	stream      *producerStream
	serial      int      // position in the stream, starting at 1
	checksums   []uint64 // checksums of all attempts; they differ if the producer ID, epoch or sequence changed
	outcome     outcome
	code        partition.Code
	acks        partition.Acks
	first       log.Offset
	count       log.Offset
	ackedBefore log.Offset // end of the acknowledged records when the batch was sent
	lineage     int        // lineage of the partition when the batch was sent

	committedAt time.Duration // time of the first commit; 0 if never committed
	records     []recordInfo  // for a compacted topic, the records, with offsets relative to the batch
}

// A client produces to all partitions and consumes from them.
type client struct {
	w               *World
	id              int
	rng             *rand.Rand
	idempotent      bool // retries batches under a producer ID; otherwise each batch is sent once
	streams         map[partition.ID]*producerStream
	finalBatches    map[partition.ID]*sentBatch // the batch sent to each partition after faults have ended
	batchesSent     int
	produceInterval time.Duration
	consumers       []*consumer
}

// A consumer reads one partition sequentially and checks the records that it receives.
type consumer struct {
	c         *client
	id        partition.ID
	partition *partitionModel
	pos       log.Offset
	epoch     log.Epoch // epoch of the leader that last returned records
	lineage   int
}

// startWorkload creates the topics as soon as there are brokers to host them, and then starts the
// clients and the fault injector.
func (w *World) startWorkload() {
	for _, t := range w.config.topics {
		if _, ok := w.observer.table.Topic(t.Name); !ok {
			w.createTopic(t)
			w.schedule(5*time.Millisecond, nil, needsNothing, "setup", w.startWorkload)
			return
		}
	}
	for n := range 1 + w.rng.IntN(3) {
		c := &client{
			w: w, id: n + 1, rng: rand.New(rand.NewPCG(w.opt.Seed, uint64(100+n))),
			streams: make(map[partition.ID]*producerStream), finalBatches: make(map[partition.ID]*sentBatch),
		}
		c.idempotent = w.rng.IntN(4) > 0
		c.produceInterval = []time.Duration{5, 20, 20, 80}[w.rng.IntN(4)] * time.Millisecond
		w.clients = append(w.clients, c)
		for i, id := range w.observer.liveIDs {
			c.startConsumer(id, w.observer.livePartitions[i])
		}
		c.produceLoop()
	}
	w.faults.scheduleNext()
}

// startConsumers makes every client consume a new partition.
func (w *World) startConsumers(id partition.ID, p *partitionModel) {
	for _, c := range w.clients {
		c.startConsumer(id, p)
	}
}

func (c *client) startConsumer(id partition.ID, p *partitionModel) {
	r := &consumer{c: c, id: id, partition: p}
	c.consumers = append(c.consumers, r)
	r.scheduleRead(0)
}

// createTopic sends one request to create a topic, provided that there is a controller and all
// brokers are unfenced. The offsets topic needs only one unfenced broker.
func (w *World) createTopic(t partition.TopicConfig) {
	active := 0
	for _, b := range w.observer.table.Brokers() {
		if !b.Fenced {
			active++
		}
	}
	if active < len(w.brokers) && t.Name != control.OffsetsTopic || active == 0 {
		return
	}
	i := slices.IndexFunc(w.brokers, (*broker).isController)
	if i < 0 {
		return
	}
	id := randomUUID(w.rng)
	w.call(nil, w.brokers[i].id, "create", needsProcess, requestTimeout, func(q *process, respond func(any)) {
		q.serveControllerRequest(control.CreateTopic{Config: t, Topic: id}, respond)
	}, func(v any, err error) {
		r, ok := v.(partition.CreateTopicResponse)
		if ok && err == nil && r.Code != partition.OK && r.Code != partition.NotController && r.Code != partition.TopicExists { // TopicExists follows a repeated request
			w.fail("setup", "topic %+v: %v %s", t, r.Code, r.Text)
		}
	})
}

// lookupLeader returns a partition's leader and leader epoch according to a random broker, whose
// metadata may be stale.
func (c *client) lookupLeader(id partition.ID) (partition.BrokerID, log.Epoch) {
	b := c.w.brokers[c.rng.IntN(len(c.w.brokers))]
	if b.p == nil {
		return partition.NoBroker, log.NoEpoch
	}
	st, ok := b.p.table.Partition(id)
	if !ok {
		return partition.NoBroker, log.NoEpoch
	}
	return st.Leader, st.Epoch
}

// produceLoop sends a batch to a random partition and reschedules itself, until faults end.
func (c *client) produceLoop() {
	w := c.w
	if w.faultsEnded {
		return
	}
	wait := c.produceInterval/2 + time.Duration(c.rng.ExpFloat64()*float64(c.produceInterval))
	w.schedule(wait, nil, needsNothing, "client", c.produceLoop)
	if len(w.observer.liveIDs) == 0 {
		return
	}
	id := w.observer.liveIDs[c.rng.IntN(len(w.observer.liveIDs))]
	if s := c.stream(id); s.window.CanSend() && !(c.w.config.idlePeriods && s.partition.isIdle(c.rng)) {
		c.send(s)
	}
}

// isIdle reports whether the partition is in an idle period, during which no client writes to it.
// Idle periods make its followers switch to incremental fetches.
func (p *partitionModel) isIdle(rng *rand.Rand) bool {
	now := p.w.now
	if now >= p.busyUntil {
		p.idleUntil = now + randomDuration(rng, 300*time.Millisecond, 2*time.Second)
		p.busyUntil = p.idleUntil + time.Duration(rng.ExpFloat64()*float64(time.Second))
	}
	return now < p.idleUntil
}

// padding enlarges the records of compacted topics so that segments fill up quickly.
var padding [150]byte

// randomKey returns a key from a skewed distribution: a few keys are frequent and the rest are
// rare. The latest record of a rare key survives for a long time among records that compaction
// removes.
func (c *client) randomKey() byte {
	x := c.rng.Float64()
	return byte('a' + int(16*x*x*x))
}

// send produces a batch of one to three records.
func (c *client) send(s *producerStream) *sentBatch {
	w, p := c.w, s.partition
	var b log.Builder
	b.Reset(make([]byte, 0, 256))
	count := 1 + c.rng.IntN(3)
	for i := range count {
		name := fmt.Appendf(nil, "%d of client %d, %d", c.batchesSent, c.id, i)
		value, headers := name, []log.Header(nil)
		if p.compacted { // pad the values, and give each tombstone a header that makes it unique
			value = append(name, padding[:]...)
			if c.rng.IntN(3) == 0 {
				value, headers = nil, []log.Header{{Key: "name", Value: value}}
			}
		}
		b.Append(w.clock().Add(w.faults.clientClockSkew).UnixMilli(), []byte{c.randomKey()}, value, headers)
	}
	c.batchesSent++
	sent := &sentBatch{acks: partition.AcksAll, ackedBefore: p.ackedEnd, count: log.Offset(count), lineage: p.lineage}
	if !c.idempotent && c.rng.IntN(4) == 0 {
		sent.acks = partition.AcksLeader
	}
	if p.compacted {
		sent.records, _ = recordsIn(b.Build())
	}
	s.submit(sent, &b)
	return sent
}

// onProduceAcked checks an acknowledgement that a producer has received (I16, I20).
func (o *observer) onProduceAcked(p *partitionModel, sent *sentBatch, sum uint64) {
	if sent.acks != partition.AcksAll || p.deleted {
		return
	}
	o.counts.Acked++
	at, exists := p.committedOffsets[sum]
	switch {
	case !exists:
		o.w.fail("I16", "a batch was acknowledged at %d of %s and is not committed there", sent.first, p.name)
	case at != sent.first:
		o.w.fail("I16", "a batch was acknowledged at %d of %s and is committed at %d", sent.first, p.name, at)
	case sent.lineage == p.lineage && sent.first < sent.ackedBefore:
		o.w.fail("I20", "a batch was acknowledged at %d of %s; before it was sent another was behind that, below %d", sent.first, p.name, sent.ackedBefore)
	}
	p.ackedEnd = max(p.ackedEnd, sent.first+sent.count)
}

// onProduceRejected checks that a batch reported as rejected has not been committed (I16).
func (o *observer) onProduceRejected(p *partitionModel, sent *sentBatch) {
	o.counts.Refused++
	for _, sum := range sent.checksums {
		if at, exists := p.committedOffsets[sum]; exists {
			o.w.fail("I16", "a batch was refused with %v, and is committed at %d of %s", sent.code, at, p.name)
		}
	}
}

func (r *consumer) scheduleRead(after time.Duration) {
	r.c.w.schedule(after, nil, needsNothing, "reader", r.read)
}

// read sends one read request, checks the response and schedules the next read. After a lossy
// election it first moves back to the high watermark, if necessary.
func (r *consumer) read() {
	w := r.c.w
	if r.partition.deleted {
		r.c.consumers = slices.DeleteFunc(r.c.consumers, func(o *consumer) bool { return o == r })
		return
	}
	if r.lineage != r.partition.lineage {
		r.lineage, r.pos = r.partition.lineage, min(r.pos, r.partition.highWatermark)
	}
	to, epoch := r.c.lookupLeader(r.id)
	if to == partition.NoBroker {
		r.scheduleRead(randomDuration(r.c.rng, 20*time.Millisecond, 100*time.Millisecond))
		return
	}
	type got struct {
		answer partition.ReadAnswer
		data   []byte
	}
	lineage := r.lineage
	req := partition.ReadPartition{ID: r.id, Epoch: epoch, From: r.pos, MaxBytes: maxPartitionBytes}
	w.call(nil, to, "read", needsProcess, fetchMaxWait+requestTimeout, func(q *process, respond func(any)) {
		q.read(req, func(a partition.ReadAnswer, data []byte) { respond(got{a, data}) })
	}, func(v any, err error) {
		g, ok := v.(got)
		pause := randomDuration(r.c.rng, 20*time.Millisecond, 100*time.Millisecond)
		if err == nil && ok && lineage == r.partition.lineage && !r.partition.deleted && g.answer.Epoch >= r.partition.lossyEpoch {
			switch {
			case g.answer.Code == partition.OK && len(g.data) > 0:
				r.checkRecords(g.data)
				r.epoch = g.answer.Epoch
				pause = randomDuration(r.c.rng, 0, 10*time.Millisecond)
			case g.answer.Code == partition.OutOfRange:
				r.handleOutOfRange(g.answer)
			}
		}
		r.scheduleRead(pause)
	})
}

// handleOutOfRange handles an OutOfRange response. It is legitimate if the records at the
// consumer's position have been deleted, or if it comes from an older leader than the one that last
// returned records, whose log may be shorter (I18, I19).
func (r *consumer) handleOutOfRange(a partition.ReadAnswer) {
	p := r.partition
	switch {
	case r.pos < a.Start && a.Start <= p.logStart:
		r.pos = a.Start
	case r.pos < a.Start:
		r.c.w.fail("I19", "a reader of %s at %d is told that it begins at %d; it begins at %d", p.name, r.pos, a.Start, p.logStart)
	case a.Epoch >= r.epoch:
		r.c.w.fail("I18", "a reader of %s has read up to %d in epoch %d, and is told in epoch %d that there is nothing", p.name, r.pos, r.epoch, a.Epoch)
	}
}

// checkRecords compares fetched batches with the committed history (I18, I19, I33), and advances
// the consumer's position.
func (r *consumer) checkRecords(data []byte) {
	w, p := r.c.w, r.partition
	for len(data) > 0 {
		b, rest, err := log.SplitBatch(data)
		if err == nil {
			err = b.Check()
		}
		if err != nil {
			w.fail("I18", "a reader of %s gets what is no batch: %v", p.name, err)
			return
		}
		i := p.findCommitted(b.First())
		switch {
		case b.First() > r.pos || b.Next() <= r.pos:
			w.fail("I19", "a reader of %s at %d gets [%d, %d)", p.name, r.pos, b.First(), b.Next())
		case i < 0 || i >= len(p.committed):
			w.fail("I18", "a reader of %s gets offset %d, which is not committed", p.name, b.First())
		case p.committed[i].matches(b):
		case p.compacted:
			if _, err := p.originalBatches(b); err != nil {
				w.fail("I33", "a reader of %s: %v", p.name, err)
			}
		default:
			w.fail("I18", "a reader of %s gets another batch at %d than is committed", p.name, b.First())
		}
		if w.err != nil {
			return
		}
		r.pos, data = b.Next(), rest
		w.observer.counts.Read += b.Count()
	}
}
