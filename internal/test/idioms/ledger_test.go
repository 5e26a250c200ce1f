package idioms

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa"
)

// A ledger records what a program has done with each record. It is safe for concurrent use.
type ledger struct {
	untilDone context.Context // canceled when no record is left
	complete  context.CancelFunc

	mu         sync.Mutex
	entries    []entry // by ID
	left       int
	lastOffset map[samsa.TopicPartition]samsa.Offset
	disorder   error
	damage     error
	lastFinish time.Time
	worst      time.Duration
}

type entry struct {
	arrivedAt   time.Time // zero in a backlog
	attempts    int
	finishes    int
	isDiscarded bool // it must not take effect
	isInDoubt   bool // it may or may not
}

func newLedger(ctx context.Context, records int) *ledger {
	l := &ledger{entries: make([]entry, records), left: records, lastOffset: make(map[samsa.TopicPartition]samsa.Offset)}
	l.untilDone, l.complete = context.WithCancel(ctx)
	return l
}

func (l *ledger) arrive(id int, at time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries[id].arrivedAt = at
}

func (l *ledger) countAttempt(id int) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries[id].attempts++
	return l.entries[id].attempts
}

// noteRead records the position of a finished record, and the error of its value, if any.
func (l *ledger) noteRead(rec samsa.Record, damage error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.damage = cmp.Or(l.damage, damage)
	p := partitionOf(rec)
	if last, ok := l.lastOffset[p]; ok && rec.Offset <= last {
		l.disorder = fmt.Errorf("%v: offset %d was finished after %d", p, rec.Offset, last)
	}
	l.lastOffset[p] = rec.Offset
}

func (l *ledger) finishID(id int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := &l.entries[id]
	since := e.arrivedAt
	if since.IsZero() {
		since = l.lastFinish
	}
	l.lastFinish = time.Now()
	l.worst = max(l.worst, time.Since(since))
	e.finishes++
	if e.finishes == 1 {
		l.countDone()
	}
}

// discard records that a record will never be finished, for a reason that the program accepts.
func (l *ledger) discard(id int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries[id].isDiscarded = true
	l.countDone()
}

// report records the result of a send that the program does not repeat.
func (l *ledger) report(id int, err error) {
	switch {
	case err == nil:
		l.finishID(id)
	case errors.Is(err, samsa.ErrOutcomeUnknown):
		l.mu.Lock()
		defer l.mu.Unlock()
		l.entries[id].isInDoubt = true
		l.countDone()
	default:
		l.discard(id)
	}
}

// countDone requires mu.
func (l *ledger) countDone() {
	l.left--
	if l.left == 0 {
		l.complete()
	}
}

// observeWait records a latency that belongs to no record.
func (l *ledger) observeWait(since time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.worst = max(l.worst, time.Since(since))
}

func (l *ledger) worstWait() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.worst
}

func (l *ledger) countRepeats() (n int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.entries {
		n += int64(max(e.finishes-1, 0))
	}
	return n
}

func (l *ledger) describeRest() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	first := slices.IndexFunc(l.entries, func(e entry) bool { return e.finishes == 0 && !e.isDiscarded && !e.isInDoubt })
	return fmt.Sprintf("%d of %d records are unfinished, and the first has the ID %d", l.left, len(l.entries), first)
}

func (l *ledger) isComplete() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.left == 0
}

func partitionOf(rec samsa.Record) samsa.TopicPartition {
	return samsa.TopicPartition{Topic: rec.Topic, Partition: rec.Partition}
}
