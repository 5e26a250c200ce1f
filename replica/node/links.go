package node

import (
	"context"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/internal/connectivity"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/quorum"
	"github.com/samsalog/samsa/transport/wire"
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

func (l *linkMonitor) report() *connectivity.Report {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.monitor.Report(time.Now())
}

// suspectLink starts to probe a broker to which a request has failed.
func (c *sharedNodeState) suspectLink(to partition.BrokerID) {
	c.links.update(func(m *connectivity.Monitor) { m.Suspect(to) })
}

// recordTransfer counts a large fetch response as a successful probe.
func (c *sharedNodeState) recordTransfer(from partition.BrokerID, bytes int) {
	if bytes < connectivity.JumboProbeBytes {
		return
	}
	c.links.mu.Lock()
	recovered := c.links.monitor.RecordTransfer(time.Now(), from, bytes)
	c.links.mu.Unlock()
	if recovered {
		c.logLinkRecovery(from)
	}
}

func (c *sharedNodeState) logLinkRecovery(to partition.BrokerID) {
	c.logger.Info("broker is reachable again", "broker", to)
}

// updateLinks passes an accepted heartbeat's response to the monitor, and applies rule N7.
func (m *brokerMembership) updateLinks(resp control.HeartbeatResponse) {
	applied, _ := m.Changed()
	isBehind := applied < resp.Offset
	controller := m.quorum.Status().Leader
	m.isCutOffFromMetadata = false
	if resp.Survey {
		m.links.update(func(monitor *connectivity.Monitor) { monitor.Survey(time.Now()) })
	}
	if isBehind {
		m.links.update(func(monitor *connectivity.Monitor) {
			m.isCutOffFromMetadata = monitor.MissesMetadata(controller, resp.Fenced)
		})
	}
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

func (n *Node) probe(p connectivity.Probe) {
	fetcher := n.replicaEnv.fetchers.forLeader(p.To)
	timeout := p.Timeout + n.slack()
	if p.MayQueue {
		timeout += fetcher.extraTimeout()
	}
	err := n.sendProbe(p, timeout)
	if n.ctx.Err() != nil {
		return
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
		fetcher.resetLimits()
		n.logLinkRecovery(p.To)
	case connectivity.Unchanged:
	}
}

func (n *Node) sendProbe(p connectivity.Probe, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(n.ctx, timeout)
	defer cancel()
	w := wire.NewWriter(nil)
	req := replica.FetchRequest{From: n.self, BrokerEpoch: n.Epoch()}
	req.Encode(w)
	p.Pad(w)
	got, err := n.callBroker(ctx, p.To, Message{Kind: KindFetch, Head: w.Bytes()})
	if err != nil {
		return err
	}
	var resp replica.FetchResponse
	if err := resp.Decode(got.Head); err != nil {
		return err
	}
	return resp.Err()
}

// A steppingDownQuorum is a [Quorum] whose leader can make way without the help of the other voters.
type steppingDownQuorum interface{ StepDown(ctx context.Context) }

var _ steppingDownQuorum = (*quorum.Quorum)(nil)

// stepDownIfCutOff applies rule C32 of package control.
func (d *controllerRunner) stepDownIfCutOff(ctx context.Context) {
	voters := voterIDs(d.quorum.Status())
	d.mu.RLock()
	isCutOff := d.controller.ShouldStepDown(time.Now(), voters)
	d.mu.RUnlock()
	if q, ok := d.quorum.(steppingDownQuorum); ok && isCutOff {
		q.StepDown(ctx)
	}
}
