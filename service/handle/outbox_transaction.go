package handle

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/samsalog/samsa"
)

var (
	errOutputDiscarded = errors.New("the output was discarded")
	errPositionTooLong = errors.New("the open records of a partition do not fit in the commit metadata")
)

// A transaction is the content of an outbox at one moment. It is repeated until it commits.
type transaction struct {
	records    []samsa.Record
	runs       []int // of the records without a key; see keylessRuns
	addressed  []samsa.Record
	values     []samsa.Record // from the stores of partitions, in that order
	updates    int            // that values stands for
	partitions []*partitionState
	positions  []samsa.Position // of partitions
	tombstones []samsa.Record
	waitLogs   []*waitLog // those of tombstones
	barrier    outputBarrier
}

// topics returns the sorted names of the topics that t writes to.
func (t *transaction) topics() []string {
	names := make(map[string]bool)
	for _, recs := range [][]samsa.Record{t.records, t.addressed, t.values, t.tombstones} {
		for i := range recs {
			names[recs[i].Topic] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}

// hasVerdict reports whether v is the verdict on one of t's positions. The caller must hold the monitor.
func (t *transaction) hasVerdict(v verdict) bool {
	return slices.ContainsFunc(t.partitions, func(s *partitionState) bool { return s.commits.transactionVerdict() == v })
}

// beginTransaction moves the content of the outbox to a transaction, together with the positions that
// reflect it. It returns nil if the outbox is empty or ctx is done. The caller must hold the
// committer's lock.
func (o *outbox) beginTransaction(ctx context.Context) *transaction {
	o.mu.Lock()
	defer o.mu.Unlock()
	if ctx.Err() != nil || len(o.partitions) == 0 {
		return nil
	}
	now := time.Now()
	t := &transaction{records: o.records, addressed: o.addressed, updates: o.updates, partitions: o.partitions, barrier: o.barrier}
	if len(o.reports) > 0 {
		t.records, o.reports = append(o.reports, o.records...), nil
	}
	t.runs = o.runs.numbers
	o.barrier, o.runs = outputBarrier{}, keylessRuns{}
	for _, s := range o.partitions {
		o.mover.moveWaitingRecords(s, now, false)
		latest := s.snapshot(now)
		s.commits.beginTransaction(latest)
		t.positions = append(t.positions, latest.position)
		o.beginStateWrite(t, s)
		if tombstones := s.window.TakeTombstones(); len(tombstones) > 0 {
			s.wait.log.address(tombstones)
			t.tombstones, t.waitLogs = append(t.tombstones, tombstones...), append(t.waitLogs, s.wait.log)
		}
	}
	o.addressed, o.updates = nil, 0
	o.records, o.bytes, o.partitions, o.current = nil, 0, nil, t
	o.dispatcher.dispatch(now)
	o.mu.notify()
	return t
}

// awaitEarlierWrites waits for the writes to the wait topic that t's positions rely on. An ordinary
// commit that has timed out needs no such care: the coordinator rejects it once it has t's positions.
func (o *outbox) awaitEarlierWrites(t *transaction) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.mu.await(commitFlushTimeout, func() bool { return o.current != t || !t.hasVerdict(commitLater) })
	switch {
	case o.current != t:
		return errOutputDiscarded
	case t.hasVerdict(commitLater):
		return errWaitLogBehind
	case t.hasVerdict(commitNever):
		return errPositionTooLong
	}
	return nil
}

func (o *outbox) isDiscarded(t *transaction) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.current != t
}

// recordFailure records that an attempt to commit t has failed with err, and discards all output if fatal
// is not nil. It returns false if t had already been discarded.
func (o *outbox) recordFailure(t *transaction, err, fatal error, stalled bool) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.current != t {
		return false
	}
	o.lastErr, o.stalled = err, stalled
	if stalled {
		o.tickers.diagnosticsChanged()
	}
	if fatal != nil {
		o.discard(nil)
	}
	o.mu.notify()
	return true
}

// completeTransaction records that t has committed, and for how much output the brokers had space.
func (o *outbox) completeTransaction(t *transaction, diskLimitBytes int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.current != t {
		return
	}
	now := time.Now()
	o.current, o.lastErr, o.stalled = nil, nil, false
	o.diskLimitBytes = diskLimitBytes
	if o.isEmpty() { // the disks may fill up while the runner is idle
		o.diskLimitBytes = min(diskLimitBytes, minOutboxBytes)
	}
	t.barrier.release()
	if o.sentTo.add(t.records) {
		o.tickers.diagnosticsChanged()
	}
	o.completeStateWrite(t)
	for _, s := range t.partitions {
		s.commits.completeTransaction()
		if !s.commits.hasUncommittedOutput() {
			s.window.ReleaseTombstones()
			o.mover.moveWaitingRecords(s, now, false)
		}
	}
	o.dispatcher.dispatch(now)
	o.mu.notify()
}
