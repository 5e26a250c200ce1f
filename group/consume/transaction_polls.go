package consume

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A deliveredRecord identifies a record that the application has received.
type deliveredRecord struct {
	partition *partitionState
	offset    log.Offset
}

func (r deliveredRecord) String() string {
	return fmt.Sprintf("%v at offset %d", r.partition.name, r.offset)
}

// transactionPolls tracks the input of transactions that commit all delivered records.
type transactionPolls struct {
	lastPollSize int
	pollLimit    int // 0 means none; see ShrinkPolls

	firstRecords []deliveredRecord // the first uncommitted record of each partition, in delivery order
	timedOut     map[partition.ID]timedOutRecord

	batch        int               // see Batch
	batchCount   int               // the number of the latest batch
	batchRecords []deliveredRecord // its firstRecords
}

// A timedOutRecord is a partition's first record in a transaction that has timed out.
type timedOutRecord struct {
	offset   log.Offset
	attempts int // see CountTimeout
}

// noteDelivery is called before a read delivers its first record of p. The caller must hold mu.
func (o *TransactionalOffsets) noteDelivery(p *partitionState, offset log.Offset) {
	if o.commitsDelivered && !p.progress.hasUncommittedRecords() {
		o.firstRecords = append(o.firstRecords, deliveredRecord{p, offset})
	}
}

// notePoll records the size of a Poll, and whether all earlier records were committed. The caller
// must hold mu.
func (o *TransactionalOffsets) notePoll(size int, afterCommit bool) {
	o.lastPollSize = size
	if size > 1 && afterCommit && len(o.firstRecords) > 0 {
		o.batchCount++
		o.batch, o.batchRecords = o.batchCount, o.firstRecords
	}
}

// Batch returns a number that identifies the latest Poll, and its size, if it returned several records
// while no others were uncommitted. The number is 0 otherwise, and after any further read, seek or rewind.
func (o *TransactionalOffsets) Batch() (number, size int) {
	o.c.mu.Lock()
	defer o.c.mu.Unlock()
	return o.batch, o.lastPollSize
}

// UncommitBatch moves the consumer and its group back to the second record of the committed batch.
// It returns a description of those positions, even if it fails to commit them.
func (o *TransactionalOffsets) UncommitBatch(ctx context.Context) (string, error) {
	c := o.c
	c.mu.Lock()
	records := slices.Clone(o.batchRecords)
	records[0].offset++
	o.batch = 0
	var commits []pendingCommit
	var names []string
	for _, r := range records {
		at := offsetEpoch{r.offset, log.NoEpoch}
		r.partition.progress.rewindTarget = at
		commits, names = append(commits, pendingCommit{r.partition, at}), append(names, r.String())
	}
	c.mu.Unlock()
	o.Rewind()
	return strings.Join(names, ", "), c.commitWithRetry(ctx, func() ([]pendingCommit, error) {
		for _, pc := range commits {
			if pc.partition.removed {
				return nil, &Error{pc.partition.name, ErrNotAssigned}
			}
		}
		return commits, nil
	})
}

// ShrinkPolls halves the number of records that a Poll may return, after a transaction has timed
// out. Otherwise the same records would make every further transaction time out too.
func (o *TransactionalOffsets) ShrinkPolls() {
	o.c.mu.Lock()
	defer o.c.mu.Unlock()
	if o.lastPollSize > 0 {
		o.pollLimit = max(o.lastPollSize/2, 1)
	}
	for _, r := range o.firstRecords {
		if known, ok := o.timedOut[r.partition.id]; !ok || known.offset != r.offset {
			o.timedOut[r.partition.id] = timedOutRecord{offset: r.offset}
		}
	}
}

// GrowPolls doubles that number, after a quick transaction that the limit has kept small. It does
// nothing while a record that has timed out waits for its turn, or the quick records of other
// partitions could keep a slow one from ever being tried alone.
func (o *TransactionalOffsets) GrowPolls() {
	o.c.mu.Lock()
	defer o.c.mu.Unlock()
	awaitsRetry := func(p *partitionState) bool {
		r, ok := o.timedOut[p.id]
		return ok && p.nextOffset <= r.offset && len(p.buffer) > 0 && !p.suspended()
	}
	if o.lastPollSize == o.pollLimit && !slices.ContainsFunc(o.c.partitions, awaitsRetry) {
		o.pollLimit *= 2
	}
}

// hasRecordToRetry reports whether a record that has timed out is yet to be delivered again. The caller
// must hold mu.
func (o *TransactionalOffsets) hasRecordToRetry() bool {
	return len(o.timedOut) > 0 && slices.ContainsFunc(o.c.partitions, func(p *partitionState) bool {
		r, ok := o.timedOut[p.id]
		return ok && p.nextOffset <= r.offset && !p.suspended()
	})
}

// CountTimeout follows ShrinkPolls if the application has caused the timeout. It describes the
// transaction's first record, and returns how often that has timed out although polls could not
// shrink any further.
func (o *TransactionalOffsets) CountTimeout() (record string, attempts int) {
	o.c.mu.Lock()
	defer o.c.mu.Unlock()
	if o.lastPollSize > 1 || len(o.firstRecords) == 0 {
		return "", 0
	}
	r := o.firstRecords[0]
	attempts = o.timedOut[r.partition.id].attempts + 1
	o.timedOut[r.partition.id] = timedOutRecord{r.offset, attempts}
	return r.String(), attempts
}
