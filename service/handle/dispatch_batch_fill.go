package handle

import (
	"cmp"
	"time"

	"github.com/samsalog/samsa/service/handle/window"
)

// An orderedBatch is a call that is being filled. Retries share calls only with other retries, so that a record
// which is known to be bad spoils no fresh batch.
type orderedBatch struct {
	member     *member
	attempts   []attempt
	limit      int // the lowest of its records' limits
	bytes      int
	hasRetries bool
}

func (b *orderedBatch) limitOf(it *window.Item) int {
	return min(cmp.Or(it.BatchLimit, b.limit), b.limit)
}
func (b *orderedBatch) isOfKind(attempt int) bool { return b.hasRetries == (attempt > 1) }

func (b *orderedBatch) hasSpaceFor(it *window.Item) bool {
	return len(b.attempts) < b.limitOf(it) && b.bytes+it.Bytes-b.member.bytesPerRecord() <= b.member.cfg.BatchBytes
}

func (b *orderedBatch) add(a attempt) {
	b.attempts = append(b.attempts, a)
	b.bytes += a.item.Bytes - b.member.bytesPerRecord()
	b.limit = b.limitOf(a.item)
}

// fillOrderedBatch starts the attempts that can share a call with first.
func (d *dispatcher) fillOrderedBatch(first attempt, now time.Time) []attempt {
	b := &orderedBatch{member: d.member, limit: d.cfg.BatchSize, hasRetries: first.item.Attempt > 1}
	d.addKey(b, first, now)
	skipped := make(map[*partitionState]bool) // they have records of the other kind, which must not end the batch
	for len(b.attempts) < b.limit && d.runQueue.Len() > 0 {
		t := d.runQueue.Next()
		s := t.Value
		d.keyClaims.deferClaimedKeys(s, now)
		if number, alone, ok := s.window.Peek(now); ok && s.canStartAttempts() {
			if !alone && !b.isOfKind(number) {
				s.window.DeferNext()
				skipped[s] = true
				continue
			}
			if alone || !b.hasSpaceFor(s.window.Next()) {
				break
			}
		}
		if a := d.takeTurn(t, now); a.item != nil {
			d.addKey(b, a, now)
		}
	}
	for s := range skipped {
		s.window.ResumeDeferred()
		d.runQueue.push(s)
	}
	return b.attempts
}

// addKey adds a started attempt to b, and starts as many of the next records of its key as fit.
func (d *dispatcher) addKey(b *orderedBatch, first attempt, now time.Time) {
	b.add(first)
	s, last := first.partition, first.item
	for {
		next, number := s.window.Follower(now, last)
		if next == nil || !b.isOfKind(number) || !b.hasSpaceFor(next) || !d.keyClaims.sharesClaim(next, first.item) {
			break
		}
		s.window.StartFollower(now, next)
		d.beginAttempt(s, next)
		b.add(attempt{partition: s, item: next, followsKey: true})
		last = next
	}
	d.pauseOrResumePartition(s, now)
}
