package idle

import (
	"context"
	"errors"
	"sync"
	"time"
)

// A Condition returns a context that lasts while the condition holds without interruption, or nil if
// it does not hold. It returns the same context until that ends.
type Condition func() context.Context

// Always is the condition that always holds.
func Always() context.Context { return context.Background() }

// A Link is an endpoint of calls that may be function calls.
type Link interface {
	// Undisturbed is a [Condition]: a call is a function call, which nothing can lose or delay.
	Undisturbed() context.Context
}

// ConditionOf returns the condition of a [Link], and nil for any other value.
func ConditionOf(endpoint any) Condition {
	if link, ok := endpoint.(Link); ok {
		return link.Undisturbed
	}
	return nil
}

// IsUndisturbed reports whether the calls of a link to its peers are function calls now. A link that is [Always]
// undisturbed vouches only for the calls to itself.
func IsUndisturbed(link Link) bool {
	period := link.Undisturbed()
	return period != nil && period != Always()
}

// A Poll is the context of one request that its handler may delay, such as a fetch or a heartbeat.
//
// If the handler runs in the same process and has nothing to report, it may [Park] the poll instead of
// responding. Then neither side has a timer. The caller has seen the response that it is missing,
// because a poll parks only if the previous one was answered under the same conditions. When one of
// those ends, the poll is resumed: both sides continue as if it had been sent at that moment. So
// failures are detected by the usual timeouts, and no later than without parking.
//
// A Poll is safe for concurrent use.
type Poll struct {
	context.Context
	cancel  context.CancelFunc
	link    Condition
	timeout time.Duration
	timer   *time.Timer // nil without a link
	known   conditions  // under which the previous poll was answered

	mu        sync.Mutex
	state     pollState
	seen      conditions // at the call of Park; zero if they say nothing about the next poll
	parked    context.Context
	unpark    context.CancelFunc
	resumedAt time.Time // zero unless the poll has been parked
}

// conditions identifies one period in which both the link and the handler's state have not changed.
type conditions struct{ link, handler context.Context }

type pollState uint8

const (
	waiting pollState = iota
	parked
	resumed // or ruled out for parking
	ended
)

type pollKey struct{}

// NewPoll returns a poll that times out like [context.WithTimeout]. The caller must call [Poll.End].
//
// link is nil if the call never is a function call. previous is the last poll with the same request,
// or nil.
func NewPoll(parent context.Context, timeout time.Duration, link Condition, previous *Poll) *Poll {
	p := &Poll{link: link, timeout: timeout}
	if link == nil {
		p.state = resumed
		p.Context, p.cancel = context.WithTimeout(parent, timeout)
		return p
	}
	ctx, cancel := context.WithCancelCause(parent)
	p.Context, p.cancel = ctx, func() { cancel(nil) }
	p.timer = time.AfterFunc(max(timeout, 1), func() { cancel(context.DeadlineExceeded) })
	if previous != nil {
		previous.mu.Lock()
		defer previous.mu.Unlock()
		if previous.state == ended {
			p.known = previous.seen
		}
	}
	return p
}

// Value implements [context.Context].
func (p *Poll) Value(key any) any {
	if key == (pollKey{}) {
		return p
	}
	return p.Context.Value(key)
}

// Cancel aborts the call.
func (p *Poll) Cancel() { p.cancel() }

// TimedOut reports whether the timeout has expired. Unlike Err, it tells that from a cancellation.
func (p *Poll) TimedOut() bool { return errors.Is(context.Cause(p), context.DeadlineExceeded) }

// End releases the poll once its call has returned. empty says that the call has succeeded, and that
// the caller has nothing new to ask.
func (p *Poll) End(empty bool) {
	p.mu.Lock()
	if !empty || p.state == parked {
		p.resumeLocked()
	}
	p.state = ended
	p.mu.Unlock()
	if p.timer != nil {
		p.timer.Stop()
	}
	p.cancel()
}

// Resume ends the parking of p, or prevents it. The next poll does not park either. p may be nil.
func (p *Poll) Resume() {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.resumeLocked()
}

func (p *Poll) resumeLocked() {
	if p.state == parked {
		p.resumedAt = time.Now()
		p.timer.Reset(max(p.timeout, 1))
		p.unpark()
	}
	p.state, p.seen = max(p.state, resumed), conditions{}
}

// WhileParked returns a context that ends when p is resumed, or nil if p is nil or not parked.
func (p *Poll) WhileParked() context.Context {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.state != parked {
		return nil
	}
	return p.parked
}

// RenewedAt returns the time at which a poll that was parked counts as sent and accepted: now, or when
// it was resumed. It returns zero for any other poll, and for nil.
func (p *Poll) RenewedAt() time.Time {
	if p == nil {
		return time.Time{}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.state == parked {
		return time.Now()
	}
	return p.resumedAt
}

// SentAt returns the result of [Poll.RenewedAt], or else sent.
func (p *Poll) SentAt(sent time.Time) time.Time {
	if at := p.RenewedAt(); !at.IsZero() {
		return at
	}
	return sent
}

// PollOf returns the poll that a handler's context comes from, or nil.
func PollOf(ctx context.Context) *Poll {
	p, _ := ctx.Value(pollKey{}).(*Poll)
	return p
}

// A Parking is the handler's side of a parked poll.
type Parking struct {
	poll       *Poll
	conditions conditions
}

// Park parks the poll of a handler's context. It returns nil if that is not possible, and otherwise
// the handler must call [Parking.Wait].
//
// unchanged must end when the response may change. The handler must build its response after the call.
func Park(ctx context.Context, unchanged Condition) *Parking {
	p := PollOf(ctx)
	if p == nil || p.link == nil {
		return nil
	}
	current := conditions{p.link(), unchanged()}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.state != waiting || current.link == nil || current.handler == nil {
		return nil
	}
	if p.seen = current; current != p.known || !p.timer.Stop() {
		return nil
	}
	p.state = parked
	p.parked, p.unpark = context.WithCancel(p.Context)
	return &Parking{p, current}
}

// Wait blocks until a condition ends, the caller resumes or cancels the poll, or the handler's ctx or
// wake, which may be nil, is ready. The poll is resumed by then. A nil Parking returns at once.
func (k *Parking) Wait(ctx context.Context, wake <-chan struct{}) {
	if k == nil {
		return
	}
	defer k.poll.Resume()
	select {
	case <-k.conditions.link.Done():
	case <-k.conditions.handler.Done():
	case <-k.poll.parked.Done():
	case <-ctx.Done():
	case <-wake:
	}
}
