package replicatest

import (
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/local"
)

// produce appends one batch to a partition that this process leads, and answers when
// it is as safe as its sender asked.
func (p *process) produce(req partition.ProduceRequest, batch log.Batch, answer func(partition.ProduceResponse)) {
	p.leading(req.ID, req.Epoch, func(c *copyOf, _ *local.Role, code partition.Code) {
		if code == partition.OK {
			code = c.CheckBatch(batch, 0, p.w.clock().Add(p.b.skew))
		}
		if code != partition.OK {
			answer(partition.ProduceResponse{Code: code})
			return
		}
		p.w.at(0, p.b, disk, "append", func() { c.produce(req, batch, answer) })
	})
}

func (c *copyOf) produce(req partition.ProduceRequest, batch log.Batch, answer func(partition.ProduceResponse)) {
	over := false
	w := &local.Producer{Epoch: req.Epoch, Acks: req.Acks, Batch: batch}
	w.Done = func(code partition.Code) {
		if over {
			c.p.w.fail("I34", "broker %d answers a producer twice", c.p.id)
		}
		over = true
		switch {
		case w.Early && code == partition.OK:
			c.p.w.at(0, c.p.b, disk, "append", func() { c.produce(req, batch, answer) })
			return
		case code == partition.OK && req.Acks == partition.AcksAll:
			c.p.w.watch.acks(c, w.First, w.End)
		}
		answer(partition.ProduceResponse{Code: code, First: w.First, Epoch: w.Epoch, Leader: c.p.id})
	}
	c.p.w.watch.touch(c)
	code := c.Produce(c.now(), w)
	limit := time.Duration(req.TimeoutMs) * time.Millisecond
	switch {
	case w.Early:
		limit = replica.ReorderTimeout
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
	c.p.w.atUnless(&over, limit, c.p.b, disk, "withdraw", func() {
		c.Withdraw(w)
		w.Done(code)
	})
	c.settle()
}

// read answers a reader of committed records of one partition.
func (p *process) read(req partition.ReadPartition, answer func(partition.ReadAnswer, []byte)) {
	p.leading(req.ID, req.Epoch, func(c *copyOf, r *local.Role, code partition.Code) {
		if code != partition.OK {
			answer(partition.ReadAnswer{Code: code}, nil)
			return
		}
		s := p.serving(fetchWait, replica.Serving{Budget: partitionBytes})
		s.Parts = []local.Part{{Served: replica.ServeRead(&req, c.View(r), r.Begin), Copy: &c.Copy, Role: r}}
		s.answer = func() {
			a := s.Parts[0].Answer
			answer(partition.ReadAnswer{Code: a.Code, HighWatermark: a.HighWatermark, Start: a.Start, Epoch: r.Epoch}, s.Data[0])
		}
		s.begin()
	})
}
