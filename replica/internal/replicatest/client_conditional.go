package replicatest

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

const (
	conditionalWriters     = 3
	maxConditionalAttempts = 8
)

// A conditionalWriter appends one batch at a time, at the end that it last saw. It competes with
// the other writers and with ordinary producers.
type conditionalWriter struct {
	*client
	knownEnds map[partition.ID]log.Offset
}

// A conditionalBatch is a batch that may be stored at only one offset.
type conditionalBatch struct {
	*sentBatch
	id        partition.ID
	partition *partitionModel
	data      log.Batch
	attempts  int
	inDoubt   bool // an attempt may have stored the batch, or may still do so
}

func (w *World) startConditionalWriters() {
	for n := range conditionalWriters {
		id := 1000 + n
		c := &client{w: w, id: id, rng: rand.New(rand.NewPCG(w.opt.Seed, uint64(id))), idempotent: true}
		writer := &conditionalWriter{client: c, knownEnds: make(map[partition.ID]log.Offset)}
		writer.afterPause(writer.appendNextBatch)
	}
}

// afterPause schedules the writer's next step, unless the faults end first. Now and then the pause
// is long enough for a failover, a compaction or a deletion of records.
func (c *conditionalWriter) afterPause(step func()) {
	longest := []time.Duration{5, 100, 1500}[pickWeighted(c.rng, 8, 11, 1)] * time.Millisecond
	c.w.schedule(randomDuration(c.rng, 0, longest), nil, noPrecondition, "writer", func() {
		if !c.w.faultsEnded {
			step()
		}
	})
}

func (c *conditionalWriter) appendNextBatch() {
	ids := c.w.checker.livePartitionIDs
	if len(ids) == 0 {
		c.afterPause(c.appendNextBatch)
		return
	}
	id := ids[c.rng.IntN(len(ids))]
	p := c.w.checker.partitions[id]
	expectedEnd := c.knownEnds[id]
	switch pickWeighted(c.rng, 5, 1, 3) {
	case 0: // the writer has just read the partition
		expectedEnd = p.highWatermark
	case 1: // any offset, perhaps deleted, within a batch or beyond the end
		expectedEnd = log.Offset(c.rng.Int64N(int64(p.highWatermark) + 20))
	}
	sent, builder := c.buildRandomBatch(p, false)
	// Each batch has its own producer epoch, so that it does not depend on the outcome of earlier ones.
	const epochsPerID = 100
	builder.Identify(int64(c.id)<<32+int64(c.batchesSent/epochsPerID), int16(c.batchesSent%epochsPerID), 0)
	b := &conditionalBatch{sentBatch: sent, id: id, partition: p, data: builder.Build()}
	sent.expectedEnd = &expectedEnd
	sent.checksums = []uint64{batchChecksum(b.data)}
	p.sentBatches[sent.checksums[0]] = sent
	c.sendAttempt(b)
}

// sendAttempt sends a batch once, to the leader according to a random broker's metadata.
func (c *conditionalWriter) sendAttempt(b *conditionalBatch) {
	b.attempts++
	to, epoch := c.lookupLeader(b.id)
	if to == partition.NoBroker {
		c.retry(b)
		return
	}
	req := partition.ProduceIfRequest{
		ExpectedEnd: *b.expectedEnd,
		ID:          b.id, Epoch: epoch, Acks: b.acks, TimeoutMs: 500,
	}
	if c.rng.IntN(8) == 0 {
		req.TimeoutMs = 2 // often expires before the commit
	}
	c.w.sendRequest(nil, to, "produce if", needsRunningProcess, 700*time.Millisecond, func(q *brokerProcess, respond func(any)) {
		call := &produceIfCall{p: q, req: req, batch: slices.Clone(b.data), respond: func(r partition.ProduceIfResponse) { respond(r) }}
		call.serve()
	}, func(v any, _ error) {
		resp, ok := v.(partition.ProduceIfResponse)
		if !ok {
			resp.Code = partition.TimedOut
		}
		c.handleResponse(b, resp)
	})
}

func (c *conditionalWriter) handleResponse(b *conditionalBatch, resp partition.ProduceIfResponse) {
	b.code = resp.Code
	if resp.Code != partition.OK {
		b.inDoubt = b.inDoubt || resp.Code.OutcomeUnknown()
		c.retry(b)
		return
	}
	c.w.checker.checkAppendOutcome(b, resp)
	switch {
	case c.rng.IntN(4) == 0: // act as if the response were lost
		b.inDoubt = true
		c.retry(b)
	case resp.Outcome == partition.AppendStored:
		b.outcome = outcomeAcked
		c.knownEnds[b.id] = resp.First + b.recordCount
		c.afterPause(c.appendNextBatch)
	default:
		c.knownEnds[b.id] = resp.End
		c.giveUp(b)
	}
}

func (c *conditionalWriter) retry(b *conditionalBatch) {
	if b.attempts == maxConditionalAttempts {
		c.giveUp(b)
		return
	}
	c.afterPause(func() { c.sendAttempt(b) })
}

func (c *conditionalWriter) giveUp(b *conditionalBatch) {
	b.outcome = outcomeUnknown
	if !b.inDoubt {
		b.outcome = outcomeRejected
		c.w.checker.onProduceRejected(b.partition, b.sentBatch)
	}
	c.afterPause(c.appendNextBatch)
}
