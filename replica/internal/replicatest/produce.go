package replicatest

import (
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/internal/local"
)

// produce appends a batch to a partition that this process leads, and responds when the requested
// acks level has been reached or the request has failed.
func (p *brokerProcess) produce(req partition.ProduceRequest, batch log.Batch, respond func(partition.ProduceResponse)) {
	reject := func(code partition.Code) { respond(partition.ProduceResponse{Code: code}) }
	p.admitBatch(req, batch, reject, func(c *simReplica) { c.produce(req, batch, local.Producer{}, respond) })
}

// admitBatch finds the leader replica for a request and validates its batch. It then calls reject, or
// schedules appendTo.
func (p *brokerProcess) admitBatch(req partition.ProduceRequest, batch log.Batch, reject func(partition.Code), appendTo func(*simReplica)) {
	p.withLeaderReplica(req.ID, req.Epoch, func(c *simReplica, _ *local.Role, code partition.Code) {
		if code == partition.OK && !batch.Control() {
			code = c.CheckBatch(batch, 0, p.w.clock().Add(p.broker.clockSkew))
		}
		if code != partition.OK {
			reject(code)
			return
		}
		p.w.schedule(0, p.broker, needsResponsiveDisk, "append", func() { appendTo(c) })
	})
}

// produce appends a batch. options has the fields that req lacks: the Join, and the flags of a marker.
func (c *simReplica) produce(req partition.ProduceRequest, batch log.Batch, options local.Producer, respond func(partition.ProduceResponse)) {
	responded := false
	w := new(options)
	w.Epoch, w.Acks, w.Batch, w.Transaction, w.DeferJoin = req.Epoch, req.Acks, batch, req.Transaction, req.DeferJoin
	w.NewWork, w.Purpose = req.NewWork, req.Purpose
	if req.DeferJoin {
		c.model.noteDeferredBatch(batch)
	}
	w.Done = func(code partition.Code) {
		if responded {
			c.p.w.reportViolation("I34", "broker %d answers a producer twice", c.p.id)
		}
		responded = true
		switch {
		case w.Early && code == partition.OK:
			c.p.w.schedule(0, c.p.broker, needsResponsiveDisk, "append", func() { c.produce(req, batch, options, respond) })
			return
		case code == partition.OK && req.Acks == partition.AcksAll && !w.UntilReadable:
			c.p.w.checker.checkAck(c, w.First, w.End)
		}
		respond(partition.ProduceResponse{Code: code, First: w.First, Epoch: w.Epoch, Leader: c.p.id})
	}
	c.p.w.checker.markReplicaChanged(c)
	code := c.Produce(c.now(), w)
	timeout := time.Duration(req.TimeoutMs) * time.Millisecond
	switch {
	case w.NeedsJoin:
		c.joinAndProduce(req, batch, respond)
		return
	case w.Early:
		timeout = replica.ReorderTimeout
	case code != partition.OK:
		w.Done(code)
		return
	default:
		c.ScheduleFlush()
		if !c.WaitsAfterAppend(req.Acks) {
			w.Done(partition.OK)
		}
		code = partition.TimedOut
	}
	c.p.w.scheduleCancelable(&responded, timeout, c.p.broker, needsResponsiveDisk, "withdraw", func() {
		c.Withdraw(w)
		w.Done(code)
	})
	c.completeRequests()
}

// read serves a consumer's request for the committed records of one partition.
func (p *brokerProcess) read(req partition.ReadPartition, respond func(partition.ReadAnswer, []byte)) {
	p.withLeaderReplica(req.ID, req.Epoch, func(c *simReplica, r *local.Role, code partition.Code) {
		if code != partition.OK {
			respond(partition.ReadAnswer{Code: code}, nil)
			return
		}
		s := p.newPendingFetch(fetchMaxWait, replica.Serving{Budget: maxPartitionFetchBytes})
		s.Parts = []local.Part{{Served: replica.ServeRead(&req, c.View(r), r.Begin), Replica: &c.Replica, Role: r}}
		s.respond = func() {
			a := s.Parts[0].Answer
			respond(partition.ReadAnswer{Code: a.Code, HighWatermark: a.HighWatermark, Start: a.Start, Epoch: r.Epoch, Undecided: s.Parts[0].Undecided}, s.Data[0])
		}
		s.completeOrDelay()
	})
}
