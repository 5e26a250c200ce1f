package node

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/connectivity"
	"github.com/samsalog/samsa/replica/control"
)

// This file probes the links to other brokers; see package connectivity.

// A linkMonitor makes a [connectivity.Monitor] safe for concurrent use.
type linkMonitor struct {
	changed chan struct{} // signaled when a probe may have become due

	mu      sync.Mutex // guards monitor
	monitor *connectivity.Monitor
}

func newLinkMonitor(cfg *Config) *linkMonitor {
	timeout := max(cfg.SessionTimeout, cfg.ReplicaLag, cfg.CallTimeout)
	return &linkMonitor{changed: make(chan struct{}, 1), monitor: connectivity.NewMonitor(cfg.Self, timeout)}
}

// update calls do with the lock held, and then wakes the probe loop.
func (l *linkMonitor) update(do func(*connectivity.Monitor)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	do(l.monitor)
	chans.Notify(l.changed)
}

// linkReport returns the state of the links for the current controller, or nil.
func (c *sharedNodeState) linkReport() *connectivity.Report {
	controller := c.quorum.Status().Leader
	c.links.mu.Lock()
	defer c.links.mu.Unlock()
	return c.links.monitor.Report(time.Now(), controller)
}

// recordFetchFailure starts to probe a broker from which a fetch has failed.
func (c *sharedNodeState) recordFetchFailure(from partition.BrokerID, fetch connectivity.Fetch) {
	c.links.update(func(m *connectivity.Monitor) { m.RecordFetchFailure(time.Now(), from, fetch) })
}

// ProbeBroker checks in the background whether this broker could fetch from one that has not responded to a
// client's batch. It ignores an unknown ID.
func (n *Node) ProbeBroker(id partition.BrokerID) {
	if _, registered := n.Broker(id); registered {
		n.links.update(func(m *connectivity.Monitor) { m.RecordComplaint(time.Now(), id) })
	}
}

// UnreachableBrokers returns the running brokers that fail this one's probes, and those of them for which real
// requests fail too, in ascending order.
func (n *Node) UnreachableBrokers() (unreachable, stalled []partition.BrokerID) {
	if report := n.linkReport(); report != nil {
		return report.Unreachable, report.Stalled
	}
	return nil, nil
}

// recordTransfer passes the size of a fetch response to the monitor.
func (c *sharedNodeState) recordTransfer(from partition.BrokerID, bytes int) {
	c.links.mu.Lock()
	recovered := c.links.monitor.RecordTransfer(time.Now(), from, bytes)
	c.links.mu.Unlock()
	if recovered {
		c.reportLinkRecovery(from)
	}
}

func (c *sharedNodeState) reportLinkRecovery(to partition.BrokerID) {
	c.logger.Info("broker is reachable again", "broker", to)
	c.resumeHeartbeat()
}

// recordHeartbeatResponse passes the response to an accepted heartbeat to the monitor.
func (c *sharedNodeState) recordHeartbeatResponse(resp control.HeartbeatResponse) {
	now := time.Now()
	progress := connectivity.MetadataProgress{Controller: c.quorum.Status().Leader, Committed: resp.Offset, IsFenced: resp.Fenced}
	progress.Applied, _ = c.Changed()
	if progress.Applied < progress.Committed {
		c.quorum.ExpectEntry(progress.Committed)
	}
	c.links.mu.Lock()
	defer c.links.mu.Unlock()
	c.links.monitor.RecordMetadataProgress(now, progress)
	if resp.Survey {
		c.links.monitor.Survey(now)
	}
	if resp.Survey || progress.Applied < progress.Committed {
		chans.Notify(c.links.changed)
	}
}

// pausesFetching reports whether the replica must not fetch now (rule N8). The caller must own the replica.
func (r *Replica) pausesFetching(now time.Time) bool {
	if r.Follower == nil || slices.Contains(r.State.ISR, r.env.self) {
		return false // without the lock, which all fetchers share
	}
	r.env.links.mu.Lock()
	defer r.env.links.mu.Unlock()
	return r.env.links.monitor.PausesFetching(r.State, now.Sub(r.followingSince))
}

// missesMetadata reports whether this broker must give up its lease (rule N7).
func (c *sharedNodeState) missesMetadata() bool {
	controller := c.quorum.Status().Leader
	c.links.mu.Lock()
	defer c.links.mu.Unlock()
	return c.links.monitor.MissesMetadata(time.Now(), controller)
}

