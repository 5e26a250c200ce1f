package produce

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/pace"
	"github.com/samsalog/samsa/partition/window"
)

// A queue is the accumulator of one partition. It has no goroutine of its own. If a caller adds
// a record to a queue without a sender, the caller becomes the sender, or starts a goroutine
// for that. The goroutine is the sender until the queue is empty.
type queue struct {
	producer *Producer
	topic    *topic
	id       partition.ID

	mu      sync.Mutex // guards all below; never held while anything waits
	active  bool       // a goroutine has the role of the sender
	retired bool       // the topic was deleted, and the producer has forgotten this queue
	hurry   bool       // a caller waits for all that is here: no lingering
	opened  uint64     // the number of the newest batch
	left    uint64     // the number of the newest batch that has left
	open    *batch     // takes records; nil: none
	full    []*batch   // take no more, the oldest first
	wake    chan struct{}
	room    room      // that the next batch has from the start
	pace    pace.Pace // of the batches, on the link to the leader
	quick   bool      // the link may carry several batches at a time
	wrote   time.Time // when the last batch was written

	flights  []*batch // on their way, the oldest first: that is with the sender
	window   window.Window
	expected window.Mark // that the open batch will probably get

	waits waits   // of the sender
	sides []*side // for the next batches that leave beside others
}

// A place is what add has made of a record.
type place struct {
	number uint64      // of its batch
	sender bool        // the caller has the role of the sender now
	batch  *batch      // taken at once for the sender, if that was asked for
	filled *batch      // that had no room for the record: for the caller to complete; nil: none
	mark   window.Mark // with which it will probably leave
	beside *batch      // for the caller to have sent beside others; nil: none
}

// complete does the caller's part of the batch that it found full. It takes no lock, so
// that others go on to fill the next.
func (at *place) complete(c log.Compression) {
	if at.filled != nil {
		at.filled.complete(at.mark, c)
	}
}

// add appends an admitted record, and fills in its place, which is empty. If now is set and the
// queue has no sender, the caller becomes the sender, and the record leaves alone.
func (q *queue) add(ctx context.Context, rec *Record, size int, done Receiver, now bool, at *place) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if err := q.makeRoom(size, at); err != nil {
		return err
	}
	q.open.add(ctx, rec, size, done)
	q.added(at)
	if at.sender && now {
		at.batch = q.take()
	}
	return nil
}

// largest returns the size at which a batch is full; the caller holds mu.
func (q *queue) largest() int { return min(q.pace.Bytes(), int(q.topic.maxBatch.Load())) }

// makeRoom opens a batch with room for so many bytes, unless the open one has it. The caller
// holds mu.
func (q *queue) makeRoom(size int, at *place) error {
	if q.producer.closed.Load() {
		return ErrClosed
	}
	if q.retired {
		return partition.TopicDeleted
	}
	if q.open != nil && q.open.builder.Count() > 0 && (q.open.builder.Size()+size > q.largest() || q.aged()) {
		at.filled, at.mark = q.open, q.expected
		at.filled.filling = make(chan struct{})
		q.seal()
	}
	at.number = q.opening().number
	return nil
}

// aged reports whether the open batch has waited behind others for an eighth of its delivery timeout. A record
// that joined it would have only the rest. The caller holds mu.
func (q *queue) aged() bool {
	if len(q.flights)+len(q.full) == 0 {
		return false
	}
	clock := &q.producer.clock
	if n := q.open.builder.Count(); n < 16 || n%16 == 0 {
		clock.stamp(Now) // records with times of their own have not looked at the clock
	}
	return clock.recent()-q.open.opened > q.producer.cfg.DeliveryTimeout/8
}

// added has the open batch sent, after something was added to it. The caller holds mu.
func (q *queue) added(at *place) {
	if q.open.builder.Size() >= q.largest() {
		q.seal()
	}
	at.beside = q.accompany()
	at.sender = q.claim()
}

// refuse tells done of the refusal of n records in their turn, perhaps before it returns.
func (q *queue) refuse(err error, n int, done Receiver) {
	q.mu.Lock()
	active := q.active
	if active {
		q.opening().refuse(err, n, done)
	}
	q.mu.Unlock()
	if !active {
		q.topic.counts.failed.Add(int64(n))
		done.Receive(Placed{Partition: q.id.Partition}, err)
	}
}

// claim takes the role of the sender if it is free. The caller holds mu.
func (q *queue) claim() bool {
	if q.active {
		return false
	}
	q.active = true
	q.producer.senders.Add(1)
	return true
}

