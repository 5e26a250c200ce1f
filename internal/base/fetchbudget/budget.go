// Package fetchbudget limits the memory of the fetch responses that one port is building or writing.
//
// The code that writes a response owns a [Reservation], and passes it to the reading code in the request's
// context. The reading code charges each buffer before it allocates it. A charge never blocks: if it is denied,
// the response goes out with the records that it has. A response without records instead releases everything,
// waits for its turn, and is read again. So no request holds memory while it waits for more, and readers cannot
// deadlock. Followers charge nothing, and neither do clients in the broker's process.
//
// Responses wait in two independent queues, so that readers of ordinary batches do not wait behind huge ones.
// Those of up to a quarter of the budget share it. Larger ones are served one at a time, outside the budget.
//
// The budget is 16 MiB with up to 256 MiB of available memory, and 64 MiB per GiB up to 1 GiB. The native port and each
// Kafka listener have their own. One response takes at most an eighth of it, plus its last batch. A fetch that awaits its
// first record reserves nothing. Responses of up to 16 KiB and custom transports are exempt.
package fetchbudget

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/internal/base/busy"
)

const (
	// FreeBytes is the size up to which a response is not charged, so that a reader of a few new records
	// never waits.
	FreeBytes = 16 << 10
	// MaxWait limits one wait for a turn. It is well below the timeouts of all released clients. Otherwise a
	// long queue would give each of them its turn just before it cancels the request.
	MaxWait = time.Second
	// StallTimeout is how long a client may accept none of its response while others wait.
	StallTimeout = 5 * time.Second
)

// ErrStalled is the reason for disconnecting a client after [StallTimeout].
var ErrStalled = errors.New("the client does not read its fetch response, and other readers wait for that memory")

// A Budget is the memory for the responses of one port. It is safe for concurrent use.
type Budget struct {
	limitBytes int

	mu         sync.Mutex // guards the fields below, and the state of all clients and reservations
	queues     [2]queue   // indexed by sizeClass
	lastTicket uint64
}

// A sizeClass selects the queue of a response.
type sizeClass int

const (
	ordinary sizeClass = iota
	oversized
)

// A queue has the reservations of one size class.
type queue struct {
	reservedBytes int
	holders       map[*Reservation]struct{}
	waiters       []*waiter // by ticket
}

type waiter struct {
	reservation *Reservation
	bytes       int
	ticket      uint64
	granted     chan struct{}
}

// New returns a budget of limitBytes.
func New(limitBytes int) *Budget {
	b := &Budget{limitBytes: limitBytes}
	for i := range b.queues {
		b.queues[i].holders = make(map[*Reservation]struct{})
	}
	return b
}

// ForMemory returns the budget of a port in a process with the given bytes of memory.
func ForMemory(processMemory int64) *Budget {
	return New(int(min(max(processMemory/16, 16<<20), 1<<30)))
}

// responseBytes is the size to which responses are cut, not counting their last batch. It is also the least that a
// turn reserves.
func (b *Budget) responseBytes() int { return b.limitBytes / 8 }

func (b *Budget) classOf(bytes int) sizeClass {
	if bytes > b.limitBytes/4 {
		return oversized
	}
	return ordinary
}

// fits reports whether a class has space for further bytes. The caller must hold b.mu.
func (b *Budget) fits(class sizeClass, bytes int) bool {
	if class == oversized {
		return len(b.queues[oversized].holders) == 0
	}
	return b.queues[ordinary].reservedBytes+bytes <= b.limitBytes
}

// setReserved changes the bytes that r holds, and may move it to the other class. The caller must hold b.mu.
func (b *Budget) setReserved(r *Reservation, bytes int) {
	from, to := &b.queues[b.classOf(r.reservedBytes)], &b.queues[b.classOf(bytes)]
	from.reservedBytes -= r.reservedBytes
	to.reservedBytes += bytes
	if from != to || bytes == 0 {
		delete(from.holders, r)
	}
	if r.reservedBytes = bytes; bytes > 0 {
		to.holders[r] = struct{}{}
	}
}

