package group

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/internal/base/times"
)

// Every member sends commits and heartbeats all the time, so a step that visited all members or
// commits for each would make a group's load quadratic. A step is routine if it cannot have changed
// the membership or any assignment. It skips the reconciliation, and adds only its own deadlines.

// isRoutine reports whether the step that has just handled in is routine.
func (c *Coordinator) isRoutine(in Input) bool {
	if !c.Used() || c.needsRebalance || slices.ContainsFunc(c.stepOutput.Records, changesGroup) {
		return false
	}
	switch in := in.(type) {
	case Commit, restoredCommit, transactionalCommit, transactionMarker, shareInput:
		return true
	case classicInput:
		op := in.request.Op
		return c.inClassicMode() && (op == classic.Heartbeat || op == classic.Commit)
	case Heartbeat:
		return c.isFromSettledMember(&in.Request) && slices.Equal(in.Topics, c.topics)
	}
	return false
}

func changesGroup(rec Record) bool {
	switch rec.(type) {
	case CommitRecord, transactionRecord, shareGroupRecord: // the last is the barrier of a fetch
		return false
	}
	return true
}

// isFromSettledMember reports whether the sender stays in the group, and has applied its whole target.
func (c *Coordinator) isFromSettledMember(r *HeartbeatRequest) bool {
	m := c.members[r.Member]
	if m == nil || m.classic != nil || r.Epoch <= Join {
		return false
	}
	current := &m.currentAssignment
	return current.State == Stable && current.Epoch == MemberEpoch(c.targetEpoch) &&
		current.Version == r.Version
}

// routineTickDeadline replaces nextTickDeadline after a routine step. It ignores that deadlines
// have been postponed, so the next Tick may come early.
func (c *Coordinator) routineTickDeadline(in Input) time.Time {
	at := times.Earlier(c.tickDeadline, c.nextTransactionDue)
	if c.share != nil {
		at = times.Earlier(at, c.share.Wake())
	}
	if h, ok := in.(Heartbeat); ok {
		at = times.Earlier(at, c.members[h.Request.Member].nextDeadline())
	}
	for _, rec := range c.stepOutput.Records {
		if rec, ok := rec.(CommitRecord); ok && rec.Commit != nil {
			at = times.Earlier(at, c.commitExpiry(c.commitKey(rec.Partition), *rec.Commit))
		}
	}
	return at
}

// A memberSummary has the totals over all members that even a routine step needs.
type memberSummary struct {
	topics []string // the sorted union of the subscriptions
	weight int64

	coversStoredTopics bool // the unsubscribed topics have been removed from Coordinator.topics
}

func (c *Coordinator) cachedMemberSummary() *memberSummary {
	if c.summary == nil {
		c.summary = c.summarizeMembers()
	}
	return c.summary
}

func (c *Coordinator) summarizeMembers() *memberSummary {
	var s memberSummary
	for _, m := range c.members {
		s.topics = append(s.topics, m.record.Topics...)
		s.weight += m.weight()
	}
	slices.Sort(s.topics)
	s.topics = slices.Clone(slices.Compact(s.topics)) // releases the space of the duplicates
	return &s
}
