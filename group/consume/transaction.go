package consume

import (
	"errors"
	"fmt"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// TransactionalOffsets lets a transactor commit a consumer's offsets, and rewind the consumer after
// an abort. Its state is guarded by the consumer's mu.
type TransactionalOffsets struct {
	c       *Consumer
	pending []pendingCommit // in the transaction whose verdict is not known yet

	commitsDelivered bool // the transactions commit all delivered records, so nothing else may
	awaitsRead       bool // delivered records were taken back, and the application has not read since

	transactionPolls
}

// TransactionalOffsets hands the consumer's commits to a transactor, until Release is called. With
// manual, the application chooses the positions, and may also commit outside transactions.
func (c *Consumer) TransactionalOffsets(manual bool) (*TransactionalOffsets, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.membership.session == nil:
		return nil, errors.New("the Consumer has no Group, and so no offsets to commit")
	case !c.cfg.Manual:
		return nil, errors.New("the Consumer would commit outside the transactions; set ConsumerConfig.Manual")
	case c.cfg.External != nil:
		return nil, errors.New("the Consumer has ExternalOffsets, which a transaction cannot commit")
	case c.transactor != nil:
		return nil, errors.New("the Consumer belongs to another Transactor; close that first")
	}
	c.transactor = &TransactionalOffsets{c: c, commitsDelivered: !manual}
	c.transactor.timedOut = make(map[partition.ID]timedOutRecord)
	return c.transactor, nil
}

// Release lets another transactor use the consumer.
func (o *TransactionalOffsets) Release() {
	o.c.mu.Lock()
	defer o.c.mu.Unlock()
	o.c.transactor = nil
}

// noteRemoval remembers a partition that is removed while some of its delivered records are not
// committed. The next owner gets those again, so their output must not be committed here, even if
// the partition has come back by then. The caller must hold mu.
func (c *Consumer) noteRemoval(p *partitionState) {
	if !c.cfg.Manual || !p.progress.hasUncommittedRecords() {
		return
	}
	if c.lostMidway == nil {
		c.lostMidway = make(map[TopicPartition]bool)
	}
	c.lostMidway[p.name] = true
}

var errReadConcurrently = errors.New("another goroutine is reading from the Consumer, so the transaction could commit records that it has not seen; " +
	"read and call Do on one goroutine, or set ManualOffsets")

var (
	errStaleRecords = errors.New("the Consumer will deliver records again, because a transaction has failed or a Records loop was left; " +
		"discard them and read from the Consumer before the next Do, or their output would be written twice")
	errCommitOutsideTransaction = errors.New("the Consumer belongs to a Transactor, whose transactions commit its records; " +
		"a commit outside them would lose the records of one that aborts")
)

// checkOrdinaryCommit returns an error if the application must leave commits to its transactor.
func (c *Consumer) checkOrdinaryCommit() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.transactor != nil && c.transactor.commitsDelivered {
		return errCommitOutsideTransaction
	}
	return nil
}

func errLostMidway(tp TopicPartition) error {
	return &Error{tp, fmt.Errorf("%w: it was reassigned after some of its records were delivered", ErrNotAssigned)}
}

// PrepareDelivered returns the request that commits all delivered records, which then count as
// processed. The request has no partitions if there is nothing to commit.
func (o *TransactionalOffsets) PrepareDelivered(hasOutput bool) (txn.CommitRequest, error) {
	c := o.c
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closeRewoundRecords { // their output would be committed without their offsets
		return txn.CommitRequest{}, ErrClosed
	}
	if c.loopOrPollActive && !c.appProcessingRecords && !c.deliveryBlocked { // a callback may commit while Poll waits for it
		return txn.CommitRequest{}, errReadConcurrently
	}
	if o.awaitsRead && hasOutput {
		return txn.CommitRequest{}, errStaleRecords
	}
	for tp := range c.lostMidway {
		return txn.CommitRequest{}, errLostMidway(tp)
	}
	var commits []pendingCommit
	for _, p := range c.partitions {
		at := p.progress.delivered
		if p.hasPosition && (at.offset > p.progress.rewindTarget.offset || p.seekCalled && at.offset != p.progress.committed.offset) {
			p.progress.markProcessedUpTo(at) // or leaving the loop would deliver its current record again
			commits = append(commits, pendingCommit{p, at})
		}
	}
	req, err := o.prepare(commits)
	c.addMissingEpochs(req.Partitions)
	return req, err
}

