package replicatest

import (
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/internal/conditional"
	"github.com/samsalog/samsa/replica/internal/local"
)

// A produceIfCall is a conditional append that a process is serving, as node.Node.ProduceIf does.
type produceIfCall struct {
	p       *brokerProcess
	req     partition.ProduceIfRequest
	batch   log.Batch
	respond func(partition.ProduceIfResponse)

	attempt conditional.Attempt
	logGrew bool // observed for the checker
}

func (x *produceIfCall) fail(code partition.Code) {
	x.respond(partition.ProduceIfResponse{Code: code})
}

func (x *produceIfCall) serve() {
	if code := conditional.Validate(x.req, x.batch); code != partition.OK {
		x.fail(code)
		return
	}
	x.p.admitBatch(x.req.ProduceRequest, x.batch, x.fail, x.append)
}

// append passes the batch to the replica, and waits for the commit. A conditional batch starts at
// sequence 0, so it never waits for an earlier one.
func (x *produceIfCall) append(c *simReplica) {
	w, finished := x.p.w, false
	op := &local.Producer{Epoch: x.req.Epoch, Acks: x.req.Acks, Batch: x.batch, ExpectedEnd: &x.req.ExpectedEnd}
	op.Done = func(code partition.Code) {
		if finished {
			w.reportViolation("I34", "broker %d completes a conditional append twice", x.p.id)
		}
		finished = true
		if x.p.dead {
			return
		}
		if code == partition.OK {
			w.checker.checkReplica(c) // record the commit, in case this event also ends the replica
		}
		// The request's goroutine resumes later, when the replica may have another role.
		w.schedule(w.messageDelay(), x.p.broker, needsResponsiveDisk, "resume", func() { x.finishWait(code) })
	}
	w.checker.markReplicaChanged(c)
	end := c.Log.End()
	code := c.Produce(c.now(), op)
	x.logGrew = c.Log.End() > end
	x.attempt = conditional.NewAttempt(x.req.ExpectedEnd, partition.ProduceResponse{Code: code, First: op.First, Epoch: op.Epoch, Leader: x.p.id})
	switch {
	case x.p.dead:
	case code != partition.OK:
		x.respond(x.attempt.Response())
	default:
		w.scheduleCancelable(&finished, time.Duration(x.req.TimeoutMs)*time.Millisecond, x.p.broker, needsResponsiveDisk, "withdraw", func() {
			c.Withdraw(op)
			op.Done(partition.TimedOut)
		})
		c.ScheduleFlush()
		c.completeRequests()
	}
}

func (x *produceIfCall) finishWait(code partition.Code) {
	x.attempt.FinishWait(code)
	if epoch, needed := x.attempt.NeedsLookup(); needed {
		x.p.withLeaderReplica(x.req.ID, epoch, x.lookUpOriginal)
		return
	}
	resp := x.attempt.Response()
	x.p.w.checker.checkCodeAfterWait(x, resp.Code)
	x.respond(resp)
}

func (x *produceIfCall) lookUpOriginal(c *simReplica, role *local.Role, code partition.Code) {
	var original local.Original
	if code == partition.OK {
		original, code = c.FindOriginal(role, x.batch, x.req.ExpectedEnd)
	}
	switch {
	case x.p.dead:
	case code != partition.OK:
		x.fail(code)
	default:
		resp := x.attempt.ResponseAfterLookup(conditional.Lookup(original), c.Log.FirstUndeletedOffset())
		x.p.w.checker.checkLookup(c, x.req.ExpectedEnd, resp.Outcome)
		x.respond(resp)
	}
}
