package node

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/quorum"
)

// controllerRunner runs the controller and passes requests to it while this broker's voter leads
// the quorum. At other times it rejects them.
type controllerRunner struct {
	*sharedNodeState
	controllerTicker      *idle.Ticker
	lastRegistrationTimes sync.Map // time of each broker's latest registration request, by broker ID

	// metadataCache.mu guards the fields below.
	controller                *control.Controller
	unloggedOfflinePartitions []offlinePartition // not yet logged, oldest first
}

// offlinePartition records when a partition lost its leader.
type offlinePartition struct {
	id    partition.ID
	since time.Time
}

// leaderBalanceDelay keeps leadership away from a broker that crashes soon after each start.
const leaderBalanceDelay = 30 * time.Second

// survivorElectionDelay lets a machine that boots a little later than the others take part in the election.
const survivorElectionDelay = time.Minute

func newControllerRunner(c *sharedNodeState) *controllerRunner {
	cfg := control.Config{Session: c.cfg.SessionTimeout, InMemory: c.cfg.InMemory, MaxPartitions: c.cfg.MaxPartitions}
	if !c.cfg.DisableSelfHealing {
		cfg.BalanceDelay, cfg.SurvivorDelay = leaderBalanceDelay, survivorElectionDelay
	}
	ticker := idle.NewTicker(time.Now(), max(c.cfg.SessionTimeout/12, time.Millisecond))
	return &controllerRunner{sharedNodeState: c, controllerTicker: ticker, controller: control.New(cfg, c.table)}
}

// runController runs the controller while this broker's voter leads the quorum.
func (d *controllerRunner) runController() {
	defer d.controllerTicker.Stop()
	var watched <-chan struct{}
	for {
		st, changed := d.quorum.Watch()
		if changed != watched {
			watched = changed
			d.resumeHeartbeat() // it may be parked at a former controller
		}
		d.updateVoterCount(st)
		d.setQuorumLeadership(st.Leading, st.Term)
		select {
		case <-changed:
		case <-d.controllerTicker.C:
			d.stepController(func(now time.Time) control.Output {
				return d.controller.Step(now.Add(-d.slack()), control.Tick{}) // later heartbeats may be waiting for the scheduler
			})
		case <-d.ctx.Done():
			d.setQuorumLeadership(false, st.Term)
			return
		}
	}
}

// updateVoterCount passes the size of the quorum to the controller. Config.Voters may be outdated.
// Learners count, so that the size stays the same while a voter is being replaced.
func (d *controllerRunner) updateVoterCount(st quorum.Status) {
	ids := make(map[partition.BrokerID]bool)
	for _, v := range slices.Concat(st.Voters, st.Learners) {
		ids[v.ID] = true
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.controller.SetVoterCount(len(ids))
}

// setQuorumLeadership activates the controller in the given term, or deactivates it.
func (d *controllerRunner) setQuorumLeadership(leading bool, term log.Epoch) {
	d.stepController(func(now time.Time) control.Output { return d.controller.ResignIfDeposed(now, leading, term) })
	if !leading || d.controllerActive() {
		return
	}
	d.logger.Info("controller elected", "broker", d.self, "term", term)
	d.stepController(func(now time.Time) control.Output {
		defer d.notifyChanged() // wakes the callers of awaitControllerActive
		return d.controller.Step(now, control.Lead{Self: d.self, Term: term})
	})
}

func (d *controllerRunner) controllerActive() bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.controller.Leading()
}

// stepController calls do with the lock held, and then executes the controller's output without it.
func (d *controllerRunner) stepController(do func(now time.Time) control.Output) {
	d.mu.Lock()
	now := time.Now()
	output := do(now)
	d.controllerTicker.RequestAt(d.controller.NextTick(now))
	d.mu.Unlock()
	output.Execute(controllerCallbacks{d})
}

// submitInput passes an input to the controller.
func (d *controllerRunner) submitInput(in control.Input) {
	d.stepController(func(now time.Time) control.Output { return d.controller.Step(now, in) })
}

