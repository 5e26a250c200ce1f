package replicatest

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
)

// A produceOutcome is the final result of a batch, as reported to the producer.
type produceOutcome uint8

const (
	outcomePending  produceOutcome = iota // no result yet
	outcomeUnknown                        // the batch may be in the log, now or later, but at most once
	outcomeRejected                       // the batch is guaranteed never to be in the log
	outcomeAcked
)

// A sentBatch is the record of one batch that a client or a coordinator has produced.
type sentBatch struct {
	stream         *producerStream // nil for a conditional batch, a marker and a coordinator's records
	indexInStream  int             // position in the stream, starting at 1
	checksums      []uint64        // checksums of all attempts; they differ if the producer ID, epoch or sequence changed
	outcome        produceOutcome
	code           partition.Code
	acks           partition.Acks
	firstOffset    log.Offset
	recordCount    log.Offset
	ackedEndAtSend log.Offset // end of the acknowledged records when the batch was sent
	historyVersion int        // history version of the partition when the batch was sent

	expectedEnd *log.Offset // nil unless the batch is conditional

	committedAt time.Duration // time of the first commit; 0 if never committed
	records     []recordInfo  // for a compacted topic, the records, with offsets relative to the batch

	marker          *log.Marker
	transaction     *transaction
	firstOfIdentity bool // the stream's first batch with the transaction's identity
}

// A client produces to all partitions and consumes from them.
type client struct {
	w                     *World
	id                    int
	rng                   *rand.Rand
	idempotent            bool // retries batches under a producer ID; otherwise each batch is sent once
	trustsLeases          bool // uses the oldest metadata that a broker with a lease has, instead of a random broker's
	streams               map[partition.ID]*producerStream
	batchesAfterFaultsEnd map[partition.ID]*sentBatch // the batch sent to each partition after faults have ended
	batchesSent           int
	produceInterval       time.Duration
	consumers             []*consumer
}

// A consumer reads one partition sequentially and checks the records that it receives.
type consumer struct {
	client         *client
	id             partition.ID
	partition      *partitionModel
	nextOffset     log.Offset
	leaderEpoch    log.Epoch // epoch of the leader that last advanced nextOffset
	historyVersion int
}

// startWorkload creates the topics as soon as there are brokers to host them, and then starts the
// clients and the fault injector.
func (w *World) startWorkload() {
	for _, t := range w.config.topics {
		if _, ok := w.checker.metadata.Topic(t.Name); !ok {
			w.createTopic(t)
			w.schedule(5*time.Millisecond, nil, noPrecondition, "setup", w.startWorkload)
			return
		}
	}
	w.startClients()
	if w.transactions != nil {
		w.transactions.start()
	}
	if w.conditionalRequests {
		w.startConditionalWriters()
	}
	if w.linkFaults != nil {
		w.linkFaults.start()
	}
	if w.idOffset == 0 {
		w.faults.scheduleNextFault()
	}
}

// newClient returns the cluster's client with the given index.
func (w *World) newClient(n int) *client {
	return &client{
		w: w, id: n + 1 + w.idOffset, rng: w.newStream(100 + n),
		streams: make(map[partition.ID]*producerStream), batchesAfterFaultsEnd: make(map[partition.ID]*sentBatch),
	}
}

func (w *World) startClients() {
	for n := range 1 + w.rng.IntN(3) {
		c := w.newClient(n)
		c.idempotent = w.rng.IntN(4) > 0
		c.produceInterval = []time.Duration{5, 20, 20, 80}[w.rng.IntN(4)] * time.Millisecond
		if w.linkFaults != nil { // the run lasts for many timeouts
			c.produceInterval *= 5
		}
		if w.transactions != nil { // most events should go to transactions
			if c.produceInterval *= 5; n > 0 {
				break
			}
		}
		w.clients = append(w.clients, c)
		for i, id := range w.checker.livePartitionIDs {
			c.startConsumer(id, w.checker.livePartitions[i])
		}
		c.produceLoop()
	}
}

// startConsumers makes every client consume a new partition.
func (w *World) startConsumers(id partition.ID, p *partitionModel) {
	for _, c := range w.clients {
		c.startConsumer(id, p)
	}
}

