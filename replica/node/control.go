package node

import (
	"context"
	"errors"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/pace"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/quorum"
)

// runController runs the controller while this broker's voter leads the quorum.
func (d *controllerRunner) runController() {
	ticker := time.NewTicker(max(d.cfg.SessionTimeout/12, time.Millisecond))
	defer ticker.Stop()
	for {
		st, changed := d.quorum.Watch()
		d.setLeading(st.Leading, st.Term)
		select {
		case <-changed:
		case <-ticker.C:
			d.submit(control.Tick{})
		case <-d.ctx.Done():
			d.setLeading(false, st.Term)
			return
		}
	}
}

// setLeading activates the controller in the given term, or deactivates it.
func (d *controllerRunner) setLeading(leading bool, term log.Epoch) {
	d.step(func(now time.Time) control.Output { return d.control.End(now, leading, term) })
	if !leading || d.controllerActive() {
		return
	}
	d.logger.Info("controller elected", "broker", d.self, "term", term)
	d.step(func(now time.Time) control.Output {
		defer d.notifyChanged() // wakes the callers of awaitActivation
		return d.control.Step(now, control.Lead{Self: d.self, Term: term})
	})
}

func (d *controllerRunner) controllerActive() bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.control.Leading()
}

// step calls do with the lock held, and then executes the controller's output without it.
func (d *controllerRunner) step(do func(now time.Time) control.Output) {
	d.mu.Lock()
	output := do(time.Now())
	d.mu.Unlock()
	output.Carry(controlHost{d})
}

// submit passes an input to the controller.
func (d *controllerRunner) submit(in control.Input) {
	d.step(func(now time.Time) control.Output { return d.control.Step(now, in) })
}

// submitAndWait passes a request to the local controller and waits for its response. It returns
// fallback if this broker does not run the controller, or if ctx is canceled first.
func submitAndWait[T any](ctx context.Context, d *controllerRunner, fallback T, request any) T {
	d.awaitActivation(ctx)
	reply := make(chan any, 1)
	d.submit(control.Asked{Request: request, Answer: func(v any) { reply <- v }})
	select {
	case v := <-reply:
		if got, ok := v.(T); ok {
			return got
		}
	case <-ctx.Done():
	case <-d.ctx.Done():
	}
	return fallback
}

// awaitActivation waits while this broker's voter is the elected leader but its controller is not
// yet active. Otherwise a request sent right after the election would be rejected, and no event
// would prompt its sender to retry.
func (d *controllerRunner) awaitActivation(ctx context.Context) {
	decided := func() bool { return d.controllerActive() || d.quorum.Status().Leader != d.self }
	if decided() {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(d.ctx, cancel)()
	_ = d.waitUntil(ctx, decided)
}

// controlHost executes the controller's output.
type controlHost struct{ runner *controllerRunner }

func (h controlHost) Propose(term log.Epoch, entry []byte) {
	d := h.runner
	d.workers.Go(func() {
		_, err := d.quorum.Propose(d.ctx, term, entry)
		if err == nil {
			return
		}
		d.logger.Debug("proposal failed", "error", err)
		if !errors.Is(err, quorum.ErrOutcomeUnknown) { // otherwise the entry is applied, or this voter has lost its leadership
			d.submit(control.Dropped{Term: term})
		}
	})
}

func (h controlHost) AskLogEnds(req control.LogEndsRequest) {
	h.runner.workers.Go(func() { h.runner.requestLogEnds(req) })
}
func (h controlHost) Probe(b partition.Broker) { h.runner.workers.Go(func() { h.runner.probe(b) }) }
func (h controlHost) Report(e control.Event)   { h.runner.logEvent(e) }

// requestLogEnds asks a broker for its log ends, and passes the response to the controller.
func (d *controllerRunner) requestLogEnds(req control.LogEndsRequest) {
	ctx, cancel := context.WithTimeout(d.ctx, d.cfg.CallTimeout)
	defer cancel()
	got, err := d.call(ctx, req.Broker, newMessage(KindLogEnds, &req))
	if err != nil {
		d.logger.Debug("log ends not received", "broker", req.Broker, "error", err)
		return // the controller retries
	}
	resp, err := control.DecodeLogEndsResponse(got.Head)
	if err != nil || resp.Broker != req.Broker {
		return
	}
	d.submit(control.LogEnds{LogEndsResponse: resp})
}

// callAndAwaitCommit sends a request that the controller responds to only after committing an
// entry. That takes several syncs, which may be slow, so the timeout grows each time it expires.
func callAndAwaitCommit[T any](m *membership, msg Message, decode func([]byte) (T, error)) (resp T, err error) {
	m.mu.RLock()
	timeout := min(m.commitPace.Limit(), m.cfg.syncLag()) // any proposal has completed by then
	m.mu.RUnlock()
	ctx, cancel := context.WithTimeout(m.ctx, timeout)
	defer cancel()
	sent := time.Now()
	got, err := m.callController(ctx, msg)
	switch {
	case err == nil:
		m.mu.Lock()
		m.commitPace.Arrived(pace.OneBatch, time.Since(sent))
		m.mu.Unlock()
		return decode(got.Head)
	case errors.Is(ctx.Err(), context.DeadlineExceeded) && m.InTouch(): // heartbeats get through, so the link is healthy
		m.mu.Lock()
		slow := m.commitPace.Slow()
		m.commitPace.TimedOut()
		timeout = m.commitPace.Limit()
		m.mu.Unlock()
		if !slow {
			m.logger.Warn("controller's commit timed out; the next requests wait longer", "broker", m.self, "limit", timeout)
		}
	}
	return resp, err
}
