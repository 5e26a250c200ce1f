package fetchbudget

import (
	"context"
	"time"
)

// A Reservation is the memory of one response. It is safe for concurrent use, and may serve consecutive
// responses. A nil Reservation limits nothing.
type Reservation struct {
	client     *Client
	ownerWaits bool

	open          bool // charges count; see Open
	chargedBytes  int
	reservedBytes int  // held in the budget; 0 if the response is free
	wantedBytes   int  // the total that was denied, or 0
	hasTurn       bool // Await has reserved memory for this response
	sendingSince  time.Time
}

// NewReservation returns an open reservation, for which the broker that reads the records waits.
func (c *Client) NewReservation() *Reservation {
	if c == nil {
		return nil
	}
	return &Reservation{client: c, open: true}
}

// NewProxyReservation returns a reservation for a response that combines the records of several brokers. Only its
// owner knows when it has none, so only the owner waits: after a denial, the brokers respond at once, and the TCP
// transport drops a remote broker's response. The reservation is not open yet.
func (c *Client) NewProxyReservation() *Reservation {
	if c == nil {
		return nil
	}
	return &Reservation{client: c, ownerWaits: true}
}

type contextKey struct{}

// NewContext returns a copy of ctx that carries r.
func NewContext(ctx context.Context, r *Reservation) context.Context {
	return context.WithValue(ctx, contextKey{}, r)
}

// FromContext returns the reservation of a request, or nil.
func FromContext(ctx context.Context) *Reservation {
	r, _ := ctx.Value(contextKey{}).(*Reservation)
	return r
}

// IsProxy reports whether r is from [Client.NewProxyReservation].
func (r *Reservation) IsProxy() bool { return r != nil && r.ownerWaits }

// LimitBytes lowers the size limit of a request to what one response may take of the budget.
func (r *Reservation) LimitBytes(maxBytes int32) int32 {
	if r == nil {
		return maxBytes
	}
	return int32(min(int(maxBytes), r.client.budget.responseBytes()))
}

// lock locks the budget and returns it.
func (r *Reservation) lock() *Budget {
	b := r.client.budget
	b.mu.Lock()
	return b
}

// Open starts a response. Before that, and after Release, charges succeed and do not count, so that a read
// that outlasts its request leaks nothing.
func (r *Reservation) Open() {
	if r != nil {
		defer r.lock().mu.Unlock()
		r.open = true
	}
}

// Charge adds bytes to the response if they fit, and does not block. After a denial, all charges fail until
// [Reservation.Await] succeeds, so that a reader's small batches cannot keep overtaking its large one.
func (r *Reservation) Charge(bytes int) bool {
	if r == nil {
		return true
	}
	b := r.lock()
	defer b.mu.Unlock()
	total := r.chargedBytes + bytes
	switch {
	case !r.open:
		return true
	case r.wantedBytes > 0:
		return false
	case total <= max(r.reservedBytes, FreeBytes):
	case r.mayGrow(bytes):
		b.resize(r, total)
	default:
		r.wantedBytes = total
		return false
	}
	r.chargedBytes = total
	return true
}

// mayGrow reports whether r can reserve the space for a further charge without waiting.
func (r *Reservation) mayGrow(bytes int) bool {
	b, total := r.client.budget, r.chargedBytes+bytes
	switch class := b.classOf(total); {
	case r.reservedBytes == 0 || class != b.classOf(r.reservedBytes):
		return len(b.queues[class].waiters) == 0 && b.fits(class, total)
	case class == oversized:
		return b.classOf(min(r.chargedBytes, bytes)) == ordinary // one huge batch per response
	default:
		return b.fits(class, total-r.reservedBytes)
	}
}

// Denied reports whether a charge has failed since the last turn.
func (r *Reservation) Denied() bool {
	if r == nil {
		return false
	}
	defer r.lock().mu.Unlock()
	return r.wantedBytes > 0
}

// ChargedBytes returns the sum of the successful charges.
func (r *Reservation) ChargedBytes() int {
	if r == nil {
		return 0
	}
	defer r.lock().mu.Unlock()
	return r.chargedBytes
}

// Await follows a denial. It releases the response's memory, so the caller must have dropped all records. It then
// waits for up to [MaxWait] for as much as was denied, and reports whether that is reserved.
func (r *Reservation) Await(ctx context.Context) bool {
	b := r.lock()
	r.chargedBytes, r.hasTurn = 0, false
	b.resize(r, 0)
	w := b.enqueue(r, max(r.wantedBytes, b.responseBytes()))
	b.mu.Unlock()

	select {
	case <-w.granted:
	case <-time.After(MaxWait):
		b.disconnectStalled(b.classOf(w.bytes))
	case <-ctx.Done():
	}
	if b.dequeue(w) {
		return false
	}
	if ctx.Err() == nil {
		return true
	}
	// The owner may have abandoned this goroutine, and already called Release.
	defer r.lock().mu.Unlock()
	r.hasTurn = false
	b.resize(r, 0)
	return false
}

// Discard reverts all charges, because the response has no records after all. It keeps only the memory of a
// turn, after which the caller must not wait for records.
func (r *Reservation) Discard() {
	if r == nil {
		return
	}
	b := r.lock()
	defer b.mu.Unlock()
	if r.chargedBytes = 0; !r.hasTurn {
		b.resize(r, 0)
	}
}

// StartSending releases the memory that the complete response, of the given size, does not need. From now on, its
// client must make progress; see [StallTimeout].
func (r *Reservation) StartSending(responseBytes int) {
	if r == nil {
		return
	}
	b := r.lock()
	defer b.mu.Unlock()
	// A charge may exceed the records that were read, but their buffer is at most twice their size.
	keep := min(r.reservedBytes, r.chargedBytes, 2*responseBytes)
	if class := b.classOf(keep); class == b.classOf(r.reservedBytes) || b.fits(class, keep) {
		b.resize(r, keep)
	}
	if r.reservedBytes > 0 {
		r.sendingSince = time.Now()
	}
}

// Release ends the response, once it is written or dropped. A denial remains, so that the next response of a
// reused reservation can begin with [Reservation.Await].
func (r *Reservation) Release() {
	if r == nil {
		return
	}
	b := r.lock()
	defer b.mu.Unlock()
	b.resize(r, 0)
	r.open, r.chargedBytes, r.hasTurn, r.sendingSince = false, 0, false, time.Time{}
}
