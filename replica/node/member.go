package node

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition/pace"
	"github.com/samsalog/samsa/replica/datadir"
	"github.com/samsalog/samsa/replica/member"
)

// membership keeps this broker registered with the controller and sends its heartbeats. These
// report whether the broker wants to stop, and whether its disk is full or unresponsive.
type membership struct {
	*core
	dir   *datadir.Dir
	space *log.Space
	roles *roleTracker
	disk  *watchedFS // tracks no calls if the file system is in memory

	lease atomic.Pointer[time.Time] // when the lease expires; nil before the controller's first response

	// metadataCache.mu guards the fields below.
	status               *member.Member
	commitPace           pace.Pace          // adaptive timeout for callAndAwaitCommit
	cancelHeartbeat      context.CancelFunc // cancels the heartbeat in flight
	heartbeatInterrupted bool               // that heartbeat was canceled, so the next is sent at once
}

func newMembership(c *core, dir *datadir.Dir, space *log.Space, watch *watchedFS, roles *roleTracker) *membership {
	return &membership{
		core: c, dir: dir, space: space, disk: watch, roles: roles,
		commitPace: pace.New(pace.OneBatch, 2*c.cfg.CallTimeout), status: member.New(c.self, c.cfg.ReplicaLag),
	}
}
