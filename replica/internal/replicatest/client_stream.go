package replicatest

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/window"
)

// A producerStream is the sequence of batches that one client sends to one partition. It runs the
// same [window.Window] state machine as the real producer.
type producerStream struct {
	client           *client
	id               partition.ID
	partition        *partitionModel
	window           window.Window
	inFlight         []*inFlightBatch // batches without a final outcome, oldest first
	batchesSubmitted int              // number of batches submitted so far

	transaction     *transaction // of the following batches, or nil
	firstOfIdentity int          // indexInStream of the first batch with that transaction's identity
}

// An inFlightBatch is a batch that has no final outcome yet.
type inFlightBatch struct {
	window.Flight
	batch          *sentBatch
	builder        *log.Builder
	retryDeadline  time.Duration // no retry is scheduled after this time
	attemptPending bool          // an attempt is in flight or scheduled

	attemptResult window.Verdict // result of the latest attempt
	resp          partition.ProduceResponse
	checksum      uint64 // checksum of the batch in the latest attempt
}

// stream returns the client's stream for a partition, creating it if necessary.
func (c *client) stream(id partition.ID) *producerStream {
	s := c.streams[id]
	if s == nil {
		s = &producerStream{client: c, id: id, partition: c.w.checker.partitions[id]}
		newProducerID := func() int64 { return 1 + c.rng.Int64N(math.MaxInt64) }
		if !c.idempotent {
			newProducerID = nil
		}
		s.window = window.New(newProducerID)
		c.streams[id] = s
	}
	return s
}

// submitBatch adds a batch to the window and sends it without waiting for earlier batches.
func (s *producerStream) submitBatch(sent *sentBatch, b *log.Builder) {
	w := s.client.w
	s.batchesSubmitted++
	sent.stream, sent.indexInStream = s, s.batchesSubmitted
	sent.transaction, sent.firstOfIdentity = s.transaction, s.batchesSubmitted == s.firstOfIdentity
	f := &inFlightBatch{batch: sent, builder: b, retryDeadline: w.now}
	if s.client.idempotent {
		f.retryDeadline += randomDuration(s.client.rng, time.Second, 8*time.Second)
	}
	s.window.Add(w.clock(), &f.Flight, b.Count())
	s.inFlight = append(s.inFlight, f)
	s.sendAttempt(f)
}

// sendAttempt sends a batch once, to the leader according to a random broker's metadata.
func (s *producerStream) sendAttempt(f *inFlightBatch) {
	w := s.client.w
	f.attemptPending = true
	if m := s.window.Begin(&f.Flight); m.ID != 0 {
		f.builder.Identify(m.ID, m.Epoch, m.First)
	}
	batch := slices.Clone(f.builder.Build())
	f.checksum = batchChecksum(batch)
	if !slices.Contains(f.batch.checksums, f.checksum) {
		f.batch.checksums = append(f.batch.checksums, f.checksum)
		s.partition.sentBatches[f.checksum] = f.batch
	}
	to, epoch := s.client.lookupLeader(s.id)
	if to == partition.NoBroker {
		f.attemptResult, f.attemptPending = s.window.NotSent(), false
		s.completeOrRetryBatches()
		return
	}
	req := partition.ProduceRequest{ID: s.id, Epoch: epoch, Acks: f.batch.acks, TimeoutMs: 500}
	x := f.batch.transaction
	if x != nil {
		req.Transaction, req.Join = x.transactor.name, x.transactor.protocol != kafkaV1
		req.DeferJoin = x.session.defersJoins
	}
	if w.fullDisks { // every attempt for a batch has the same values
		req.NewWork, req.Purpose = len(batch)%4 == 0, partition.Purpose(len(batch)%3)
	}
	send := func(done func(any, error)) {
		w.sendRequest(nil, to, "produce", needsRunningProcess, 700*time.Millisecond, func(q *brokerProcess, respond func(any)) {
			q.produce(req, slices.Clone(batch), func(r partition.ProduceResponse) { respond(r) })
		}, done)
	}
	handle := func(v any, err error) {
		if x != nil && err != nil {
			x.session.unsettled = true
		}
		f.attemptPending = false
		r, ok := v.(partition.ProduceResponse)
		if req.DeferJoin && (r.Code == partition.OK || r.Code.OutcomeUnknown()) {
			x.deferJoin(s.id)
		}
		if err == nil && ok {
			f.resp, f.attemptResult = r, s.window.Answered(&f.Flight, r.Code)
		} else {
			f.attemptResult = s.window.Lost(&f.Flight)
		}
		s.completeOrRetryBatches()
	}
	if req.DeferJoin { // no Join refuses such a batch if it arrives after its transaction
		if delay, late := w.transactions.lateness(); late {
			w.schedule(delay, nil, noPrecondition, "late batch", func() { send(func(any, error) {}) })
			w.schedule(0, nil, noPrecondition, "client", func() { handle(nil, context.DeadlineExceeded) })
			return
		}
	}
	send(handle)
}

// completeOrRetryBatches completes the batches that have a final outcome, in order. If the oldest
// remaining batch has failed, it schedules a retry.
func (s *producerStream) completeOrRetryBatches() {
	w := s.client.w
	for len(s.inFlight) > 0 && !s.inFlight[0].attemptPending {
		f := s.inFlight[0]
		if f.attemptResult == window.Retry && w.now < f.retryDeadline {
			f.attemptPending = true
			w.schedule(randomDuration(s.client.rng, time.Millisecond, 100*time.Millisecond), nil, noPrecondition, "client", func() { s.sendAttempt(f) })
			return
		}
		f.recordOutcome(s.partition)
		s.inFlight = s.inFlight[1:]
		s.window.RemoveOldest(f.attemptResult == window.Written)
		if x := f.batch.transaction; x != nil {
			w.checker.checkSequenceRefusal(f.batch, f.resp.Code)
			if x.transactor.current == x {
				w.checker.checkFencing(x.transactor, f.resp.Code)
			}
			x.onBatchFinished(f.attemptResult == window.Written)
		}
	}
}

// recordOutcome records the batch's final outcome and reports it to the checker.
func (f *inFlightBatch) recordOutcome(p *partitionModel) {
	sent := f.batch
	switch {
	case f.attemptResult == window.Written:
		sent.outcome, sent.firstOffset = outcomeAcked, f.resp.First
		if f.resp.Epoch >= p.lastDataLossEpoch {
			p.w.checker.onProduceAcked(p, sent, f.checksum)
		}
	case f.InDoubt():
		sent.outcome = outcomeUnknown
		p.w.checker.counts.Unknown++
	default:
		sent.outcome, sent.code = outcomeRejected, f.resp.Code
		p.w.checker.onProduceRejected(p, sent)
	}
}
