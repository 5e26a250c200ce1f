package quorum

import (
	"fmt"
	"slices"
	"strings"

	"github.com/samsalog/samsa/internal/base/textfmt"
	"github.com/samsalog/samsa/partition"
)

// A bootstrapper is the state machine that forms a new cluster. It does no I/O: it consumes hellos
// and call errors, and returns the actions to perform.
//
// The configured voter with the lowest ID founds the cluster. It does so only when every other
// configured voter has reported that it is new, in response to a hello that was sent after all of
// them were up. So at most one founder acts. The founder persists the initial cluster before
// announcing it, and a voter persists at most one initial cluster.
type bootstrapper struct {
	self            Member
	newClusterID    partition.UUID       // the cluster ID to use if this voter becomes the founder
	voterIDs        []partition.BrokerID // IDs of all configured voters, ascending
	peers           []bootstrapPeer      // the other configured voters, sorted by ID
	initialCluster  initialCluster       // zero until this voter has founded or joined a cluster
	existingCluster partition.UUID       // a cluster known to exist without this voter, or zero

	helloRound      int  // number of the current round of hellos
	confirmingPeers bool // all peers have been seen, and a confirmation round has started
	campaignPending bool // this voter is the founder and has yet to start the first campaign
	foundedAlone    bool // this process has recently founded the cluster as its only configured voter

	awaitingInvitation bool // the only configured voter is listening for an existing cluster
}

// A bootstrapPeer is a bootstrapper's knowledge of another configured voter.
type bootstrapPeer struct {
	id                      partition.BrokerID
	addr                    string
	directoryID             partition.UUID // zero if the peer has not been seen, or the last call to it failed
	lastRespondedHelloRound int            // the latest round to which the peer has responded
	joinedCluster           bool           // the peer has persisted the same initial cluster as this voter
	configMismatch          bool           // the peer is configured with a different list of voters
	lastError               string         // error of the last call to the peer, on one line, or empty
}

// bootstrapActions lists the actions that the caller must perform, in field order.
type bootstrapActions struct {
	PersistCluster  bool   // persist the initial cluster before sending any response
	SendHellos      bool   // send a hello to every peer
	Campaign        bool   // campaign, because a majority has joined
	NotFormedReason string // the reason why the cluster cannot form yet, or empty
}

// newBootstrapper returns the bootstrapper for a voter that has persisted initial, which is zero
// for a new voter. The peers' directory IDs start out unknown.
func newBootstrapper(self Member, voters []Voter, newClusterID partition.UUID, initial initialCluster) *bootstrapper {
	b := &bootstrapper{self: self, newClusterID: newClusterID, initialCluster: initial}
	for _, v := range voters {
		b.voterIDs = append(b.voterIDs, v.ID)
		if v.ID == self.ID {
			b.self.Addr = v.Addr
			continue
		}
		b.peers = append(b.peers, bootstrapPeer{id: v.ID, addr: v.Addr})
	}
	return b
}

// isClusterFormed reports whether this voter belongs to a cluster.
func (b *bootstrapper) isClusterFormed() bool { return b.initialCluster.Cluster != (partition.UUID{}) }

// isExcludedFromCluster reports whether a cluster is known to have been formed without this voter.
func (b *bootstrapper) isExcludedFromCluster() bool { return b.existingCluster != (partition.UUID{}) }

// ownHello returns the hello that this voter sends to its peers.
func (b *bootstrapper) ownHello() helloMessage {
	return helloMessage{ID: b.self.ID, Directory: b.self.Directory, Voters: b.voterIDs, initialCluster: b.initialCluster}
}

// startupActions returns the actions to perform at startup.
func (b *bootstrapper) startupActions() bootstrapActions {
	if b.isClusterFormed() {
		return bootstrapActions{}
	}
	if len(b.peers) == 0 {
		b.foundedAlone, b.awaitingInvitation = true, false
		return b.createCluster()
	}
	return bootstrapActions{SendHellos: true, NotFormedReason: b.describeWhyNotFormed()}
}

// awaitInvitation postpones the startupActions of the only configured voter. They are no longer due
// once a cluster is known to exist.
func (b *bootstrapper) awaitInvitation() bootstrapActions {
	b.awaitingInvitation = true
	return bootstrapActions{NotFormedReason: b.describeWhyNotFormed()}
}

// onHello processes a peer's hello. If the hello is a response, round is the round of the request;
// otherwise round is zero.
func (b *bootstrapper) onHello(h helloMessage, round int) bootstrapActions {
	p := b.findPeer(h.ID)
	if p == nil {
		return bootstrapActions{NotFormedReason: b.describeWhyNotFormed()} // ignore brokers that are not configured as voters
	}
	if p.directoryID != h.Directory {
		p.directoryID = h.Directory // the peer has a new identity, so confirmation starts over
		b.confirmingPeers = false
	}
	p.lastError = ""
	p.lastRespondedHelloRound = max(p.lastRespondedHelloRound, round)
	p.configMismatch = !slices.Equal(h.Voters, b.voterIDs)
	p.joinedCluster = b.isClusterFormed() && h.Cluster == b.initialCluster.Cluster && b.initialCluster.contains(Member{ID: h.ID, Directory: h.Directory})
	switch {
	case b.isClusterFormed():
		return b.maybeCampaign()
	case h.Cluster != (partition.UUID{}):
		return b.joinInitialCluster(h.initialCluster)
	}
	return b.maybeCreateCluster()
}

