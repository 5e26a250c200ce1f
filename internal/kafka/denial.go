package kafka

import (
	"hash/maphash"
	"log/slog"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition/acl"
)

const (
	// maxDenialMessages limits the error messages about missing ACLs in one response, because each is
	// far larger than the part of the request that causes it.
	maxDenialMessages = 100

	// In each denialLogInterval, a listener logs up to maxLoggedDenials distinct denials, once each.
	denialLogInterval = time.Minute
	maxLoggedDenials  = 20
)

// denialCode returns the error code for a client that lacks p.
func (p permission) denialCode() int16 {
	switch p.resource.Type {
	case acl.Topic:
		return errcode.TopicAuthorizationFailed
	case acl.Group:
		return errcode.GroupAuthorizationFailed
	case acl.TransactionalID:
		return errcode.TransactionalIDAuthFailed
	default:
		return errcode.ClusterAuthorizationFailed
	}
}

// deny returns the error code and message for a client that lacks p.
func (c *conn) deny(p permission) (int16, *string) { return p.denialCode(), c.denialMessage(p) }

// denialMessage returns an error message that names the missing ACL, or nil if the ACLs grant p.
func (c *conn) denialMessage(p permission) *string {
	if c.aclAllows(p) || c.denialMessages.Add(1) > maxDenialMessages {
		return nil
	}
	return new(c.aclError(p).Error())
}

// logDenial logs a missing ACL. Most responses have no error message, so only the log can name it.
func (c *conn) logDenial(missing permission, explain func(permission) error) {
	if c.listener.loggedDenials.add(denial{c.caller.Principal, missing}, time.Now()) {
		c.log(slog.LevelWarn, "Kafka request denied", "error", explain(missing))
	}
}

type denial struct {
	principal string
	missing   permission
}

// loggedDenials holds the denials of the current denialLogInterval. The zero value is ready to use.
type loggedDenials struct {
	mu     sync.Mutex
	since  time.Time
	seed   maphash.Seed
	hashes map[uint64]bool // a name could be as large as a request
}

// add reports whether d should be logged.
func (l *loggedDenials) add(d denial, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.since) >= denialLogInterval {
		l.since, l.seed, l.hashes = now, maphash.MakeSeed(), make(map[uint64]bool)
	}
	hash := maphash.Comparable(l.seed, d)
	if l.hashes[hash] || len(l.hashes) == maxLoggedDenials {
		return false
	}
	l.hashes[hash] = true
	return true
}