func (c *client) startConsumer(id partition.ID, p *partitionModel) {
	r := &consumer{client: c, id: id, partition: p}
	c.consumers = append(c.consumers, r)
	r.scheduleRead(0)
}

// createTopic sends one request to create a topic, provided that there is a controller and all
// brokers are unfenced. The offsets topic needs only one unfenced broker.
func (w *World) createTopic(t partition.TopicConfig) {
	active := 0
	for _, b := range w.checker.metadata.Brokers() {
		if !b.Fenced {
			active++
		}
	}
	if active < len(w.brokers) && t.Name != control.OffsetsTopic || active == 0 {
		return
	}
	i := slices.IndexFunc(w.brokers, (*simBroker).isController)
	if i < 0 {
		return
	}
	id := randomUUID(w.rng)
	w.clientMetadataSource = w.brokers[i].p
	w.sendRequest(nil, w.brokers[i].id, "create", needsRunningProcess, requestTimeout, func(q *brokerProcess, respond func(any)) {
		q.serveControllerRequest(control.CreateTopic{Config: t, Topic: id}, respond)
	}, func(v any, err error) {
		r, ok := v.(partition.CreateTopicResponse)
		if r.Code == partition.InvalidReplicas && t.Replicas <= len(w.brokers) {
			return // a broker was fenced while the request was in flight, and the next attempt waits for it
		}
		if ok && err == nil && r.Code != partition.OK && r.Code != partition.NotController && r.Code != partition.TopicExists { // TopicExists follows a repeated request
			w.reportViolation("setup", "topic %+v: %v %s", t, r.Code, r.Text)
		}
	})
}

// lookupLeader returns a partition's leader and leader epoch according to a random broker, whose
// metadata may be stale.
func (c *client) lookupLeader(id partition.ID) (partition.BrokerID, log.Epoch) {
	b := c.w.brokers[c.rng.IntN(len(c.w.brokers))]
	if c.trustsLeases {
		b = cmp.Or(c.w.stalestLeaseHolder(), b)
	}
	if b.p == nil {
		return partition.NoBroker, log.NoEpoch
	}
	st, ok := b.p.metadata.Partition(id)
	if !ok {
		return partition.NoBroker, log.NoEpoch
	}
	c.w.clientMetadataSource = b.p
	return st.Leader, st.Epoch
}

