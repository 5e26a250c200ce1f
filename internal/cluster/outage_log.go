package cluster

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/partition"
)

const (
	// outageCheckInterval is the time between checks while an outage is suspected.
	outageCheckInterval = time.Second

	// outageWarningDelay is long enough for an election or a quick restart to pass without a warning.
	outageWarningDelay = 10 * time.Second
)

// An outageLog reports the outages that stall a client's consumers and tables, which retry without
// returning an error. It warns once about each unreachable broker, and once about all other causes,
// until no outage is left. It has no timer while the cluster is healthy and its metadata does not change.
type outageLog struct {
	mu      sync.Mutex // guards the fields in this block
	readers map[*OutageWatch]struct{}
	timer   *time.Timer // nil unless a check is scheduled or running
	recheck bool        // a check was requested since the last one began

	// Only the running check uses these fields. NoBroker stands for the outages of no single broker.
	firstSeen map[partition.BrokerID]time.Time
	warned    map[partition.BrokerID]bool
	began     time.Time // of the first outage in warned
}

// An OutageWatch stands for one consumer or table in its client's outage log.
type OutageWatch struct {
	router       *Router
	dependencies func() Dependencies
}

// WatchOutages logs lasting outages of a reader's dependencies, until the result is stopped. It calls deps on
// another goroutine.
func (r *Router) WatchOutages(deps func() Dependencies) *OutageWatch {
	w := &OutageWatch{router: r, dependencies: deps}
	l := &r.peers.outageLog
	l.mu.Lock()
	if l.readers == nil {
		l.readers = make(map[*OutageWatch]struct{})
	}
	l.readers[w] = struct{}{}
	l.mu.Unlock()
	r.peers.scheduleOutageCheck()
	return w
}

// Explain is [Router.Explain] with the reader's dependencies.
func (w *OutageWatch) Explain(ctx context.Context, err error) error {
	return w.router.Explain(ctx, err, w.dependencies())
}

// Stop ends the watch. Calling it again has no effect.
func (w *OutageWatch) Stop() {
	l := &w.router.peers.outageLog
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.readers, w)
}

// scheduleOutageCheck must be called after each event that may begin an outage.
func (m *peerMonitor) scheduleOutageCheck() {
	l := &m.outageLog
	l.mu.Lock()
	defer l.mu.Unlock()
	l.recheck = true
	if l.timer == nil && len(l.readers) > 0 {
		l.timer = time.AfterFunc(outageCheckInterval, m.startOutageCheck)
	}
}

func (m *peerMonitor) startOutageCheck() {
	r := m.router
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ctx.Err() == nil {
		r.goroutines.Go(m.checkOutages)
	}
}

func (m *peerMonitor) checkOutages() {
	l := &m.outageLog
	l.mu.Lock()
	l.recheck = false
	readers := slices.Collect(maps.Keys(l.readers))
	l.mu.Unlock()

	current := make(map[partition.BrokerID]outage)
	for _, w := range readers {
		for o := range m.router.outages(w.dependencies()) {
			if _, seen := current[o.broker.ID]; !seen && !o.allowsReads {
				current[o.broker.ID] = o
			}
		}
	}
	if len(readers) == 0 {
		l.warned = nil // closing the readers is no recovery
	}
	m.logOutageChanges(current, time.Now())

	l.mu.Lock()
	defer l.mu.Unlock()
	if l.recheck || len(current) > 0 {
		l.timer.Reset(outageCheckInterval)
	} else {
		l.timer = nil
	}
}

func (m *peerMonitor) logOutageChanges(current map[partition.BrokerID]outage, now time.Time) {
	l := &m.outageLog
	if len(current) == 0 && len(l.warned) > 0 {
		m.router.Logger.Info("consumers no longer wait for a broker", "waited", now.Sub(l.began))
		l.warned = nil
	}
	firstSeen := make(map[partition.BrokerID]time.Time)
	for _, id := range slices.Sorted(maps.Keys(current)) {
		since, seen := l.firstSeen[id]
		if !seen {
			since = now
		}
		firstSeen[id] = since
		if l.warned[id] || now.Sub(since) < outageWarningDelay {
			continue
		}
		if l.warned == nil {
			l.warned = make(map[partition.BrokerID]bool)
			l.began = since
		}
		l.warned[id] = true
		o := current[id]
		m.router.Logger.Warn("consumers wait for a broker; they keep trying", "broker", id, "address", o.broker.Addr, "error", o.text)
	}
	l.firstSeen = firstSeen
}
