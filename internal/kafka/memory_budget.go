package kafka

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"
)

// The bounds of all clients together, and of one request.
const (
	maxConns    = 10_000
	maxRequest  = 100 << 20 // of Produce
	maxOther    = 2 << 20   // of all other requests
	maxStranger = 64 << 10  // of a request before the client has logged in
	maxPlaces   = 100_000   // of one request that produces: topics and partitions
	maxRoom     = 256 << 20 // of all requests and answers
	maxAnswer   = 64 << 20  // of an answer that counts: a single one is sent even if it is larger
	maxFetch    = 16 << 20  // of the records in one answer, unless the first batch is larger

	firstPiece = 64 << 10         // of a request that is read in one go
	patience   = 30 * time.Second // with a client that stops in the middle of a request or an answer
)

// A room is the memory budget of requests and responses.
//
// A request takes memory in steps: for its bytes as they arrive, for its decoded form, and for its
// response. Three rules keep requests from waiting for each other in a cycle:
//
//   - A request gets memory for more bytes only if all its remaining bytes would fit. So the request
//     that got memory last can always be read to its end.
//   - Requests that are not decoded yet hold at most half of the budget. Decoding any one request
//     takes at most the other half.
//   - A response exists already, so it is charged without waiting. Requests wait until that debt is paid.
//
// A request that fits does not queue behind one that does not.
type room struct {
	size int

	mu      sync.Mutex // guards all below
	used    int        // responses may take it above size
	raw     int        // the part of used that belongs to requests that are not decoded yet
	waiters []*waiter  // oldest first
}

// A lease is the memory that one request holds.
type lease struct {
	bytes int
	raw   bool // the request is not decoded yet
}

// A claim asks for more memory.
type claim struct {
	bytes int
	spare int  // must be free as well, and is not taken
	raw   bool // for the bytes of a request; otherwise for its decoded form
}

type waiter struct {
	lease   *lease
	claim   claim
	granted chan struct{}
}

var errFull = errors.New("the requests of all clients take too much memory")

func newRoom(size int) *room { return &room{size: size} }

// take waits until a claim fits, and adds it to l. It returns an error if that takes too long.
func (r *room) take(ctx context.Context, l *lease, c claim) error {
	if n := l.bytes + c.bytes; n > r.size {
		return fmt.Errorf("it takes %d bytes of memory; the limit of all clients together is %d", n, r.size)
	}
	r.mu.Lock()
	if r.grant(l, c) {
		if !c.raw { // r.raw has shrunk
			r.wake()
		}
		r.mu.Unlock()
		return nil
	}
	w := &waiter{l, c, make(chan struct{})}
	r.waiters = append(r.waiters, w)
	r.mu.Unlock()

	ctx, cancel := context.WithTimeoutCause(ctx, patience, errFull)
	defer cancel()
	select {
	case <-w.granted:
		return nil
	case <-ctx.Done():
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waiters = slices.DeleteFunc(r.waiters, func(other *waiter) bool { return other == w })
	return context.Cause(ctx)
}

// grant adds a claim to l if it fits. The caller holds mu.
func (r *room) grant(l *lease, c claim) bool {
	need := c.bytes + c.spare
	if r.used+need > r.size || c.raw && r.raw+need > r.size/2 {
		return false
	}
	r.set(l, lease{l.bytes + c.bytes, c.raw})
	return true
}

// set changes a lease. The caller holds mu.
func (r *room) set(l *lease, to lease) {
	r.used += to.bytes - l.bytes
	if l.raw {
		r.raw -= l.bytes
	}
	if to.raw {
		r.raw += to.bytes
	}
	*l = to
}

// wake grants the waiting claims that fit. The caller holds mu.
func (r *room) wake() {
	for before := 0; before != len(r.waiters); { // one grant may make an earlier claim fit
		before = len(r.waiters)
		r.waiters = slices.DeleteFunc(r.waiters, func(w *waiter) bool {
			ok := r.grant(w.lease, w.claim)
			if ok {
				close(w.granted)
			}
			return ok
		})
	}
}

// resize sets the memory of a request that is decoded or has ended. It never waits.
func (r *room) resize(l *lease, bytes int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.set(l, lease{bytes: bytes})
	r.wake()
}

// read reads a request of n bytes into an empty lease. It takes memory as the bytes arrive, because a
// client may announce more than it sends. The caller releases l, also after an error.
func (r *room) read(ctx context.Context, l *lease, from io.Reader, n int) (b []byte, err error) {
	headroom := 0
	if n > maxOther { // large requests never use up the memory for ordinary ones
		headroom = r.size / 16
	}
	for size := min(n, firstPiece); ; size = min(n, 4*size) {
		if err := r.take(ctx, l, claim{bytes: size - len(b), spare: n - size + headroom, raw: true}); err != nil {
			return nil, err
		}
		grown := make([]byte, size)
		have := copy(grown, b)
		if _, err := io.ReadFull(from, grown[have:]); err != nil {
			return nil, fmt.Errorf("request of %d bytes ended early: %w", n, err)
		}
		if b = grown; size == n {
			return b, nil
		}
	}
}
