package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

// A peerMonitor has all of a client's failure detectors. They explain errors, end lost requests and alert
// followers, but never choose a broker: only the metadata does. It is safe for concurrent use.
type peerMonitor struct {
	router *Router

	reachability reachability
	lossDetector lossDetector
	complaints   complaintLimiter
	outageLog    outageLog
}

// call sends a frame, and records what its outcome says about the broker's reachability.
func (m *peerMonitor) call(ctx context.Context, b partition.Broker, f transport.Frame, maxWait time.Duration) (transport.Frame, error) {
	send := m.router.callBroker
	if b.ID == m.router.LocalBroker {
		return send(ctx, b, f)
	}
	number := m.reachability.begin(b.ID, pendingRequest{sent: time.Now(), maxWait: maxWait, poll: idle.PollOf(ctx)})
	// A ping may overtake a member's heartbeat, which the coordinator holds. A needless retry could cost the lease.
	if m.router.Silence == 0 && maxWait != unknownWait && m.reachability.countedSilence(b.ID) >= longSilence {
		send = m.lossDetector.call
	}
	got, err := send(ctx, b, f)
	suspect := m.reachability.end(b.ID, number, time.Now(), err, ctx.Err() != nil)
	if suspect {
		m.scheduleOutageCheck()
	}
	return got, err
}

// outageOf reports whether a broker is unreachable. For idle, see [reachability.isSilent].
func (m *peerMonitor) outageOf(id partition.BrokerID, idle bool) (outage, bool) {
	now := time.Now()
	failure := m.reachability.failure(id, now)
	if failure == nil && (!m.reachability.isSilent(id, now, idle) || m.router.IsKafka()) { // Kafka holds a member's request for a whole rebalance
		return outage{}, false
	}
	b, _ := m.router.View.Broker(id)
	b.ID = id
	if failure == nil { // the broker may also be holding the request, so the text claims no more than is known
		return outage{text: fmt.Sprintf("broker %d at %q has not responded", id, b.Addr), broker: b}, true
	}
	return outage{text: fmt.Sprintf("cannot reach broker %d at %q: %v", id, b.Addr, failure), broker: b, failure: failure}, true
}