// Pinned is a position together with the assignment under which it was taken.
type Pinned struct {
	commit   pendingCommit
	metadata string
}

// Pin validates a position, and ties it to the consumer's current assignment of its partition.
func (o *TransactionalOffsets) Pin(pos Position) (Pinned, error) {
	if err := pos.validate(); err != nil {
		return Pinned{}, err
	}
	o.c.mu.Lock()
	defer o.c.mu.Unlock()
	p := o.c.findPartition(pos.Place)
	switch {
	case p == nil:
		return Pinned{}, &Error{pos.Place, ErrNotAssigned}
	case o.c.lostMidway[pos.Place]:
		return Pinned{}, errLostMidway(pos.Place)
	}
	return Pinned{pendingCommit{p, offsetEpoch{pos.Offset, pos.Epoch}}, pos.Metadata}, nil
}

// PreparePinned returns the request that commits the given positions.
func (o *TransactionalOffsets) PreparePinned(positions []Pinned) (txn.CommitRequest, error) {
	o.c.mu.Lock()
	defer o.c.mu.Unlock()
	commits := make([]pendingCommit, len(positions))
	for i, pos := range positions {
		if commits[i] = pos.commit; pos.commit.partition.removed {
			return txn.CommitRequest{}, &Error{pos.commit.partition.name, ErrNotAssigned}
		}
	}
	clear(o.c.lostMidway)
	req, err := o.prepare(commits)
	for i := range req.Partitions {
		req.Partitions[i].Metadata = positions[i].metadata
	}
	o.c.addMissingEpochs(req.Partitions)
	return req, err
}

// prepare builds a request. The caller must hold mu, so that the member epoch fits the partitions.
func (o *TransactionalOffsets) prepare(commits []pendingCommit) (txn.CommitRequest, error) {
	c := o.c
	if c.ctx.Err() != nil {
		return txn.CommitRequest{}, ErrClosed
	}
	o.pending = commits
	c.membership.commitSequence++
	req := txn.CommitRequest{Group: c.cfg.Group, Member: c.cfg.Member, MemberEpoch: c.membership.session.Epoch(), Sequence: c.membership.commitSequence}
	for _, pc := range commits {
		c.flushPartitionStats(pc.partition, 0)
		req.Partitions = append(req.Partitions, offsets.PartitionCommit{ID: pc.partition.id, Offset: pc.position.offset, Epoch: c.commitEpoch(pc)})
	}
	return req, nil
}

// Committed reports that the prepared offsets are committed.
func (o *TransactionalOffsets) Committed() {
	o.c.mu.Lock()
	defer o.c.mu.Unlock()
	for _, pc := range o.pending {
		pc.partition.progress.markCommitted(pc.position)
		o.firstRecords = nil
		if id := pc.partition.id; pc.position.offset > o.timedOut[id].offset {
			delete(o.timedOut, id)
		}
	}
	o.pending = nil
}

// Aborted reports that the prepared offsets, if there are any, will never be committed.
func (o *TransactionalOffsets) Aborted() {
	o.c.mu.Lock()
	defer o.c.mu.Unlock()
	o.pending, o.awaitsRead = nil, o.awaitsRead || len(o.c.lostMidway) > 0
	clear(o.c.lostMidway)
}

// Rewind makes the consumer deliver again all records that are not committed. It does nothing
// once another transactor uses the consumer.
func (o *TransactionalOffsets) Rewind() {
	c := o.c
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.transactor != nil && c.transactor != o {
		return
	}
	if len(o.firstRecords) > 0 {
		o.firstRecords, o.batch = nil, 0
	}
	for _, p := range c.partitions {
		if to := p.progress.rewindTarget; p.hasPosition && to.offset < p.progress.delivered.offset {
			o.awaitsRead = o.awaitsRead || p.progress.hasUncommittedRecords()
			p.recordDeliveries()
			p.progress.rewindTo(to)
			c.redeliverFrom(p, to.offset)
		}
	}
}

// Reload makes the partitions with prepared offsets continue at the group's committed offsets. It is
// for a transaction whose verdict is not known.
func (o *TransactionalOffsets) Reload() {
	c := o.c
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, pc := range o.pending {
		if p := pc.partition; !p.removed {
			o.awaitsRead = true
			p.resetPosition(unknownOffset)
			p.progress.committed = unknownOffset
			c.countMemory(p)
			p.hasPosition = false
		}
	}
	o.pending = nil
	chans.Notify(c.checkAllPartitions)
}
