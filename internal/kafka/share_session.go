package kafka

import (
	"context"
	"log/slog"
	"math"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition"
)

// A shareSession numbers the requests of a share group's member to this listener, and remembers the partitions that it
// fetches. It ends with the connection that has opened it. Its leases are kept by the group's coordinator.
type shareSession struct {
	key   shareSessionKey
	id    int64
	owner *conn

	// These are guarded by shareSessions.mu.
	weight     int
	epoch      int32     // of the next request
	locksUntil time.Time // the session's locks expire no later than this
	busy       bool      // a request is using the session, and owns the fields below

	partitions []partition.ID
	serial     int64 // of the latest request to the coordinator
	term       int64 // see share.FetchRequest, also for undelivered

	undelivered int64
}

type shareSessionKey struct{ group, member string }

// The special epochs of a share session.
const (
	openShareSession  = 0
	closeShareSession = -1
)

// shareSessionWeight is the memory of a session in units of one partition.
const shareSessionWeight = 10

// shareSessions has the share sessions of a listener.
type shareSessions struct {
	maxWeight int

	mu      sync.Mutex // guards the fields below
	weight  int
	current map[shareSessionKey]*shareSession
	byOwner map[*conn]map[shareSessionKey]*shareSession // includes those that another connection has replaced
}

// begin returns the session for a request with an epoch, or an error code. The caller must call end.
func (ss *shareSessions) begin(c *conn, key shareSessionKey, epoch int32) (*shareSession, int16) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	s := ss.current[key]
	if epoch == openShareSession {
		if s = ss.byOwner[c][key]; s == nil { // otherwise the new session inherits the leases
			if s = ss.add(c, key); s == nil {
				return nil, errcode.ShareSessionLimitReached
			}
		}
	}
	switch {
	case s == nil:
		return nil, errcode.ShareSessionNotFound
	case s.busy || epoch != openShareSession && epoch != closeShareSession && epoch != s.epoch:
		return nil, errcode.InvalidShareSessionEpoch
	case epoch == openShareSession:
		ss.current[key], s.partitions, s.term = s, nil, 0
	}
	s.busy, s.epoch = true, epoch%math.MaxInt32+1
	return s, 0
}

// add returns a new session, or nil at the limit. The caller must hold mu.
func (ss *shareSessions) add(c *conn, key shareSessionKey) *shareSession {
	if ss.weight+shareSessionWeight > ss.maxWeight {
		return nil
	}
	if ss.current == nil {
		ss.current, ss.byOwner = make(map[shareSessionKey]*shareSession), make(map[*conn]map[shareSessionKey]*shareSession)
	}
	if ss.byOwner[c] == nil {
		ss.byOwner[c] = make(map[shareSessionKey]*shareSession)
	}
	s := &shareSession{key: key, id: rand.Int64(), owner: c, weight: shareSessionWeight}
	ss.byOwner[c][key], ss.weight = s, ss.weight+s.weight
	return s
}

// setPartitions replaces the partitions of a session that is in use, unless that would exceed the limit.
func (ss *shareSessions) setPartitions(s *shareSession, ids []partition.ID) bool {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	growth := shareSessionWeight + len(ids) - s.weight
	if ss.weight+growth > ss.maxWeight {
		return false
	}
	s.partitions, s.weight, ss.weight = ids, s.weight+growth, ss.weight+growth
	return true
}

// noteLocks records that a session may have locks until a deadline.
func (ss *shareSessions) noteLocks(s *shareSession, deadline time.Time) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	s.locksUntil = times.Later(s.locksUntil, deadline)
}

// mayHaveLocks reports whether locks could end with a connection.
func (ss *shareSessions) mayHaveLocks(c *conn, now time.Time) bool {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	for _, s := range ss.byOwner[c] {
		if s.busy || now.Before(s.locksUntil) {
			return true
		}
	}
	return false
}

// end follows a request. It removes the session unless keep is true and its connection is open, and reports whether it has.
func (ss *shareSessions) end(s *shareSession, keep bool) (removed bool) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	if s.busy = false; keep && ss.byOwner[s.owner] != nil {
		return false
	}
	ss.remove(s)
	return true
}

func (ss *shareSessions) remove(s *shareSession) {
	if ss.current[s.key] == s {
		delete(ss.current, s.key)
	}
	delete(ss.byOwner[s.owner], s.key)
	ss.weight -= s.weight
}

// disconnect removes and returns the sessions of a connection. It leaves those that are in use to end.
func (ss *shareSessions) disconnect(c *conn) (removed []*shareSession) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	for _, s := range ss.byOwner[c] {
		if !s.busy {
			ss.remove(s)
			removed = append(removed, s)
		}
	}
	delete(ss.byOwner, c)
	return removed
}

// shareReleaseTimeout limits the attempt to release the records of ended sessions. Their leases expire anyway.
const shareReleaseTimeout = 2 * time.Second

// releaseShareSessions makes the records of removed sessions available to other members, even if the listener is closing.
func (c *conn) releaseShareSessions(cause string, sessions ...*shareSession) {
	if len(sessions) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(c.listener.router.Context(), shareReleaseTimeout)
	defer cancel()
	for _, s := range sessions {
		resp, _ := c.listener.forwardShareFetch(ctx, s, share.FetchRequest{Close: true})
		c.warnIfLocksEnded(s, resp.Released, cause)
	}
}

// warnIfLocksEnded logs the locks that a member has lost without closing its session. Clients do not report that, and
// the work is repeated.
func (c *conn) warnIfLocksEnded(s *shareSession, records int, cause string) {
	if records > 0 {
		c.log(slog.LevelWarn, "locks of a share group ended with their session", "group", s.key.group, "member", s.key.member, "records", records, "cause", cause,
			"remedy", "if a running worker closes idle connections, raise its timeout (franz-go: kgo.ConnIdleTimeout) or renew the locks; see docs/kafka/share-groups.md")
	}
}

// forwardShareFetch sends a request of a session to the group's coordinator, and retries it through a failover.
func (l *Listener) forwardShareFetch(ctx context.Context, s *shareSession, req share.FetchRequest) (resp share.FetchResponse, data [][]byte) {
	req.Group, req.Member, req.Session, req.Term = s.key.group, s.key.member, s.id, s.term
	resp.Code = l.retryCoordinatorCall(ctx, func(ctx context.Context) (_ partition.Code, err error) {
		s.serial++
		if req.Serial, req.Undelivered = s.serial, s.undelivered; s.undelivered == 0 {
			s.undelivered = s.serial // until its response arrives
		}
		resp, data, err = l.router.Groups().ShareFetch(ctx, req)
		return resp.Code, err
	})
	if resp.Code == partition.OK {
		s.term, s.undelivered = resp.Term, 0
	}
	return resp, data
}
