package replicatest

import (
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// conditionalCounts measures the activity of a run with conditional requests.
type conditionalCounts struct {
	outcomes          [partition.AppendUnverifiable + 1]int // checked responses, by outcome
	retriesRecognized int
	removalsAdmitted  int // reassignments that passed their probes
	removalsRefused   int
}

// checkAppendOutcome compares the outcome of a conditional append with the committed history (I42).
// The batch can be committed only at its expected offset (I41), so a true conflict stays true.
func (o *invariantChecker) checkAppendOutcome(b *conditionalBatch, resp partition.ProduceIfResponse) {
	p, expected := b.partition, *b.expectedEnd
	if p.deleted || p.historyVersion > 0 {
		return
	}
	o.conditionalCounts.outcomes[resp.Outcome]++
	_, committed := p.committedOffsetByChecksum[b.checksums[0]]
	var truthful bool
	switch resp.Outcome {
	case partition.AppendStored:
		truthful = committed && resp.First == expected
	case partition.AppendLost:
		truthful = !committed && resp.End > expected
	case partition.AppendAhead:
		truthful = resp.End < expected
	case partition.AppendUnverifiable:
		truthful = resp.End > expected
	case partition.AppendUndecided: // only a condition on a key has this outcome
	}
	if !truthful || resp.End > p.highWatermark {
		o.w.reportViolation("I42", "a batch for offset %d of %s (committed: %t) gets outcome %d with offset %d and end %d; the high watermark is %d",
			expected, p.name, committed, resp.Outcome, resp.First, resp.End, p.highWatermark)
	}
}

// checkLookup checks that a leader identifies the batch at an offset, unless it may have been
// deleted, compacted or damaged (I42).
func (o *invariantChecker) checkLookup(c *simReplica, at log.Offset, outcome partition.AppendOutcome) {
	o.conditionalCounts.retriesRecognized += boolToInt(outcome == partition.AppendStored)
	p := c.model.partition
	intact := at >= c.Log.FirstUndeletedOffset() && !p.compacted && !c.model.isDamaged()
	if outcome == partition.AppendUnverifiable && intact {
		o.w.reportViolation("I42", "broker %d does not identify the batch at %d of %s, which it holds", c.p.id, at, p.name)
	}
}

// checkCodeAfterWait checks that a failed wait for the commit leaves the writer in doubt only if its
// batch was appended (I42). I16 covers the opposite error.
func (o *invariantChecker) checkCodeAfterWait(x *produceIfCall, code partition.Code) {
	if code.OutcomeUnknown() && !x.logGrew {
		o.w.reportViolation("I42", "broker %d has not appended a batch for offset %d of %s, and reports an unknown outcome: %v",
			x.p.id, x.req.ExpectedEnd, o.partitions[x.req.ID].name, code)
	}
}

// A replicaRemoval describes the in-sync replicas of a partition when a request for its reassignment
// arrives. It compares the receiver's metadata with the processes that really run.
type replicaRemoval struct {
	name          string
	minISR        int
	removed       int
	running, dead int // of those that stay
}

func (o *invariantChecker) observeReassignment(p *brokerProcess, req partition.ReassignRequest) replicaRemoval {
	st, ok := p.metadata.Partition(req.ID)
	if !ok {
		return replicaRemoval{}
	}
	topic, _ := p.metadata.TopicByID(req.ID.Topic)
	r := replicaRemoval{name: o.partitions[req.ID].name, minISR: topic.Config.MinISR}
	for _, id := range st.ISR {
		stays := slices.Contains(req.Replicas, id) || len(req.Replicas) == 0 && slices.Contains(st.Origin, id)
		registered, _ := p.metadata.Broker(id)
		var process *brokerProcess
		if b := o.w.machineAt(registered.Addr); b != nil {
			process = b.p
		}
		switch {
		case !stays:
			r.removed++
		case process != nil && process.incarnationID == registered.Incarnation:
			r.running++
		default:
			r.dead++
		}
	}
	return r
}

// checkRemovalDecision checks the decision on a reassignment after the given number of successful
// probes (I43). A registered process that responds to a probe was running when the request arrived.
func (o *invariantChecker) checkRemovalDecision(r replicaRemoval, responses int, admitted bool) {
	o.conditionalCounts.removalsAdmitted += boolToInt(admitted && responses > 0)
	o.conditionalCounts.removalsRefused += boolToInt(!admitted)
	switch {
	case admitted && r.removed > 0 && r.dead > 0 && r.running < r.minISR:
		o.w.reportViolation("I43", "a reassignment is admitted although it relies on a dead process: %+v", r)
	case !admitted && (r.removed == 0 || responses >= r.minISR || responses == r.running+r.dead):
		o.w.reportViolation("I43", "a reassignment is refused although %d replicas have responded: %+v", responses, r)
	}
}