// opening returns the open batch, and opens one if need be; the caller holds mu.
func (q *queue) opening() *batch {
	if q.open == nil {
		q.opened++
		q.open = q.producer.batch(q.opened, q.room)
	}
	return q.open
}

// seal closes the open batch; the caller holds mu. Records without a key go on
// to the next partition.
func (q *queue) seal() {
	q.full = append(q.full, q.open)
	q.open.expected = q.expected
	q.expected = q.expected.After(q.open.builder.Count())
	// Where one is full the next will be.
	q.room = room{min(q.open.builder.Size(), q.producer.cfg.BatchBytes), len(q.open.entries)}
	q.open = nil
	q.topic.moveOn(q.id.Partition)
	q.rouse()
}

// rouse ends the sender's lingering, if it does; the caller holds mu.
func (q *queue) rouse() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// take returns the batch that leaves now, or nil if there is none. Records with a context that
// has ended stay out of it. The caller holds mu and has the role of the sender.
func (q *queue) take() *batch {
	var b *batch
	switch {
	case len(q.full) > 0:
		b = q.full[0]
		n := copy(q.full, q.full[1:])
		q.full[n] = nil
		q.full = q.full[:n]
	case q.open != nil:
		b, q.open, q.room = q.open, nil, room{}
		q.topic.moveOn(q.id.Partition)
	default:
		return nil
	}
	b.dropped = b.drop(q.refusal)
	if n := b.count(); n > 0 {
		q.window.Leave(time.Now(), &b.flight, n)
		q.expect(q.window.Next())
	}
	q.flights, q.left = append(q.flights, b), b.number
	return b
}

// expect notes the mark that the next batch will get, and what follows from it for the others.
func (q *queue) expect(m window.Mark) {
	if len(q.full) > 0 && q.full[0].expected == m {
		return // as before
	}
	for _, b := range q.full {
		b.expected = m
		m = m.After(b.builder.Count())
	}
	q.expected = m
}

// next returns the batch that leaves now. Nil: there is none, and the role of the
// sender is given back. With linger it waits for company first.
func (q *queue) next(linger bool) *batch {
	q.mu.Lock()
	defer q.mu.Unlock()
	if linger && len(q.full) == 0 && len(q.flights) == 0 && !q.hurry {
		select {
		case <-q.wake: // meant for an earlier batch
		default:
		}
		q.mu.Unlock()
		q.linger()
		q.mu.Lock()
	}
	var b *batch
	if len(q.flights) > 0 {
		b = q.flights[0]
	} else if b = q.take(); b == nil {
		q.active, q.hurry = false, false
		q.producer.senders.Done()
		return nil
	}
	for other := q.accompany(); other != nil; other = q.accompany() {
		go q.tryBeside(other)
	}
	return b
}

// linger waits until Linger has passed, a batch is full, or a caller flushes.
func (q *queue) linger() {
	timer := time.NewTimer(q.producer.cfg.Linger)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-q.wake:
	case <-q.producer.ctx.Done():
	}
}

// landed notes that b has been answered and its senders have been told.
func (q *queue) landed(b *batch, written bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.flights = slices.Delete(q.flights, 0, 1)
	if b.count() > 0 {
		q.window.Land(written)
	}
	if b.beside != nil {
		q.sides = append(q.sides, b.beside)
	}
	if b.finished != nil {
		close(b.finished)
	}
}

// hasLeft reports whether that batch has left. If not, its records with a context that has
// ended by now will never be sent.
func (q *queue) hasLeft(number uint64) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return number <= q.left
}

// flush hurries all that is here, and returns a channel that is closed when its
// senders have been told; nil: nothing is here.
func (q *queue) flush() <-chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	var last *batch
	switch {
	case q.open != nil:
		last = q.open
	case len(q.full) > 0:
		last = q.full[len(q.full)-1]
	case len(q.flights) > 0:
		last = q.flights[len(q.flights)-1]
	default:
		return nil
	}
	q.hurry = true
	q.rouse()
	if last.finished == nil {
		last.finished = make(chan struct{})
	}
	return last.finished
}

// closeWaits releases the contexts that q keeps between attempts. q must have no sender.
func (q *queue) closeWaits() {
	q.waits.close()
	for _, s := range q.sides {
		s.waits.close()
	}
}

// size returns what a record adds to a batch, at most.
func size(rec *Record) int { return log.RecordSize(rec.Key, rec.Value, rec.Headers) }