// callLocalController passes a request to the local controller and waits for its response. It
// returns fallback if this broker does not run the controller, or if ctx is canceled first.
func callLocalController[T any](ctx context.Context, d *controllerRunner, fallback T, request any) T {
	d.awaitControllerActive(ctx)
	reply := make(chan any, 1)
	d.stepController(func(now time.Time) control.Output {
		in := control.IncomingRequest{Request: d.holdUnfencing(request), Answer: func(v any) { reply <- v }}
		return d.controller.Step(now, in)
	})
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

// awaitControllerActive waits while this broker's voter is the elected leader but its controller is
// not yet active. Otherwise a request sent right after the election would be rejected, and no event
// would prompt its sender to retry.
func (d *controllerRunner) awaitControllerActive(ctx context.Context) {
	decided := func() bool { return d.controllerActive() || d.quorum.Status().Leader != d.self }
	if decided() {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(d.ctx, cancel)()
	_ = d.waitUntil(ctx, decided)
}

// controllerCallbacks executes the controller's output.
type controllerCallbacks struct{ runner *controllerRunner }

func (h controllerCallbacks) Propose(term log.Epoch, entry []byte) {
	d := h.runner
	d.workers.Go(func() {
		_, err := d.quorum.Propose(d.ctx, term, entry)
		if err == nil {
			return
		}
		d.logger.Debug("proposal failed", "error", err)
		if !errors.Is(err, quorum.ErrOutcomeUnknown) { // otherwise the entry is applied, or this voter has lost its leadership
			d.submitInput(control.Dropped{Term: term})
		}
	})
}

func (h controllerCallbacks) AskLogEnds(req control.LogEndsRequest) {
	h.runner.workers.Go(func() { h.runner.requestLogEnds(req) })
}
func (h controllerCallbacks) Probe(b partition.Broker) {
	h.runner.workers.Go(func() { h.runner.fenceIfUnreachable(b) })
}
func (h controllerCallbacks) Report(e control.Event) { h.runner.logEvent(e) }

// requestLogEnds asks a broker for its log ends, and passes the response to the controller.
func (d *controllerRunner) requestLogEnds(req control.LogEndsRequest) {
	ctx, cancel := context.WithTimeout(d.ctx, d.callTimeout())
	defer cancel()
	got, err := d.callBroker(ctx, req.Broker, newMessage(KindLogEnds, &req))
	if err != nil {
		d.logger.Debug("log ends not received", "broker", req.Broker, "error", err)
		return // the controller retries
	}
	resp, err := wire.Decode[control.LogEndsResponse](got.Head)
	if err != nil || resp.Broker != req.Broker {
		return
	}
	d.submitInput(control.LogEnds{LogEndsResponse: resp})
}

// A pending heartbeat also serves as a failure detector. If its connection breaks, the controller
// pings the broker, and fences it at once if it is down.

// delayHeartbeatResponse delays the response to a heartbeat for HeartbeatInterval, and pings the
// broker if the connection breaks meanwhile.
func (d *controllerRunner) delayHeartbeatResponse(ctx context.Context, req control.HeartbeatRequest) {
	_, elected := d.quorum.Watch()
	select {
	case <-time.After(d.cfg.HeartbeatInterval):
		d.parkHeartbeat(ctx, partition.Member{ID: req.Broker, Epoch: req.Epoch}, elected)
	case <-elected: // the controller may have changed
	case <-d.ctx.Done():
		return
	case <-ctx.Done():
	}
	b, ok := d.Broker(req.Broker)
	switch {
	case !ok || b.Epoch != req.Epoch || d.ctx.Err() != nil:
	case ctx.Err() != nil:
		d.workers.Go(func() { d.fenceIfUnreachable(b) })
	default:
		d.pingUnlessHeartbeatArrives(b)
	}
}

// parkHeartbeat holds the heartbeat of a broker in this process until something happens. Its session
// and its lease last meanwhile. The lease is resumed first, so that it also ends first.
func (d *controllerRunner) parkHeartbeat(ctx context.Context, broker partition.Member, elected <-chan struct{}) {
	if idle.PollOf(ctx) == nil {
		return
	}
	d.mu.Lock()
	parked := d.controller.ParkSession(broker)
	d.mu.Unlock()
	if !parked {
		return
	}
	unchanged := func() context.Context { return d.ctx }
	if broker.ID != d.self {
		// A broker whose disk hangs would not notice that the metadata has replaced it as a leader.
		unchanged = d.heartbeat.Load().WhileParked
	}
	idle.Park(ctx, unchanged).Wait(ctx, elected)
	d.stepController(func(now time.Time) control.Output {
		d.controller.ResumeSession(now, broker)
		return control.Output{}
	})
}

// pingUnlessHeartbeatArrives pings a broker unless its next heartbeat, which should follow at once,
// arrives within a heartbeat interval. The broker may have died between two heartbeats.
func (d *controllerRunner) pingUnlessHeartbeatArrives(b partition.Broker) {
	seen := d.lastHeartbeatTime(b.ID)
	time.AfterFunc(min(d.cfg.HeartbeatInterval, d.cfg.CallTimeout), func() {
		if d.lastHeartbeatTime(b.ID).Equal(seen) && d.ctx.Err() == nil {
			d.workers.Go(func() { d.fenceIfUnreachable(b) })
		}
	})
}

// lastHeartbeatTime returns when the controller last received a heartbeat from a broker.
func (d *controllerRunner) lastHeartbeatTime(id partition.BrokerID) time.Time {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.controller.LastHeartbeat(id)
}

// fenceIfUnreachable checks whether a broker whose connection broke is still running, and has it
// fenced if not. A timeout proves nothing, and is left to the session timeout. A proxy may briefly
// accept and then break connections to a dead broker, so the ping is retried for a while. The
// controller's own broker is never pinged, because it is running even if a busy machine delays its
// heartbeat.
func (d *controllerRunner) fenceIfUnreachable(b partition.Broker) {
	if b.ID == d.self {
		return
	}
	for _, pause := range []time.Duration{0, 10, 20, 40, 80, 160} {
		if pause > 0 && !sleep.For(d.ctx, pause*time.Millisecond) {
			return
		}
		err := d.ping(d.ctx, b.ID, d.cfg.CallTimeout)
		switch {
		case errors.Is(err, ErrUnreachable):
			d.logger.Info("broker disappeared", "broker", b.ID, "epoch", b.Epoch)
			d.submitInput(control.LinkBroken{Broker: b.ID, Epoch: b.Epoch})
			return
		case err == nil, errors.Is(err, context.DeadlineExceeded), d.ctx.Err() != nil:
			return
		}
	}
}
