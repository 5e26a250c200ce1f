package page

import (
	"context"
	"sync"
	"time"

	"github.com/samsalog/samsa"
)

const (
	// refreshInterval is how often page.js refreshes a view.
	refreshInterval = 2 * time.Second
	// maxSnapshotWait is how long a request waits for a new snapshot if it can show an older one.
	maxSnapshotWait = 2 * time.Second

	// The cost of a snapshot counts partitions, and groupCost for each group.
	groupCost        = 10
	smallClusterCost = 200  // below this, every page load collects a snapshot
	costPerSecond    = 2000 // limits the rate at which a large cluster is checked
)

// A snapshotCache shares snapshots between all requests, and collects at most one at a time. Between
// requests it keeps collecting for the charts, until samplingPeriod after the last request. It uses
// a timer instead of a long-lived goroutine, so the handler needs no Close method.
type snapshotCache struct {
	client      *samsa.Client
	showRecords bool

	mu          sync.Mutex    // guards the fields below
	latest      *snapshot     // nil until the first request, and again after sampling has stopped
	started     int           // number of collections that have started
	finished    int           // number of collections that have finished; the last one produced latest
	outdated    int           // collections up to this number started before the last action
	done        chan struct{} // closed when the running collection ends; nil if there is none
	lastRequest time.Time
	sampler     *time.Timer
}

// get returns a recent snapshot. If the cluster is too slow to provide one, it returns an older
// snapshot and sets delayed.
func (c *snapshotCache) get(ctx context.Context, isRefresh bool) (s *snapshot, delayed bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastRequest = time.Now()
	needed := max(c.oldestAcceptable(isRefresh), c.outdated+1)
	if c.latest != nil && c.latest.slow() && c.finished > c.outdated { // waiting would be in vain again
		if c.finished < needed {
			c.startLocked()
		}
		return c.latest, true, nil
	}
	wait := ctx
	if c.latest != nil {
		var cancel context.CancelFunc
		wait, cancel = context.WithTimeout(ctx, maxSnapshotWait)
		defer cancel()
	}
	for c.finished < needed && wait.Err() == nil {
		done := c.startLocked()
		c.mu.Unlock()
		select {
		case <-done:
		case <-wait.Done():
		}
		c.mu.Lock()
	}
	if c.latest == nil {
		return nil, false, wait.Err()
	}
	return c.latest, c.finished < needed, nil
}

// oldestAcceptable returns the number of the oldest collection that may serve a request. A person
// who loads the page of a small cluster sees every change that was made before.
func (c *snapshotCache) oldestAcceptable(isRefresh bool) int {
	switch {
	case c.latest == nil:
		return c.finished + 1
	case !isRefresh && c.latest.cost() < smallClusterCost:
		return c.started + 1
	case time.Since(c.latest.finishedAt) < c.latest.lifetime():
		return c.finished
	}
	return c.finished + 1
}

// invalidate makes later requests wait for a snapshot that is started after this call.
func (c *snapshotCache) invalidate() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.outdated = c.started
}

// startLocked starts a collection unless one is running, and returns a channel that is closed when
// it ends. The collection does not depend on any request, because it serves all of them.
func (c *snapshotCache) startLocked() <-chan struct{} {
	if c.done != nil {
		return c.done
	}
	if c.sampler != nil {
		c.sampler.Stop()
	}
	c.started++
	c.done = make(chan struct{})
	previous := c.latest
	go func() {
		s := collectSnapshot(c.client, previous)
		if !c.showRecords {
			hideHandlerErrors(s.Problems)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		close(c.done)
		c.latest, c.finished, c.done = s, c.started, nil
		c.sampler = time.AfterFunc(max(sampleInterval, s.lifetime()), c.sample)
	}()
	return c.done
}

// sample collects a snapshot for the charts, or frees them if nobody is going to look.
func (c *snapshotCache) sample() {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.done != nil || c.latest == nil: // a request has overtaken the timer
	case c.latest.clientClosed || time.Since(c.lastRequest) > samplingPeriod:
		c.latest = nil
	default:
		c.startLocked()
	}
}

func (s *snapshot) cost() int {
	cost := groupCost * len(s.Groups)
	for _, t := range s.Topics {
		cost += len(t.Partitions)
	}
	return cost
}

// lifetime returns how long s serves as the current state.
func (s *snapshot) lifetime() time.Duration {
	return max(refreshInterval, time.Duration(s.cost())*time.Second/costPerSecond)
}

func (s *snapshot) slow() bool { return s.finishedAt.Sub(s.Time) > maxSnapshotWait }