// runProbeLoop sends the probes that are due, until the node stops. It has no timer while all links work.
func (n *Node) runProbeLoop() {
	select {
	case <-n.links.changed: // most brokers never get further
	case <-n.ctx.Done():
	}
	for n.ctx.Err() == nil {
		_, metadataChanged := n.Changed()
		var due <-chan time.Time
		if next := n.startProbes(); !next.IsZero() {
			due = time.After(time.Until(next))
		}
		select {
		case <-due:
		case <-n.links.changed:
		case <-metadataChanged:
		case <-n.ctx.Done():
		}
	}
}

// startProbes returns when the next probe is due, or zero.
func (n *Node) startProbes() time.Time {
	if n.Epoch() == 0 {
		return time.Time{} // nobody would admit the probe; the registration changes the metadata
	}
	brokers := n.Brokers()
	n.links.mu.Lock()
	probes, next := n.links.monitor.StartProbes(time.Now(), brokers)
	n.links.mu.Unlock()
	for _, p := range probes {
		n.workers.Go(func() { n.probe(p) })
	}
	return next
}

var errProbeOvertaken = errors.New("pings get a response, but larger messages do not")

func (n *Node) probe(p connectivity.Probe) {
	ctx, cancel := n.probeContext(p, n.replicaEnv.fetchers.forLeader(p.To).extraTimeout())
	defer cancel()
	err := n.sendProbe(ctx, p)
	if n.ctx.Err() != nil {
		return
	}
	if errors.Is(err, context.Canceled) { // see probeContext
		err = errProbeOvertaken
	}
	slack := n.slack()
	var change connectivity.Change
	n.links.update(func(m *connectivity.Monitor) { change = m.EndProbe(time.Now(), p, err == nil, slack) })
	if err != nil {
		n.resumeHeartbeat() // it carries the report
	}
	switch change {
	case connectivity.BecameUnreachable:
		b, _ := n.Broker(p.To)
		n.logger.Warn("broker is running, but fetches from it fail", "broker", p.To, "address", b.Addr, "bytes", p.Bytes, "error", err,
			"remedy", "check that its address resolves, and the firewalls and the MTU on the path")
	case connectivity.Recovered:
		n.reportLinkRecovery(p.To)
	case connectivity.Unchanged:
	}
}

// probeContext returns the context for a probe's call. On a slow link, the probe may wait behind a fetch for
// queueing longer than usual. But a fetch's timeout also grows on a link that loses it. A transport that detects
// silence tells the two apart by itself. With any other, the probe is lost once a later ping has overtaken it.
func (n *Node) probeContext(p connectivity.Probe, queueing time.Duration) (context.Context, context.CancelFunc) {
	timeout := p.Timeout + n.slack()
	if !p.MayQueue || queueing == 0 {
		return context.WithTimeout(n.ctx, timeout)
	}
	ctx, cancel := context.WithTimeout(n.ctx, timeout+queueing)
	if n.peers.SilenceLimit() == 0 {
		n.workers.Go(func() {
			if sleep.For(ctx, timeout) && n.ping(ctx, p.To, queueing) == nil {
				cancel()
			}
		})
	}
	return ctx, cancel
}

func (n *Node) sendProbe(ctx context.Context, p connectivity.Probe) error {
	w := wire.NewWriter(nil)
	req := replica.FetchRequest{From: n.self, BrokerEpoch: n.Epoch()}
	req.Layout(w.Codec())
	p.Pad(w)
	got, err := n.callBroker(idle.WithProbe(ctx), p.To, Message{Kind: KindFetch, Head: w.Bytes()})
	if err != nil {
		return err
	}
	var resp replica.FetchResponse
	if err := resp.Decode(got.Head); err != nil {
		return err
	}
	return resp.Err()
}

// stepDownIfCutOff applies rule C32 of package control.
func (d *controllerRunner) stepDownIfCutOff(ctx context.Context) {
	voters := voterIDs(d.quorum.Status())
	d.mu.RLock()
	isCutOff := d.controller.ShouldStepDown(time.Now(), voters)
	d.mu.RUnlock()
	if isCutOff {
		d.quorum.StepDown(ctx)
	}
}