// produceLoop sends a batch to a random partition and reschedules itself, until faults end.
func (c *client) produceLoop() {
	w := c.w
	if w.faultsEnded {
		return
	}
	wait := c.produceInterval/2 + time.Duration(c.rng.ExpFloat64()*float64(c.produceInterval))
	w.schedule(wait, nil, noPrecondition, "client", c.produceLoop)
	if len(w.checker.livePartitionIDs) == 0 {
		return
	}
	id := w.checker.livePartitionIDs[c.rng.IntN(len(w.checker.livePartitionIDs))]
	if s := c.stream(id); s.window.CanSend() && !(c.w.config.hasIdlePeriods && s.partition.isIdle(c.rng)) {
		c.produceRandomBatch(s)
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

// recordValuePadding enlarges the records of compacted topics so that segments fill up quickly.
var recordValuePadding [150]byte

// randomKey returns a key from a skewed distribution: a few keys are frequent and the rest are
// rare. The latest record of a rare key survives for a long time among records that compaction
// removes.
func (c *client) randomKey() byte {
	x := c.rng.Float64()
	return byte('a' + int(16*x*x*x))
}

func (c *client) produceRandomBatch(s *producerStream) *sentBatch {
	sent, b := c.buildRandomBatch(s.partition, s.transaction != nil)
	s.submitBatch(sent, b)
	return sent
}

// buildRandomBatch returns a batch of one to three records. Some are too large for the broken links.
func (c *client) buildRandomBatch(p *partitionModel, transactional bool) (*sentBatch, *log.Builder) {
	padding := c.w.network.brokenLinks.largestLimit()
	if padding > 0 && c.rng.IntN(4) > 0 {
		padding = 0
	}
	return c.buildBatch(p, transactional, padding)
}

// buildBatch is like buildRandomBatch, and adds padding bytes to the first record.
func (c *client) buildBatch(p *partitionModel, transactional bool, padding int) (*sentBatch, *log.Builder) {
	w := c.w
	var b log.Builder
	b.Reset(make([]byte, 0, 256))
	if transactional {
		b.SetTransactional()
	}
	count := 1 + c.rng.IntN(3)
	for i := range count {
		name := fmt.Appendf(nil, "%d of client %d, %d", c.batchesSent, c.id, i)
		value, headers := name, []log.Header(nil)
		if p.compacted { // pad the values, and give each tombstone a header that makes it unique
			value = append(name, recordValuePadding[:]...)
			if c.rng.IntN(3) == 0 && (w.transactions == nil || w.transactions.tombstones) {
				value, headers = nil, []log.Header{{Key: "name", Value: value}}
			}
		}
		if i == 0 && padding > 0 {
			headers = append(headers, log.Header{Key: "padding", Value: make([]byte, padding)})
		}
		b.Append(w.clock().Add(w.faults.clientClockSkew).UnixMilli(), []byte{c.randomKey()}, value, headers)
	}
	c.batchesSent++
	sent := &sentBatch{acks: partition.AcksAll, ackedEndAtSend: p.ackedEndOffset, recordCount: log.Offset(count), historyVersion: p.historyVersion}
	if !c.idempotent && c.rng.IntN(4) == 0 {
		sent.acks = partition.AcksLeader
	}
	if p.compacted {
		sent.records, _ = recordsIn(b.Build())
	}
	return sent, &b
}

// onProduceAcked checks an acknowledgement that a producer has received (I16, I20).
func (o *invariantChecker) onProduceAcked(p *partitionModel, sent *sentBatch, sum uint64) {
	if sent.acks != partition.AcksAll || p.deleted {
		return
	}
	if sent.transaction != nil && o.coordinatorLostData() {
		return // with a repeated identity, the batch may be taken for a duplicate of another one
	}
	o.counts.Acked++
	at, exists := p.committedOffsetByChecksum[sum]
	switch {
	case !exists:
		o.w.reportViolation("I16", "a batch was acknowledged at %d of %s and is not committed there", sent.firstOffset, p.name)
	case at != sent.firstOffset:
		o.w.reportViolation("I16", "a batch was acknowledged at %d of %s and is committed at %d", sent.firstOffset, p.name, at)
	case sent.historyVersion == p.historyVersion && sent.firstOffset < sent.ackedEndAtSend:
		o.w.reportViolation("I20", "a batch was acknowledged at %d of %s; before it was sent another was behind that, below %d", sent.firstOffset, p.name, sent.ackedEndAtSend)
	}
	p.ackedEndOffset = max(p.ackedEndOffset, sent.firstOffset+sent.recordCount)
}

// onProduceRejected checks that a batch reported as rejected has not been committed (I16).
func (o *invariantChecker) onProduceRejected(p *partitionModel, sent *sentBatch) {
	o.counts.Refused++
	for _, sum := range sent.checksums {
		if at, exists := p.committedOffsetByChecksum[sum]; exists {
			o.w.reportViolation("I16", "a batch was refused with %v, and is committed at %d of %s", sent.code, at, p.name)
		}
	}
}

func (r *consumer) scheduleRead(after time.Duration) {
	r.client.w.schedule(after, nil, noPrecondition, "reader", r.read)
}

// read sends one read request, checks the response and schedules the next read. After a lossy
// election it first moves back to the high watermark, if necessary.
func (r *consumer) read() {
	w := r.client.w
	if r.partition.deleted {
		r.client.consumers = slices.DeleteFunc(r.client.consumers, func(o *consumer) bool { return o == r })
		return
	}
	if r.historyVersion != r.partition.historyVersion {
		r.joinNewHistory()
	}
	to, epoch := r.client.lookupLeader(r.id)
	if to == partition.NoBroker {
		r.scheduleRead(randomDuration(r.client.rng, 20*time.Millisecond, 100*time.Millisecond))
		return
	}
	type got struct {
		answer partition.ReadAnswer
		data   []byte
	}
	historyVersion := r.historyVersion
	req := partition.ReadPartition{ID: r.id, Epoch: epoch, From: r.nextOffset, MaxBytes: maxPartitionFetchBytes}
	if w.transactions != nil {
		req.MaxBytes = w.transactions.readBytes
	}
	w.sendRequest(nil, to, "read", needsRunningProcess, fetchMaxWait+requestTimeout, func(q *brokerProcess, respond func(any)) {
		q.read(req, func(a partition.ReadAnswer, data []byte) { respond(got{a, data}) })
	}, func(v any, err error) {
		g, ok := v.(got)
		pause := randomDuration(r.client.rng, 20*time.Millisecond, 100*time.Millisecond)
		if err == nil && ok && historyVersion == r.partition.historyVersion && !r.partition.deleted && g.answer.Epoch >= r.partition.lastDataLossEpoch {
			r.partition.checkReadableOffset(g.answer.Stable())
			switch {
			case g.answer.Code == partition.OK && len(g.data) > 0:
				r.checkRecords(g.data)
				r.leaderEpoch = g.answer.Epoch
				pause = randomDuration(r.client.rng, 0, 10*time.Millisecond)
			case g.answer.Code == partition.OutOfRange:
				r.handleOutOfRange(g.answer)
			}
		}
		r.scheduleRead(pause)
	})
}

// joinNewHistory moves the consumer to the history that a lossy election started. If the consumer
// notices the election late, records of later leaders may already lie below its position. It has
// then passed those, and an earlier leader that lacks them is stale.
func (r *consumer) joinNewHistory() {
	p := r.partition
	r.historyVersion = p.historyVersion
	r.nextOffset = min(r.nextOffset, p.highWatermark)
	for _, b := range slices.Backward(p.committedBatches) {
		if b.firstOffset < r.nextOffset {
			r.leaderEpoch = max(r.leaderEpoch, b.epoch)
			return
		}
	}
}

// handleOutOfRange handles an OutOfRange response. It is legitimate if the records at the
// consumer's position have been deleted, or if it comes from an older leader than the one that last
// advanced that position, whose log may be shorter (I18, I19).
func (r *consumer) handleOutOfRange(a partition.ReadAnswer) {
	p := r.partition
	switch {
	case r.nextOffset < a.Start && a.Start <= p.logStart:
		r.nextOffset = a.Start
		r.leaderEpoch = max(r.leaderEpoch, a.Epoch)
	case r.nextOffset < a.Start:
		r.client.w.reportViolation("I19", "a reader of %s at %d is told that it begins at %d; it begins at %d", p.name, r.nextOffset, a.Start, p.logStart)
	case a.Epoch >= r.leaderEpoch:
		r.client.w.reportViolation("I18", "a reader of %s has read up to %d in epoch %d, and is told in epoch %d that there is nothing", p.name, r.nextOffset, r.leaderEpoch, a.Epoch)
	}
}

// checkRecords compares fetched batches with the committed history (I18, I19, I33), and advances
// the consumer's position.
func (r *consumer) checkRecords(data []byte) {
	w, p := r.client.w, r.partition
	for len(data) > 0 {
		b, rest, err := log.SplitBatch(data)
		if err == nil {
			err = b.Check()
		}
		if err != nil {
			w.reportViolation("I18", "a reader of %s gets what is no batch: %v", p.name, err)
			return
		}
		i := p.findCommittedBatch(b.First())
		switch {
		case b.First() > r.nextOffset || b.Next() <= r.nextOffset:
			w.reportViolation("I19", "a reader of %s at %d gets [%d, %d)", p.name, r.nextOffset, b.First(), b.Next())
		case i < 0 || i >= len(p.committedBatches):
			w.reportViolation("I18", "a reader of %s gets offset %d, which is not committed", p.name, b.First())
		case p.committedBatches[i].matches(b), w.transactions != nil && !p.compacted: // checkVisibleBatch follows
		case p.compacted:
			if _, err := p.batchesBeforeCompaction(b); err != nil {
				w.reportViolation("I33", "a reader of %s: %v", p.name, err)
			}
		default:
			w.reportViolation("I18", "a reader of %s gets another batch at %d than is committed", p.name, b.First())
		}
		if w.transactions != nil {
			p.checkVisibleBatch("a reader", b)
		}
		if w.err != nil {
			return
		}
		r.nextOffset, data = b.Next(), rest
		w.checker.counts.Read += b.Count()
	}
}
