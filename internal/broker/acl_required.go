package broker

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
)

// This file implements Config.RequireACLs. The broker's own enforcement depends on nothing in the metadata, so it
// holds from the first request. The cluster's switch is for the other brokers, for dialled listeners and for backups.

const requireACLsSetting = "-require-acls, SAMSA_REQUIRE_ACLS or Config.RequireACLs"

// A requiredPolicy derives the policy of a broker with Config.RequireACLs from the stored one. It caches the
// result, because callers detect a change of the ACLs by comparing pointers.
type requiredPolicy struct {
	last atomic.Pointer[derivedPolicy]
}

type derivedPolicy struct{ stored, enforced *acl.Policy }

func (r *requiredPolicy) enforce(stored *acl.Policy) *acl.Policy {
	if stored.Enforced() {
		return stored
	}
	last := r.last.Load()
	if last == nil || last.stored != stored {
		last = &derivedPolicy{stored, stored.Apply(acl.Change{Enforce: new(true)})}
		r.last.Store(last)
	}
	return last.enforced
}

const switchRetryInterval = 10 * time.Second

// keepEnforcementOn switches the cluster's enforcement on whenever it is off, until ctx ends. That can recur,
// because a controller does not hear of the setting from a broker that is down, or if it runs release 0.4.0.
func (s *Server) keepEnforcementOn(ctx context.Context) {
	router, logged := s.cfg.Groups.peers, ""
	isOff := func() bool {
		stored, caughtUp := s.cfg.Node.ACLs()
		return caughtUp && !stored.Enforced()
	}
	for router.WaitUntil(ctx, isOff) == nil {
		switch err := router.ACLs().Change(ctx, acl.Change{Enforce: new(true)}); {
		case err == nil:
			logged = ""
			s.router.Logger.Info("ACL enforcement switched on, because this broker requires it", "broker", s.cfg.ID)
			if !isOff() {
				continue
			}
		case ctx.Err() == nil && err.Error() != logged:
			logged = err.Error()
			s.router.Logger.Error("ACLs are not enforced on the brokers that do not require them", "broker", s.cfg.ID, "error", err,
				"remedy", "fix that cause; this broker enforces them, and keeps trying to switch them on for the cluster")
		}
		if !sleep.For(ctx, switchRetryInterval) {
			return
		}
	}
}

// brokerRequiringACLs returns a running broker that has Config.RequireACLs, or NoBroker.
func (s *Server) brokerRequiringACLs(ctx context.Context) partition.BrokerID {
	if s.cfg.RequireACLs {
		return s.cfg.ID
	}
	return s.cfg.Groups.peers.ACLs().BrokerRequiringACLs(ctx)
}

// enforcementIsPending reports whether a broker requires ACLs, but has not yet switched them on for the cluster.
func (s *Server) enforcementIsPending(ctx context.Context) bool {
	stored, _ := s.cfg.Node.ACLs()
	return !stored.Enforced() && s.brokerRequiringACLs(ctx) != partition.NoBroker
}

// awaitsRestoredACLs reports whether a recovery from a backup may be about to replace an empty policy. Clients
// must retry until then, because they give up after a denial.
func (s *Server) awaitsRestoredACLs(policy *acl.Policy) bool {
	return s.cfg.RequireACLs && s.topicCreationHolds.Load() > 0 && policy.IsEmpty()
}
