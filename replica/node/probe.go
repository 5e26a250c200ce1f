package node

import (
	"context"
	"errors"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
)

// A pending heartbeat also serves as a failure detector. If its connection breaks, the controller
// probes the broker, and fences it at once if it is down.

// holdHeartbeat delays the response to a heartbeat for HeartbeatInterval, and probes the broker if
// the connection breaks meanwhile.
func (d *controllerRunner) holdHeartbeat(ctx context.Context, req control.HeartbeatRequest) {
	timer := time.NewTimer(d.cfg.HeartbeatInterval)
	defer timer.Stop()
	_, elected := d.quorum.Watch()
	broken := false
	select {
	case <-timer.C:
	case <-elected: // the controller may have changed
	case <-d.ctx.Done():
		return
	case <-ctx.Done():
		broken = true
	}
	b, ok := d.Broker(req.Broker)
	switch {
	case !ok || b.Epoch != req.Epoch || d.ctx.Err() != nil:
	case broken:
		d.workers.Go(func() { d.probe(b) })
	default:
		d.expectHeartbeat(b)
	}
}

// expectHeartbeat probes a broker unless its next heartbeat, which should follow at once, arrives
// within CallTimeout. The broker may have died between two heartbeats.
func (d *controllerRunner) expectHeartbeat(b partition.Broker) {
	seen := d.lastHeartbeat(b.ID)
	time.AfterFunc(d.cfg.CallTimeout, func() {
		if d.lastHeartbeat(b.ID).Equal(seen) && d.ctx.Err() == nil {
			d.workers.Go(func() { d.probe(b) })
		}
	})
}

// lastHeartbeat returns when the controller last received a heartbeat from a broker.
func (d *controllerRunner) lastHeartbeat(id partition.BrokerID) time.Time {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.control.Heard(id)
}

// probe checks whether a broker whose connection broke is still running, and has it fenced if not.
// A timeout proves nothing, and is left to the session timeout. A proxy may briefly accept and then
// break connections to a dead broker, so the probe is retried for a while. The controller's own
// broker is never probed, because it is running even if a busy machine delays its heartbeat.
func (d *controllerRunner) probe(b partition.Broker) {
	if b.ID == d.self {
		return
	}
	for _, pause := range []time.Duration{0, 10, 20, 40, 80, 160} {
		if pause > 0 && !sleep(d.ctx, pause*time.Millisecond) {
			return
		}
		err := d.ping(d.ctx, b.Addr, d.cfg.CallTimeout)
		switch {
		case errors.Is(err, ErrUnreachable):
			d.logger.Info("broker disappeared", "broker", b.ID, "epoch", b.Epoch)
			d.submit(control.Broken{Broker: b.ID, Epoch: b.Epoch})
			return
		case err == nil, errors.Is(err, context.DeadlineExceeded), d.ctx.Err() != nil:
			return
		}
	}
}
