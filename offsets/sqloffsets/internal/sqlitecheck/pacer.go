package sqlitecheck

import (
	"context"
	"database/sql"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/base/sleep"
)

const (
	// writerPause exceeds the longest sleep of SQLite's busy handler, which is 100 ms.
	writerPause = 110 * time.Millisecond

	// maxBurst is the time between two pauses. It is shorter while another connection of the pool
	// is in use, which may be a waiting writer.
	maxBurst          = 2 * time.Second
	maxContendedBurst = 500 * time.Millisecond
)

// A Pacer inserts pauses into a series of write transactions. SQLite's writers poll for its lock
// instead of queuing, so they would starve otherwise. The zero value is ready for concurrent use.
type Pacer struct {
	mu         sync.Mutex // guards the fields below
	burstStart time.Time
	lastEnd    time.Time
}

// Wait precedes a transaction on db. It returns early if ctx ends.
func (p *Pacer) Wait(ctx context.Context, db *sql.DB) {
	if pause := p.pause(time.Now(), db.Stats()); pause > 0 {
		sleep.For(ctx, pause)
	}
}

// Done follows a transaction.
func (p *Pacer) Done() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lastEnd = time.Now()
}

func (p *Pacer) pause(now time.Time, pool sql.DBStats) time.Duration {
	if pool.MaxOpenConnections == 1 { // the writers wait in the pool
		return 0
	}
	limit := maxBurst
	if pool.InUse > 0 {
		limit = maxContendedBurst
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case now.Sub(p.lastEnd) >= writerPause:
		p.burstStart = now
	case now.Sub(p.burstStart) >= limit:
		p.burstStart = p.lastEnd.Add(writerPause)
	}
	return max(p.burstStart.Sub(now), 0)
}