// onCallError processes the failure of a call to a peer.
func (b *bootstrapper) onCallError(id partition.BrokerID, err error) bootstrapActions {
	if p := b.findPeer(id); p != nil && !b.isClusterFormed() {
		p.directoryID = partition.UUID{}
		b.confirmingPeers = false
		if failure := singleLineErrorText(err); withoutDigits(failure) != withoutDigits(p.lastError) { // ignore digits, because each connection has a different port
			p.lastError = failure
		}
	}
	return bootstrapActions{NotFormedReason: b.describeWhyNotFormed()}
}

// singleLineErrorText returns the text of err on a single line, truncated to 300 bytes.
func singleLineErrorText(err error) string {
	const maxLen = 300
	text := strings.Join(strings.Fields(err.Error()), " ")
	if len(text) > maxLen {
		text = textfmt.Truncate(text, maxLen) + "..."
	}
	return text
}

func withoutDigits(s string) string {
	return strings.Map(func(r rune) rune {
		if '0' <= r && r <= '9' {
			return -1
		}
		return r
	}, s)
}

// onClusterExists records a report from any broker that a cluster exists. This voter may still turn
// out to be one of its initial voters.
func (b *bootstrapper) onClusterExists(cluster partition.UUID) bootstrapActions {
	if !b.isClusterFormed() && !b.isExcludedFromCluster() {
		b.existingCluster, b.awaitingInvitation = cluster, false
	}
	return bootstrapActions{NotFormedReason: b.describeWhyNotFormed()}
}

// joinInitialCluster adopts the initial cluster reported by a peer, if it includes this voter.
func (b *bootstrapper) joinInitialCluster(initial initialCluster) bootstrapActions {
	if !initial.contains(b.self) {
		return b.onClusterExists(initial.Cluster)
	}
	b.initialCluster, b.existingCluster = initial, partition.UUID{}
	return bootstrapActions{PersistCluster: true, SendHellos: true} // the founder is waiting to hear from a majority
}

// maybeCreateCluster creates the cluster if this voter has the lowest ID and all peers have
// confirmed that they are new. It starts the confirmation round if necessary.
func (b *bootstrapper) maybeCreateCluster() bootstrapActions {
	if b.describeWhyNotFormed() != "" || b.self.ID != b.voterIDs[0] {
		return bootstrapActions{NotFormedReason: b.describeWhyNotFormed()}
	}
	if !b.confirmingPeers {
		b.confirmingPeers = true
		b.helloRound++
		return bootstrapActions{SendHellos: true}
	}
	for _, p := range b.peers {
		if p.lastRespondedHelloRound < b.helloRound {
			return bootstrapActions{}
		}
	}
	return b.createCluster()
}

func (b *bootstrapper) createCluster() bootstrapActions {
	members := []Member{b.self}
	for _, p := range b.peers {
		members = append(members, Member{ID: p.id, Directory: p.directoryID, Addr: p.addr})
	}
	slices.SortFunc(members, func(a, b Member) int { return int(a.ID) - int(b.ID) })
	initial := initialCluster{Cluster: b.newClusterID, Members: members}
	if err := initial.validate(); err != nil {
		return bootstrapActions{NotFormedReason: err.Error()}
	}
	b.initialCluster, b.campaignPending = initial, true
	actions := b.maybeCampaign()
	actions.PersistCluster, actions.SendHellos = true, true
	return actions
}

// maybeCampaign lets the founder campaign, once, when a majority has persisted the initial cluster.
// Voters that have not persisted it would reject an earlier campaign.
func (b *bootstrapper) maybeCampaign() bootstrapActions {
	joined := 1
	for _, p := range b.peers {
		if p.joinedCluster {
			joined++
		}
	}
	if !b.campaignPending || joined <= len(b.initialCluster.Members)/2 {
		return bootstrapActions{}
	}
	b.campaignPending = false
	return bootstrapActions{Campaign: true}
}

// describeWhyNotFormed describes why the cluster cannot be formed yet. It returns "" if the cluster
// is formed or nothing prevents it.
func (b *bootstrapper) describeWhyNotFormed() string {
	if b.isClusterFormed() {
		return ""
	}
	if b.isExcludedFromCluster() {
		return fmt.Sprintf("cluster %s was formed without this directory, so this broker has no vote", b.existingCluster)
	}
	if b.awaitingInvitation {
		return "this broker is new, and listens for an existing cluster before it founds one (Config.FoundingDelay)"
	}
	for _, p := range b.peers {
		if p.directoryID == (partition.UUID{}) {
			problem := fmt.Sprintf("voter %d has not been heard of yet", p.id)
			if p.lastError != "" {
				problem += ": " + p.lastError
			}
			return problem
		}
	}
	for _, p := range b.peers {
		if p.configMismatch {
			return fmt.Sprintf("voter %d is configured with other voters", p.id)
		}
	}
	return ""
}

func (b *bootstrapper) findPeer(id partition.BrokerID) *bootstrapPeer {
	for i := range b.peers {
		if b.peers[i].id == id {
			return &b.peers[i]
		}
	}
	return nil
}
