package table

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/partition"
)

// registerTestHooks lets package samsatest wait for the table and its watchers, if the client belongs
// to a test cluster.
func (t *Table) registerTestHooks() (unregister func()) {
	hooks := t.router.TestHooks()
	if hooks == nil {
		return func() {}
	}
	t.observed = true
	syncStable := func(ctx context.Context) error { return t.syncTo(ctx, partition.InfoResponse.Stable) }
	return hooks.Tables.Add(testhook.Table{Topic: t.name, Sync: syncStable, BusyWatchers: t.busyWatchers, AdvanceClock: t.clock.advance})
}

// A tombstoneClock measures the time in which tombstones expire. Package samsatest advances it when
// it makes them expire early.
type tombstoneClock struct{ ahead atomic.Int64 }

func (c *tombstoneClock) now() time.Time { return time.Now().Add(time.Duration(c.ahead.Load())) }

func (c *tombstoneClock) advance(d time.Duration) { c.ahead.Add(int64(d)) }

// watcherGoroutine returns the ID of the calling goroutine, or 0 outside a test cluster.
func (v *view) watcherGoroutine() int64 {
	if !v.observed {
		return 0
	}
	return testhook.GoroutineID()
}

func (v *view) busyWatchers() (goroutines []int64) {
	v.mu.Lock() // a watcher changes its state under the read lock
	defer v.mu.Unlock()
	for w := range v.watchers {
		if !w.waiting || w.queue.Len() > 0 {
			goroutines = append(goroutines, w.goroutine)
		}
	}
	return goroutines
}
