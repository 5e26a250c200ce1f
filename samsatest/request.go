package samsatest

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"syscall"
	"time"

	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/base/testhook"
)

// Request makes one request to a fake, such as a database or an API, a point for the faults of [Explore]. effect does the
// fake's work, and name describes it in reports, such as "charge".
//
//	func (b *fakeBank) Charge(ctx context.Context, id string) error {
//		return samsatest.Request(ctx, "charge", func() error {
//			b.mu.Lock()
//			defer b.mu.Unlock()
//			b.charges[id]++
//			return nil
//		})
//	}
//
// A request of a deployed service takes a millisecond of virtual time, and has no effect if ctx ends or the instance
// crashes before then. In Explore it may also be slow, or fail. A refused request has had no effect, and its error
// matches [syscall.ECONNREFUSED]. One that times out may have had its effect, and matches [context.DeadlineExceeded].
//
// A request belongs to an instance if it comes from any goroutine that the instance has started, or from
// [Deployment.Call]. The function of a [time.AfterFunc] must pass a context that derives from that of Run. For other callers,
// such as the scenario or another effect, Request only calls effect.
func Request(ctx context.Context, name string, effect func() error) error {
	return request{owner: ownerOf(ctx), name: name}.do(ctx, effect)
}

// A request is one request to a dependency.
type request struct {
	owner    string // the label of its instance
	name     string
	key      string // tells requests of one name apart; may be empty
	args     []any  // only for the report
	readOnly bool   // it has no lasting effect of its own
	failFast bool   // its caller holds a mutex for which another goroutine waits once the context ends
}

func (q request) String() string {
	text := strconv.Quote(q.name + q.key)
	if len(q.args) > 0 {
		text += fmt.Sprintf(" with %.80q", fmt.Sprint(q.args))
	}
	return text
}

var (
	errRefused  error = &net.OpError{Op: "dial", Net: "tcp", Err: fmt.Errorf("%w (%w)", syscall.ECONNREFUSED, testhook.ErrInjected)}
	errTimedOut error = &net.OpError{Op: "read", Net: "tcp", Err: context.DeadlineExceeded}
)

func (q request) do(ctx context.Context, effect func() error) error {
	in := instanceOf(q.owner)
	if in == nil {
		return effect()
	}
	c := in.deployment.cluster
	if err := in.checkAlive(ctx); err != nil {
		if !q.failFast {
			time.Sleep(c.timing.latency) // virtual time must pass although the caller retries without a backoff
		}
		return err
	}
	c.activity.hasRequests.Store(true)
	defer in.requests.Add(q.name)()
	fault := c.exploration.beginRequest(in, q)
	if fault.delay > 0 || fault.err != nil || fault.afterEffect != nil {
		defer c.activity.fault.touch() // a retry may follow
	}
	if err := in.wait(ctx, c.timing.latency+fault.delay); err != nil {
		in.note("gives up on request %v: %v", q, err)
		return err
	}
	if fault.err != nil {
		return fault.err
	}
	err := runAs(noOwner, effect)
	if c.exploration != nil {
		in.note("%s", describeRequest(q, err))
	}
	if fault.afterEffect != nil {
		if err := fault.afterEffect(ctx); err != nil {
			return err
		}
	}
	if in.IsDead() {
		return errCrashed
	}
	return err
}

func describeRequest(q request, err error) string {
	if err != nil {
		return fmt.Sprintf("requests %v, which fails: %v", q, err)
	}
	return fmt.Sprintf("requests %v", q)
}

// wait lets d pass. It returns an error if ctx ends or the instance dies before then.
func (in *instance) wait(ctx context.Context, d time.Duration) error {
	died := in.exited.Done()
	if in.deployment.reaping.Load() {
		died = nil
	}
	sleep.UntilEvent(ctx, died, d)
	return in.checkAlive(ctx)
}

func (in *instance) checkAlive(ctx context.Context) error {
	if in.IsDead() {
		return errCrashed
	}
	return ctx.Err()
}
