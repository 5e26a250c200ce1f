package node

import (
	"sync"
	"time"

	"github.com/samsalog/samsa/partition"
)

const (
	// latencyLifetime is the age at which a broker's latency is measured again, even if it is not needed for a
	// confirmation. Otherwise a broker that was slow once would never be preferred again.
	latencyLifetime = 10 * time.Second

	// unreachableLatency ranks a broker behind all that respond.
	unreachableLatency = time.Hour
)

// peerLatencies holds the duration of the latest poll of each broker. It is safe for concurrent use.
type peerLatencies struct {
	mu       sync.Mutex
	byBroker map[partition.BrokerID]peerLatency
}

type peerLatency struct {
	took     time.Duration // by the last poll that has ended
	sentAt   time.Time     // of the latest poll
	inFlight bool
}

// measure records the start of a broker's only poll in flight. The caller must call end with its result.
func (p *peerLatencies) measure(to partition.BrokerID) (end func(error)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byBroker == nil {
		p.byBroker = make(map[partition.BrokerID]peerLatency)
	}
	sentAt := time.Now()
	p.byBroker[to] = peerLatency{took: p.byBroker[to].took, sentAt: sentAt, inFlight: true}
	return func(err error) {
		took := time.Since(sentAt)
		if err != nil {
			took = unreachableLatency
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		p.byBroker[to] = peerLatency{took: took, sentAt: sentAt}
	}
}

// expected returns the likely duration of the next poll, which is zero for a broker that was never polled. An
// overdue poll counts before it has timed out.
func (p *peerLatencies) expected(id partition.BrokerID) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	latency := p.byBroker[id]
	if latency.inFlight {
		return max(latency.took, time.Since(latency.sentAt))
	}
	return latency.took
}

// isOutdated reports whether a broker should be polled to measure its latency.
func (p *peerLatencies) isOutdated(id partition.BrokerID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	latency := p.byBroker[id]
	return !latency.inFlight && time.Since(latency.sentAt) >= latencyLifetime
}
