package replicatest

import (
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/identity"
	"github.com/samsalog/samsa/replica/quorum"
)

// This file is the receiver's side of package identity. It takes the place of broker.Server.Handle.

// requirement returns what a call needs from its sender. It corresponds to broker.requirementOf.
func (c *rpcCall) requirement() identity.Requirement {
	switch c.traceLabel {
	case "quorum":
		return identity.Discovery
	case "register":
		return identity.NoDuplicate
	case "heartbeat", "leave":
		return identity.UniqueEpoch
	case "ping", "log ends", "probe":
		return identity.AnyRun
	case "serve", "alter", "discard":
		return identity.RegisteredRun
	}
	return identity.RegisteredAddr
}

// admit calls serve if the request may be handled, and otherwise responds with a rejection.
func (p *brokerProcess) admit(c *rpcCall, needs eventPrecondition, serve func()) {
	need := c.requirement()
	check := func() identity.Verdict {
		if p.w.config.earlierRelease {
			return identity.Admitted
		}
		return identity.Check(p, &c.stamp, need)
	}
	p.awaitVerdict(needs, check, func(v identity.Verdict) func() {
		if !need.Handles(v) {
			p.w.identityCounts.rejected += boolToInt(p.broker != c.w.machineAt(c.destination.addr))
			return func() { c.respondWith(nil, &identity.Rejection{Verdict: v}) }
		}
		if !c.checkAdmission(p) {
			return func() {}
		}
		return serve
	})
}

// awaitVerdict calls decide with the result of check, for which it waits while that is Pending. It
// then runs the function that decide returns. After a wait it does so in a new event, because the
// wait ends in the middle of a metadata change.
func (p *brokerProcess) awaitVerdict(needs eventPrecondition, check func() identity.Verdict, decide func(identity.Verdict) func()) {
	if v := check(); v != identity.Pending {
		decide(v)()
		return
	}
	p.awaitMetadata(identity.RegistrationWait, func(last bool) bool {
		v := check()
		if v == identity.Pending && !last {
			return false
		}
		p.w.schedule(0, p.broker, needs, "verdict", decide(v))
		return true
	})
}

// Identity implements [identity.Receiver].
func (p *brokerProcess) Identity() (partition.UUID, partition.BrokerID, identity.Digest) {
	return p.quorumEngine.Status().Cluster, p.id, p.sender.Addr
}

// Registration implements [identity.Receiver].
func (p *brokerProcess) Registration(id partition.BrokerID) (partition.Broker, log.Offset) {
	b, _ := p.metadata.Broker(id)
	b.Addr = p.addresses.Addr(b)
	return b, p.metadata.Offset()
}

// IsConnectedVoter implements [identity.Receiver].
func (p *brokerProcess) IsConnectedVoter() bool {
	return p.isVoter() && p.quorumEngine.Status().Leader != partition.NoBroker && p.w.now < p.leaseExpiry
}

// isVoter reports whether the process takes part in the quorum's elections.
func (p *brokerProcess) isVoter() bool {
	role := p.quorumEngine.Status().Role
	return role == quorum.Follower || role == quorum.Candidate || role == quorum.Leader
}
