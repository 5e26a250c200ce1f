package cluster

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

// If a leader's host drops large packets, batches never arrive. Its followers then have nothing to fetch, and so
// no reason to probe it (rule N1 of package connectivity). The client therefore asks one of them to. The client's
// word decides nothing, because the fault may be its own.

const (
	// singlePacketBytes is the size of a batch that passes any link together with its headers.
	singlePacketBytes = 1000

	suspicionDelay       = time.Second     // for which a batch must be without a response
	minSuspicionInterval = 5 * time.Second // slow acknowledgements are normal on a slow disk or link
)

// callLeaderWithBatch is [Router.call] for a request with one batch.
func (r *Router) callLeaderWithBatch(ctx context.Context, id partition.ID, st partition.State, f transport.Frame) (transport.Frame, error) {
	return r.callLeaderWithBatches(ctx, st.Leader, st.ISR, f, r.sameLeaderEpoch(id, st))
}

// callLeaderWithBatches is [Router.call] for a request with any number of batches. isr is that of one of
// their partitions.
func (r *Router) callLeaderWithBatches(ctx context.Context, leader partition.BrokerID, isr []partition.BrokerID, f transport.Frame, stillLeader func() bool) (transport.Frame, error) {
	if batchBytes(f.Data) <= singlePacketBytes || len(isr) < 2 {
		return r.call(ctx, leader, f, stillLeader)
	}
	overdue := time.AfterFunc(suspicionDelay, func() { r.peers.reportSuspect(leader, isr) })
	got, err := r.call(ctx, leader, f, stillLeader)
	if err == nil || ctx.Err() != nil || errors.Is(err, transport.ErrGone) || !stillLeader() {
		overdue.Stop()
	}
	return got, err
}

func batchBytes(batches [][]byte) (total int) {
	for _, b := range batches {
		total += len(b)
	}
	return total
}

// reportSuspect asks another member of the ISR to probe the leader.
func (m *peerMonitor) reportSuspect(leader partition.BrokerID, isr []partition.BrokerID) {
	if !m.complaints.allow(leader, time.Now()) {
		return
	}
	follower := isr[slices.IndexFunc(isr, func(id partition.BrokerID) bool { return id != leader })]
	ctx, cancel := context.WithTimeout(m.router.ctx, pingTimeout)
	defer cancel()
	ping := protocol.Ping.RequestFrame(protocol.PingRequest{Suspect: leader})
	_, _ = m.router.call(ctx, follower, ping, func() bool { return true }) // the batch's next attempt repeats it
}

// A complaintLimiter limits the rate of reports about each leader. One limit for all would not do: a broken broker
// also delays the leaders that it follows, and a report about one of those could suppress the one that matters.
type complaintLimiter struct {
	mu   sync.Mutex
	last map[partition.BrokerID]time.Time
}

func (l *complaintLimiter) allow(leader partition.BrokerID, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.last[leader]) < minSuspicionInterval {
		return false
	}
	if l.last == nil {
		l.last = make(map[partition.BrokerID]time.Time)
	}
	l.last[leader] = now
	return true
}