// resize is setReserved, and passes any freed memory on to the waiters. The caller must hold b.mu.
func (b *Budget) resize(r *Reservation, bytes int) {
	if bytes != r.reservedBytes {
		class := b.classOf(r.reservedBytes)
		b.setReserved(r, bytes)
		b.grantTurns(class)
	}
}

// grantTurns serves the waiters of a class in order, until one does not fit. The caller must hold b.mu.
func (b *Budget) grantTurns(class sizeClass) {
	q := &b.queues[class]
	for len(q.waiters) > 0 && b.fits(class, q.waiters[0].bytes) {
		w, r := q.waiters[0], q.waiters[0].reservation
		q.waiters = slices.Delete(q.waiters, 0, 1)
		b.setReserved(r, w.bytes)
		r.wantedBytes, r.hasTurn, r.client.tickets[class] = 0, true, 0
		close(w.granted)
	}
}

// enqueue makes r wait for bytes, at the position of its client's ticket. The caller must hold b.mu.
func (b *Budget) enqueue(r *Reservation, bytes int) *waiter {
	class := b.classOf(bytes)
	q, ticket := &b.queues[class], &r.client.tickets[class]
	if *ticket == 0 {
		b.lastTicket++
		*ticket = b.lastTicket
	}
	w := &waiter{r, bytes, *ticket, make(chan struct{})}
	at := len(q.waiters)
	for at > 0 && q.waiters[at-1].ticket > w.ticket {
		at--
	}
	q.waiters = slices.Insert(q.waiters, at, w)
	b.grantTurns(class)
	return w
}

// dequeue ends the wait of w. It returns false if w has already been granted its turn.
func (b *Budget) dequeue(w *waiter) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	class := b.classOf(w.bytes)
	q := &b.queues[class]
	at := slices.Index(q.waiters, w)
	if at < 0 {
		return false
	}
	q.waiters = slices.Delete(q.waiters, at, at+1)
	b.grantTurns(class)
	return true
}

// disconnectStalled disconnects the clients that hold memory of a class, and do not read their responses.
func (b *Budget) disconnectStalled(class sizeClass) {
	var stalled []*Client
	timeout := StallTimeout + busy.Slack()
	b.mu.Lock()
	for r := range b.queues[class].holders {
		if c := r.client; !r.sendingSince.IsZero() && time.Since(r.sendingSince) >= timeout && c.sinceProgress() >= timeout {
			stalled = append(stalled, c)
		}
	}
	b.mu.Unlock()
	for _, c := range stalled {
		c.disconnect()
	}
}

// A Client is one connection to the port. A nil Client has nil reservations, which limit nothing.
type Client struct {
	budget     *Budget
	disconnect func()
	createdAt  time.Time
	progressAt atomic.Int64 // the time.Duration after createdAt

	// tickets has the client's position in each queue, or 0. A position outlasts a wait that has expired,
	// so that the client's next request does not start at the end.
	tickets [2]uint64
}

// NewClient returns the state of a new connection. disconnect must fail the connection's writes, and may be
// called more than once. The client of a nil Budget is nil.
func (b *Budget) NewClient(disconnect func()) *Client {
	if b == nil {
		return nil
	}
	return &Client{budget: b, disconnect: disconnect, createdAt: time.Now()}
}

// Progress records that the connection has accepted further bytes.
func (c *Client) Progress() {
	if c != nil {
		c.progressAt.Store(int64(time.Since(c.createdAt)))
	}
}

// HasWaiters reports whether any reader of the port is waiting for memory.
func (c *Client) HasWaiters() bool {
	if c == nil {
		return false
	}
	b := c.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.queues[ordinary].waiters)+len(b.queues[oversized].waiters) > 0
}

func (c *Client) sinceProgress() time.Duration {
	return time.Since(c.createdAt) - time.Duration(c.progressAt.Load())
}
