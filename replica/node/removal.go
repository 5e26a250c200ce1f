package node

import (
	"context"
	"errors"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/removal"
	"github.com/samsalog/samsa/replica/internal/diskspace"
)

const (
	// quickRemovalTimeout is how long a deletion waits for its files. A small one thus frees its space and its
	// directory's name before it takes effect for the caller, and so does any on a test's instant disk.
	quickRemovalTimeout = 100 * time.Millisecond
	// removalRetryInterval is the time after which a failed removal is repeated.
	removalRetryInterval = 10 * time.Second
)

// deferRemovals makes the broker remove the files of deleted records in the background, unless it is in memory.
func (c *sharedNodeState) deferRemovals() {
	if reserve, ok := c.cfg.FS.(*diskspace.Reserve); ok && !c.flushEveryAppend {
		c.removals = removal.NewQueue(c.handleRemovalError)
		reserve.Removals = c.removals
	}
}

func (c *sharedNodeState) handleRemovalError(dir string, err error) {
	if errors.Is(err, log.ErrFailed) {
		c.stopOnDiskFailure(err)
		return
	}
	c.logger.Warn("deleted records not removed from the disk; tried again", "broker", c.self, "dir", dir, "error", err)
}

// runRemovalLoop removes the queued files until the node stops.
func (c *sharedNodeState) runRemovalLoop() {
	if c.removals == nil {
		return
	}
	var retry <-chan time.Time
	for {
		c.removals.RemoveWhile(func() bool { return c.ctx.Err() == nil })
		if retry == nil && c.removals.HasFailed() {
			retry = time.After(removalRetryInterval)
		}
		select {
		case <-c.removals.Changed():
		case <-retry:
			retry = nil
			c.removals.Retry()
		case <-c.ctx.Done():
			return
		}
	}
}

// awaitQuickRemovals waits until the queued files are gone, for at most quickRemovalTimeout. After a timeout,
// nobody waits again until the queue has been empty.
func (c *sharedNodeState) awaitQuickRemovals() {
	idle := c.removals.Idle()
	if !c.removals.HasReady() || c.slowRemovals.Load() == idle {
		return
	}
	select {
	case <-idle:
	case <-time.After(quickRemovalTimeout):
		c.slowRemovals.Store(idle)
	case <-c.ctx.Done():
	}
}

// lacksSpace reports whether the disk is short of space even without the files of deleted records.
func (j *logMaintainer) lacksSpace() (short bool) {
	j.removals.RemoveWhile(func() bool {
		short = j.ctx.Err() == nil && j.diskSpace.Shortage() > 0
		return short
	})
	return short
}

// FinishRemovals removes queued files once [Node.Run] has returned, until ctx ends or the time for the cleanup of a
// stop is up. That counts from cleanupBegan. The next start removes the rest.
func (n *Node) FinishRemovals(ctx context.Context, cleanupBegan time.Time) {
	n.removals.RemoveWhile(func() bool {
		return ctx.Err() == nil && !n.failed.Load() && time.Since(cleanupBegan) < finishCleanupTimeout
	})
	if !n.failed.Load() && !n.removals.IsEmpty() {
		n.logger.Warn("broker stopped before the files of deleted records were removed; its next start continues", "broker", n.self,
			"remedy", "if they must leave the disk now, keep the program running longer")
	}
}
