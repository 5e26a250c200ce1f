package replicatest

import (
	"time"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/connectivity"
	"github.com/samsalog/samsa/replica/control"
)

// This file runs the monitor of package connectivity, as links.go of package node does.

const probeTimeout = max(sessionTimeout, maxReplicaLag, requestTimeout)

// A linkMonitor probes the links of one process. Its methods do nothing on nil, in a run that does not
// monitor links.
type linkMonitor struct {
	p       *brokerProcess
	monitor *connectivity.Monitor
	started bool      // the monitor has had an input, and follows the metadata from then on
	wakeAt  time.Time // of the latest timer
}

func newLinkMonitor(p *brokerProcess) *linkMonitor {
	if !p.w.config.monitorsLinks {
		return nil
	}
	return &linkMonitor{p: p, monitor: connectivity.NewMonitor(p.id, probeTimeout)}
}

// recordFetchFailure starts to probe a broker from which a fetch has failed.
func (l *linkMonitor) recordFetchFailure(from partition.BrokerID, kind replica.FetchKind, sent time.Time, timedOut bool) {
	if l != nil && kind != replica.Ack {
		fetch := connectivity.Fetch{Sent: sent, IsIncremental: kind == replica.Incremental, TimedOut: timedOut}
		l.monitor.RecordFetchFailure(l.p.w.clock(), from, fetch)
		l.startProbes()
	}
}

func (l *linkMonitor) recordTransfer(from partition.BrokerID, bytes int) {
	if l != nil {
		l.monitor.RecordTransfer(l.p.w.clock(), from, bytes)
	}
}

func (l *linkMonitor) onMetadataChange() {
	if l != nil && l.started {
		l.startProbes()
	}
}

// addReport adds the state of the links to a heartbeat.
func (l *linkMonitor) addReport(req *control.HeartbeatRequest) {
	if l == nil {
		return
	}
	req.Links = l.monitor.Report(l.p.w.clock(), l.p.quorumEngine.Status().Leader)
	if l.missesMetadata() {
		l.p.w.checker.onCutOffFromMetadata(l.p)
	}
}

// onHeartbeatAccepted passes the response to the monitor.
func (l *linkMonitor) onHeartbeatAccepted(resp control.HeartbeatResponse) {
	if l == nil {
		return
	}
	p := l.p
	progress := connectivity.MetadataProgress{
		Controller: p.quorumEngine.Status().Leader, Applied: p.metadata.Offset(), Committed: resp.Offset, IsFenced: resp.Fenced,
	}
	l.monitor.RecordMetadataProgress(p.w.clock(), progress)
	if resp.Survey {
		l.monitor.Survey(p.w.clock())
	}
	if progress.Applied < progress.Committed {
		p.quorumEngine.ExpectEntry(progress.Committed)
	}
	if resp.Survey || progress.Applied < progress.Committed {
		l.startProbes()
	}
}

// missesMetadata reports whether the broker must give up its lease (rule N7).
func (l *linkMonitor) missesMetadata() bool {
	return l != nil && l.monitor.MissesMetadata(l.p.w.clock(), l.p.quorumEngine.Status().Leader)
}

// pausesFetching reports whether a replica must not fetch now (rule N8).
func (l *linkMonitor) pausesFetching(c *simReplica) bool {
	return l != nil && c.Follower != nil && l.monitor.PausesFetching(c.State, l.p.w.now-c.followingSince)
}

// startProbes sends the probes that are due, and sets a timer for the next.
func (l *linkMonitor) startProbes() {
	p := l.p
	l.started = true
	if p.dead || p.membership.Epoch() == 0 {
		return
	}
	now := p.w.clock()
	probes, next := l.monitor.StartProbes(now, p.metadata.Brokers())
	for _, probe := range probes {
		l.sendProbe(probe)
	}
	if !next.IsZero() && !next.Equal(l.wakeAt) {
		l.wakeAt = next
		p.w.schedule(next.Sub(now), p.broker, needsRunningProcess, "probe due", l.startProbes)
	}
}

func (l *linkMonitor) sendProbe(probe connectivity.Probe) {
	p := l.p
	req := replica.FetchRequest{From: p.id, BrokerEpoch: p.membership.Epoch()}
	encoded := wire.NewWriter(nil)
	req.Layout(encoded.Codec())
	probe.Pad(encoded)
	p.w.checker.linkCounts.probes++
	call := p.w.newCall(p.broker, p.destinationOf(probe.To), "serve", func(v any, err error) {
		got, ok := v.(*fetchResult)
		l.endProbe(probe, err == nil && ok && got.resp.Err() == nil)
	})
	call.requestBytes = len(encoded.Bytes())
	call.start(needsRunningProcess, probe.Timeout, func(q *brokerProcess, respond func(any)) {
		q.admitFetch(p, req, needsRunningProcess, respond, func() { respond(&fetchResult{data: connectivity.Echo(encoded.Bytes())}) })
	})
}

func (l *linkMonitor) endProbe(probe connectivity.Probe, succeeded bool) {
	if change := l.monitor.EndProbe(l.p.w.clock(), probe, succeeded, 0); change != connectivity.Unchanged {
		l.p.w.trace("link", l.p.id, int64(probe.To), int64(change))
	}
	l.startProbes()
}

// stepDownIfCutOff applies rule C32 of package control.
func (p *brokerProcess) stepDownIfCutOff() {
	if !p.controller.ShouldStepDown(p.w.clock(), brokerIDs(p.quorumEngine.Status().Voters)) {
		return
	}
	p.w.schedule(0, p.broker, needsResponsiveDisk, "step down", func() {
		p.runQuorumEngine(func() {
			if p.quorumEngine.StepDown() {
				p.w.trace("stepped down", p.id, 0, 0)
				p.w.checker.onStepDown(p)
			}
		})
	})
}
