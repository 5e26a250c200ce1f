package group

import (
	"maps"
	"slices"
	"time"

	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// A group takes part in transactions by rules T3, T5, T7 and T9 of package txn. It keeps one record
// for each producer, which holds either pending commits or the serial of the last marker.

// transactionRecord stores the latest transaction of a producer in the group.
type transactionRecord struct {
	gone     bool
	producer int64
	serial   int64
	open     bool
	commits  []offsets.PartitionCommit // pending; nil unless open

	// The sender of the producer's latest commit, and its sequence number, if that is not 0. They let
	// the next coordinator refuse the member's earlier ordinary commits too.
	member   string
	sequence int64
}

func (transactionRecord) record() {}

// A groupTransaction is a transactionRecord, and the time of its next orphan check or of its expiry.
type groupTransaction struct {
	transactionRecord
	due    time.Time
	growth int64 // its part of usageCounters.offsets
}

type (
	// transactionalCommit carries a commit, and the serial that the transaction's coordinator has
	// returned for it.
	transactionalCommit struct {
		token   uint64
		serial  int64
		request txn.CommitRequest
	}

	// transactionMarker carries a verdict.
	transactionMarker struct {
		token  uint64
		marker log.Marker
	}
)

func (transactionalCommit) input() {}
func (transactionMarker) input()   {}

// awaitsMarker reports whether the group has yet to see the marker of a transaction.
func (c *Coordinator) awaitsMarker(producer, serial int64) bool {
	t := c.transactions[producer]
	return t == nil || serial > t.serial || serial == t.serial && t.open
}

// handleTransactionalCommit stores pending commits.
func (c *Coordinator) handleTransactionalCommit(serial int64, r *txn.CommitRequest) partition.Code {
	if !c.awaitsMarker(r.Producer.ID, serial) {
		return partition.TransactionCompleting // the retry gets the coordinator's reason
	}
	if code := c.validateTransactionalCommitter(r); code != partition.OK {
		return code
	}
	merged := make(map[partition.ID]offsets.PartitionCommit, len(r.Partitions))
	if t := c.transactions[r.Producer.ID]; t != nil && t.serial == serial {
		for _, p := range t.commits {
			merged[p.ID] = p
		}
	}
	for _, p := range r.Partitions {
		if p.Offset < deleteCommitOffset || p.ID.Partition < 0 || len(p.Metadata) > offsets.MaxMetadata {
			return partition.Malformed
		}
		if holder, pending := c.pendingCommitProducers[p.ID]; pending && holder != r.Producer.ID {
			return partition.CoordinatorLoading
		}
		merged[p.ID] = p
	}
	commits := slices.SortedFunc(maps.Values(merged), func(a, b offsets.PartitionCommit) int { return offsets.CompareID(a.ID, b.ID) })
	rec := transactionRecord{producer: r.Producer.ID, serial: serial, open: true, commits: commits}
	if r.Sequence != 0 {
		rec.member, rec.sequence = r.Member, r.Sequence
	}
	c.writeRecord(rec)
	c.fenceEarlierCommits(&rec)
	return partition.OK
}

// fenceEarlierCommits refuses the ordinary commits that a member has sent before a transactional one.
func (c *Coordinator) fenceEarlierCommits(rec *transactionRecord) {
	if m := c.members[rec.member]; m != nil {
		m.commitSequence = max(m.commitSequence, rec.sequence)
	}
}

// validateTransactionalCommitter fences a member that has lost its partitions (KIP-447). Unlike an
// ordinary commit, one from a classic client is accepted during a rebalance, because producers do not
// expect REBALANCE_IN_PROGRESS.
func (c *Coordinator) validateTransactionalCommitter(r *txn.CommitRequest) partition.Code {
	if r.Member == "" && r.Instance == "" && r.MemberEpoch <= offsets.NoMember {
		if !r.Kafka && len(c.members) > 0 {
			return partition.GroupNotEmpty
		}
		return partition.OK
	}
	m, err := c.knownMember(classic.Identity{ID: r.Member, Instance: r.Instance})
	switch {
	case r.Kafka && r.MemberEpoch <= offsets.NoMember && len(c.members) == 0:
		return partition.OK // a consumer that chooses its partitions itself may still have an instance ID
	case r.Kafka && c.Gone():
		return partition.StaleMember
	case err == classic.FencedInstanceID:
		return partition.FencedInstance
	case err != 0:
		return partition.UnknownMember
	case r.Kafka && r.MemberEpoch == m.currentAssignment.Epoch:
		return partition.OK
	case m.classic != nil || slices.ContainsFunc(r.Partitions, func(p offsets.PartitionCommit) bool { return !m.mayCommit(p.ID, r.MemberEpoch) }):
		return partition.StaleMember
	}
	return partition.OK
}

// handleTransactionMarker applies or drops the pending commits, in one batch with the serial.
func (c *Coordinator) handleTransactionMarker(m log.Marker) {
	if !c.awaitsMarker(m.ProducerID, m.Serial) {
		return
	}
	var commits []offsets.PartitionCommit
	rec := transactionRecord{producer: m.ProducerID, serial: m.Serial}
	if t := c.transactions[m.ProducerID]; t != nil {
		if rec.member, rec.sequence = t.member, t.sequence; t.serial == m.Serial && m.Commit {
			commits = t.commits
		}
	}
	c.writeRecord(rec)
	for _, p := range commits {
		c.writeCommit(p, false)
	}
}

// dropPendingCommits removes the pending commits that ordinary ones have just replaced.
func (c *Coordinator) dropPendingCommits(replaced map[partition.ID]bool) {
	for _, producer := range slices.Sorted(maps.Keys(c.transactions)) {
		rec := c.transactions[producer].transactionRecord
		kept := slices.DeleteFunc(slices.Clone(rec.commits), func(p offsets.PartitionCommit) bool { return replaced[p.ID] })
		if len(kept) < len(rec.commits) {
			rec.commits = kept
			c.writeRecord(rec)
		}
	}
}

// pendingPartitions returns those of the partitions that have a pending commit, or all that have one
// if ids is nil.
func (c *Coordinator) pendingPartitions(ids []partition.ID) (pending []partition.ID) {
	if ids == nil {
		return slices.SortedFunc(maps.Keys(c.pendingCommitProducers), offsets.CompareID)
	}
	for _, id := range ids {
		if _, ok := c.pendingCommitProducers[id]; ok {
			pending = append(pending, id)
		}
	}
	return pending
}

func (c *Coordinator) applyTransactionRecord(rec transactionRecord) {
	if c.transactions == nil {
		c.transactions, c.pendingCommitProducers = make(map[int64]*groupTransaction), make(map[partition.ID]int64)
	}
	if old := c.transactions[rec.producer]; old != nil {
		c.usage.offsets -= old.growth
		for _, p := range old.commits {
			if c.pendingCommitProducers[p.ID] == rec.producer {
				delete(c.pendingCommitProducers, p.ID)
			}
		}
	}
	if rec.gone {
		delete(c.transactions, rec.producer)
		return
	}
	t := &groupTransaction{transactionRecord: rec, growth: c.pendingGrowth(rec.commits)}
	c.usage.offsets += t.growth
	c.transactions[rec.producer] = t
	c.scheduleTransaction(t)
	for _, p := range rec.commits {
		c.pendingCommitProducers[p.ID] = rec.producer
	}
}

func (c *Coordinator) scheduleTransaction(t *groupTransaction) {
	if t.due = c.now.Add(txn.MarkerMemory); t.open {
		t.due = c.now.Add(txn.OrphanCheckInterval)
	}
	c.nextTransactionDue = times.Earlier(c.nextTransactionDue, t.due)
}

// resumeTransactions is called after loading, when the time and the members are known.
func (c *Coordinator) resumeTransactions() {
	c.nextTransactionDue = time.Time{}
	for _, t := range c.transactions {
		c.scheduleTransaction(t)
		c.fenceEarlierCommits(&t.transactionRecord)
	}
}

// tickTransactions forgets old markers, and reports the transactions that may be orphans.
func (c *Coordinator) tickTransactions() {
	if c.nextTransactionDue.IsZero() || c.now.Before(c.nextTransactionDue) {
		return
	}
	c.nextTransactionDue = time.Time{}
	for _, producer := range slices.Sorted(maps.Keys(c.transactions)) {
		switch t := c.transactions[producer]; {
		case c.now.Before(t.due):
			c.nextTransactionDue = times.Earlier(c.nextTransactionDue, t.due)
		case t.open:
			c.stepOutput.Overdue = append(c.stepOutput.Overdue, log.Marker{ProducerID: producer, Serial: t.serial})
			c.scheduleTransaction(t)
		default:
			c.writeRecord(transactionRecord{gone: true, producer: producer})
		}
	}
}
