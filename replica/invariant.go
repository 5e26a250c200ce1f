package replica

import (
	"fmt"
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// Check returns an error that names the first invariant (see the package documentation) that l
// violates, or nil. A violation is a bug in this package. Tests call Check after every step.
func (l *Leader) Check() error {
	bad := func(rule, format string, args ...any) error {
		return fmt.Errorf("replica: leader %d of %v in epoch %d breaks %s: %s",
			l.self, l.id, l.state.Epoch, rule, fmt.Sprintf(format, args...))
	}
	if err := checkOffsets(l.logStart, l.highWatermark, l.logEnd, l.flushedOffset); err != "" {
		return bad("R1", "%s", err)
	}
	var last partition.BrokerID
	for i := range l.followers {
		p := &l.followers[i]
		switch {
		case p.id <= last || p.id == l.self:
			return bad("R3", "followers do not rise at %d", p.id)
		case p.ackedOffset != unknownOffset && (!p.hasFetched || p.brokerEpoch < p.registeredBrokerEpoch):
			return bad("R3", "ack %d of %d is not of its present life", p.ackedOffset, p.id)
		case p.ackedOffset > l.logEnd:
			return bad("R3", "ack %d of %d is above the end %d", p.ackedOffset, p.id, l.logEnd)
		case p.inISR != slices.Contains(l.state.ISR, p.id):
			return bad("R4", "%d counts as a member: %t; the ISR is %v", p.id, p.inISR, l.state.ISR)
		case p.inProposedISR && l.pendingISRProposal == nil:
			return bad("R5", "%d is proposed without a proposal", p.id)
		}
		last = p.id
	}
	if l.pendingISRProposal == nil {
		return nil
	}
	req := l.pendingISRProposal.req
	if req.Epoch != l.state.Epoch || req.PartitionEpoch != l.state.PartitionEpoch {
		return bad("R5", "proposal of epoch %d and partition epoch %d, which is %d",
			req.Epoch, req.PartitionEpoch, l.state.PartitionEpoch)
	}
	for _, m := range req.ISR {
		p := l.follower(m.ID)
		switch {
		case m.ID == l.self:
		case p == nil || !p.inProposedISR:
			return bad("R5", "%d is proposed and does not count", m.ID)
		case !p.inISR && m.Epoch == partition.UnknownBrokerEpoch:
			return bad("R6", "%d is proposed unheard", m.ID)
		}
	}
	return nil
}

// Check returns an error that names the first invariant (see the package documentation) that f
// violates, or nil. A violation is a bug in this package. Tests call Check after every step.
func (f *Follower) Check() error {
	bad := func(rule, format string, args ...any) error {
		return fmt.Errorf("replica: follower %d of %v in epoch %d breaks %s: %s",
			f.self, f.id, f.state.Epoch, rule, fmt.Sprintf(format, args...))
	}
	if f.writePending {
		return nil // R10: the offsets are inconsistent until the pending write completes
	}
	if err := checkOffsets(f.logStart, f.highWatermark, f.logEnd, f.flushedOffset); err != "" {
		return bad("R1", "%s", err)
	}
	if f.lastEpoch > f.state.Epoch {
		return bad("R8", "last batch of epoch %d", f.lastEpoch)
	}
	return nil
}

func checkOffsets(start, high, end, flushed log.Offset) string {
	switch {
	case start > high || high > end:
		return fmt.Sprintf("start %d, high watermark %d, end %d", start, high, end)
	case flushed > end:
		return fmt.Sprintf("flushed end %d, end %d", flushed, end)
	}
	return ""
}
