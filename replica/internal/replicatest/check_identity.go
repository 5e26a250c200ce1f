package replicatest

import (
	"bytes"
	"slices"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/identity"
)

// These checks know which processes are really at both ends of a call, and read no stamps. If the
// rules let a request cross between clusters by design, the request is counted and dropped, so that
// the other invariants still apply to the rest of the run.

// identityCounts measures the activity of the address faults.
type identityCounts struct {
	moves, unrelatedClusters, copies int
	rejected                         int // requests that a wrong process has rejected
	declinedInvitations              int
	unprotected                      [gapCount]int
}

// A gap is a case in which a request is known to be admitted by the wrong cluster.
type gap int

const (
	gapNoCluster        gap = iota // the sender or the receiver has not joined a cluster yet
	gapUnregisteredAddr            // a quorum message and a stale name, for an address that the sender's metadata lacks
	gapLeaderless                  // a broker of the original has accepted an invitation
	gapOmittedVoter                // Voters omits the receiver, and rule A4 does not apply at the moment
	gapReplacedDisk                // Voters omits the receiver, and the sender's original has a new disk
	gapEarlierCopy                 // the copy is of an earlier release, and rule A3 does not apply
	gapSoleFounder                 // an invitation reaches the sole voter of another cluster that has the same name
	gapCount
)

// drop records an unprotected request, and returns false.
func (w *World) drop(g gap, label string) bool {
	w.identityCounts.unprotected[g]++
	w.logDiagnostic("unprotected request (%s) of gap %d is dropped", label, g)
	return false
}

// isForeignAddr reports whether only the other cluster has an address.
func (w *World) isForeignAddr(addr string) bool {
	return w.other != nil && w.machineAt(addr) == nil && w.other.machineAt(addr) != nil
}

// checkDestination checks the address of a call that is about to be sent (I52, I53).
func (c *rpcCall) checkDestination() {
	w, p, to := c.w, c.origin, c.destination
	if w.other == nil && len(w.network.staleNames) == 0 {
		return
	}
	c.originHadCluster = p.hasCluster()
	c.toRegisteredAddr = slices.ContainsFunc(p.metadata.Brokers(), func(b partition.Broker) bool { return b.Addr == to.addr })
	if !w.isForeignAddr(to.addr) {
		return
	}
	isQuorum := c.requirement() == identity.Discovery
	switch {
	case w.copyPlan == nil:
		if !isQuorum || !p.invitations.mayFollowCopy {
			w.reportViolation("I53", "broker %d calls the copy at %q (%s), although it has not lost its own voters", p.id, to.addr, c.traceLabel)
		}
	case w.config.earlierRelease:
	case to.isInvitation:
		if p.invitations.mustGiveUp[to.id] {
			w.reportViolation("I53", "broker %d keeps inviting the original's broker %d, which has long declined", p.id, to.id)
		}
	case isQuorum && !w.isListed(to.id):
	default:
		w.reportViolation("I52", "broker %d uses or hands out the original's address %q (%s)", p.id, to.addr, c.traceLabel)
	}
}

// checkAdmission checks a request that p has admitted (I49 to I51). It returns false if the request
// must be dropped.
func (c *rpcCall) checkAdmission(p *brokerProcess) bool {
	w, need := c.w, c.requirement()
	switch {
	case p.broker == w.machineAt(c.destination.addr):
		isFetch := c.traceLabel == "serve" // see checkFetchAdmission
		if need == identity.RegisteredRun && !isFetch && !c.isLocal() && !w.config.earlierRelease {
			p.checkSenderIsRegistered(c.origin, c.traceLabel)
		}
		return true
	case p.w == w:
		if need == identity.Discovery && !c.toRegisteredAddr {
			return true // the quorum checks the receiver itself
		}
	case w.isForeignAddr(c.destination.addr):
		return c.checkAdmissionAtForeignAddr(p)
	case w.copyPlan != nil || p.w.copyPlan != nil:
		if need == identity.Discovery && !c.toRegisteredAddr {
			return w.drop(gapUnregisteredAddr, c.traceLabel)
		}
	case !c.originHadCluster || !p.hasCluster():
		return w.drop(gapNoCluster, c.traceLabel)
	case c.destination.isInvitation && c.destination.addr == p.broker.addr && len(w.config.voters) == 1:
		return w.drop(gapSoleFounder, c.traceLabel)
	case need == identity.Discovery && (!c.toRegisteredAddr || c.destination.addr == p.broker.addr):
		return true // the quorum checks the cluster itself
	}
	w.reportViolation("I49", "a request (%s) for broker %d at %q is handled by broker %d at %q (same cluster: %t)",
		c.traceLabel, c.destination.id, c.destination.addr, p.id, p.broker.addr, p.w == w)
	return false
}

// checkAdmissionAtForeignAddr is checkAdmission for the calls that checkDestination lets cross.
func (c *rpcCall) checkAdmissionAtForeignAddr(p *brokerProcess) bool {
	w := c.w
	switch {
	case w.copyPlan == nil:
		return w.drop(gapLeaderless, c.traceLabel)
	case c.destination.isInvitation:
		p.onInvitedByCopy()
		return true
	case w.config.earlierRelease:
		return c.traceLabel == "serve" || w.drop(gapEarlierCopy, c.traceLabel)
	}
	original, ok := p.metadata.Broker(c.origin.id)
	if ok && original.Directory != c.origin.dir.ID() {
		return w.drop(gapReplacedDisk, c.traceLabel)
	}
	if ok && !original.Fenced && p.IsConnectedVoter() {
		w.reportViolation("I51", "voter %d handles a quorum message from a copy of broker %d, which runs unfenced", p.id, original.ID)
	}
	return w.drop(gapOmittedVoter, c.traceLabel)
}

// checkFetchAdmission is like checkAdmission, for a fetch that has also passed rule A3.
func (p *brokerProcess) checkFetchAdmission(follower *brokerProcess, req *replica.FetchRequest) bool {
	if registered, _ := p.metadata.Broker(req.From); follower.w != p.w && registered.Epoch == req.BrokerEpoch {
		return p.w.drop(gapEarlierCopy, "serve")
	}
	p.checkSenderIsRegistered(follower, "serve")
	return true
}

func (p *brokerProcess) checkSenderIsRegistered(sender *brokerProcess, label string) {
	if registered, _ := p.metadata.Broker(sender.id); registered.Incarnation != sender.incarnationID {
		p.w.reportViolation("I50", "broker %d handles a request (%s) from a process with ID %d at %q, which is not the registered one",
			p.id, label, sender.id, sender.broker.addr)
	}
}

// checkOriginalsFencedFirst checks that a copy never has unfenced brokers of both clusters (I52).
func (o *invariantChecker) checkOriginalsFencedFirst() {
	if o.w.copyPlan == nil || o.w.config.earlierRelease {
		return
	}
	var own, inherited int
	for _, b := range o.metadata.Brokers() {
		inherited += boolToInt(!b.Fenced && o.w.isForeignAddr(b.Addr))
		own += boolToInt(!b.Fenced && !o.w.isForeignAddr(b.Addr))
	}
	if own > 0 && inherited > 0 {
		o.w.reportViolation("I52", "a broker is unfenced before %d brokers of the original are fenced", inherited)
	}
}

func (p *brokerProcess) hasCluster() bool { return p.quorumEngine.Status().Cluster != partition.UUID{} }

// The quorum exports no kinds of message, so the checker recognizes three by their first bytes.
var (
	observerUpdatePrefix = []byte{1, 8, 0}
	invitationPrefix     = []byte{1, 8, 1}
	declinedAck          = []byte{1, 3, 2}
)

// The periods of rule A7 are five and three election timeouts. A broker measures them in whole ticks
// and invitations, so these are off by one.
const (
	minLeaderlessPeriod = 4 * electionTicks * quorumTickInterval
	maxDeclinedPeriod   = 4 * electionTicks * quorumTickInterval
)

// An invitationModel is the checker's model of one process as the sender and the receiver of
// invitations (I53).
type invitationModel struct {
	heardOfLeaderAt time.Duration // by an update; initially the start of the process
	mayFollowCopy   bool          // it was invited after minLeaderlessPeriod, or with an empty disk
	declinedSince   map[partition.BrokerID]time.Duration
	mustGiveUp      map[partition.BrokerID]bool
}

func newInvitationModel(now time.Duration) invitationModel {
	return invitationModel{
		heardOfLeaderAt: now,
		declinedSince:   make(map[partition.BrokerID]time.Duration),
		mustGiveUp:      make(map[partition.BrokerID]bool),
	}
}

// namesLeader reports whether a message that p is sending is an update that names a leader.
func (p *brokerProcess) namesLeader(message []byte) bool {
	return bytes.HasPrefix(message, observerUpdatePrefix) && p.quorumEngine.Status().Leader != partition.NoBroker
}

func (p *brokerProcess) onInvitedByCopy() {
	isEmptyVoter := !p.hasCluster() && p.broker.mayVote() // only a copy whose Voters omit it invites one
	if isEmptyVoter || p.w.now-p.invitations.heardOfLeaderAt >= minLeaderlessPeriod {
		p.invitations.mayFollowCopy = true
	}
}

func (p *brokerProcess) onInvitationResponse(from partition.BrokerID, response []byte) {
	m := &p.invitations
	if !bytes.Equal(response, declinedAck) {
		delete(m.declinedSince, from)
		return
	}
	p.w.identityCounts.declinedInvitations++
	if since, ok := m.declinedSince[from]; !ok {
		m.declinedSince[from] = p.w.now
	} else if p.w.now-since >= maxDeclinedPeriod {
		m.mustGiveUp[from] = true
	}
}
