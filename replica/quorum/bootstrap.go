package quorum

import (
	"fmt"
	"slices"
	"strings"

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
	initial         initialCluster       // zero until this voter has founded or joined a cluster
	existingCluster partition.UUID       // a cluster known to exist without this voter, or zero

	round           int  // number of the current round of hellos
	confirming      bool // all peers have been seen, and a confirmation round has started
	campaignPending bool // this voter is the founder and has yet to start the first campaign
}

// A bootstrapPeer is a bootstrapper's knowledge of another configured voter.
type bootstrapPeer struct {
	id             partition.BrokerID
	addr           string
	directory      partition.UUID // zero if the peer has not been seen, or the last call to it failed
	round          int            // the latest round to which the peer has responded
	joined         bool           // the peer has persisted the same initial cluster as this voter
	configMismatch bool           // the peer is configured with a different list of voters
	lastError      string         // error of the last call to the peer, on one line, or empty
}

// bootstrapActions lists the actions that the caller must perform, in field order.
type bootstrapActions struct {
	Persist    bool   // persist the initial cluster before sending any response
	SendHellos bool   // send a hello to every peer
	Campaign   bool   // campaign, because a majority has joined
	Problem    string // the reason why the cluster cannot form yet, or empty
}

// newBootstrapper returns the bootstrapper for a voter that has persisted initial, which is zero
// for a new voter. The peers' directory IDs start out unknown.
func newBootstrapper(self Member, voters []Voter, newClusterID partition.UUID, initial initialCluster) *bootstrapper {
	b := &bootstrapper{self: self, newClusterID: newClusterID, initial: initial}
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

// isFormed reports whether this voter belongs to a cluster.
func (b *bootstrapper) isFormed() bool { return b.initial.Cluster != (partition.UUID{}) }

// isExcluded reports whether a cluster is known to have been formed without this voter.
func (b *bootstrapper) isExcluded() bool { return b.existingCluster != (partition.UUID{}) }

// ownHello returns the hello that this voter sends to its peers.
func (b *bootstrapper) ownHello() hello {
	return hello{ID: b.self.ID, Directory: b.self.Directory, Voters: b.voterIDs, initialCluster: b.initial}
}

// begin returns the actions to perform at startup.
func (b *bootstrapper) begin() bootstrapActions {
	if b.isFormed() {
		return bootstrapActions{}
	}
	if len(b.peers) == 0 {
		return b.foundCluster()
	}
	return bootstrapActions{SendHellos: true, Problem: b.problem()}
}

// onHello processes a peer's hello. If the hello is a response, round is the round of the request;
// otherwise round is zero.
func (b *bootstrapper) onHello(h hello, round int) bootstrapActions {
	p := b.findPeer(h.ID)
	if p == nil {
		return bootstrapActions{Problem: b.problem()} // ignore brokers that are not configured as voters
	}
	if p.directory != h.Directory {
		p.directory = h.Directory // the peer has a new identity, so confirmation starts over
		b.confirming = false
	}
	p.lastError = ""
	p.round = max(p.round, round)
	p.configMismatch = !slices.Equal(h.Voters, b.voterIDs)
	p.joined = b.isFormed() && h.Cluster == b.initial.Cluster && b.initial.contains(Member{ID: h.ID, Directory: h.Directory})
	switch {
	case b.isFormed():
		return b.maybeCampaign()
	case h.Cluster != (partition.UUID{}):
		return b.join(h.initialCluster)
	}
	return b.maybeFoundCluster()
}

// onCallError processes the failure of a call to a peer.
func (b *bootstrapper) onCallError(id partition.BrokerID, err error) bootstrapActions {
	if p := b.findPeer(id); p != nil && !b.isFormed() {
		p.directory = partition.UUID{}
		b.confirming = false
		if failure := oneLine(err); withoutDigits(failure) != withoutDigits(p.lastError) { // ignore digits, because each connection has a different port
			p.lastError = failure
		}
	}
	return bootstrapActions{Problem: b.problem()}
}

// oneLine returns the text of err on a single line, truncated to 300 bytes.
func oneLine(err error) string {
	const maxLen = 300
	text := strings.Join(strings.Fields(err.Error()), " ")
	if len(text) > maxLen {
		text = strings.ToValidUTF8(text[:maxLen], "") + "..."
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
	if !b.isFormed() && !b.isExcluded() {
		b.existingCluster = cluster
	}
	return bootstrapActions{Problem: b.problem()}
}

// join adopts the initial cluster reported by a peer, if it includes this voter.
func (b *bootstrapper) join(initial initialCluster) bootstrapActions {
	if !initial.contains(b.self) {
		return b.onClusterExists(initial.Cluster)
	}
	b.initial, b.existingCluster = initial, partition.UUID{}
	return bootstrapActions{Persist: true, SendHellos: true} // the founder is waiting to hear from a majority
}

// maybeFoundCluster founds the cluster if this voter has the lowest ID and all peers have confirmed
// that they are new. It starts the confirmation round if necessary.
func (b *bootstrapper) maybeFoundCluster() bootstrapActions {
	if b.problem() != "" || b.self.ID != b.voterIDs[0] {
		return bootstrapActions{Problem: b.problem()}
	}
	if !b.confirming {
		b.confirming = true
		b.round++
		return bootstrapActions{SendHellos: true}
	}
	for _, p := range b.peers {
		if p.round < b.round {
			return bootstrapActions{}
		}
	}
	return b.foundCluster()
}

func (b *bootstrapper) foundCluster() bootstrapActions {
	members := []Member{b.self}
	for _, p := range b.peers {
		members = append(members, Member{ID: p.id, Directory: p.directory, Addr: p.addr})
	}
	slices.SortFunc(members, func(a, b Member) int { return int(a.ID) - int(b.ID) })
	initial := initialCluster{Cluster: b.newClusterID, Members: members}
	if err := initial.validate(); err != nil {
		return bootstrapActions{Problem: err.Error()}
	}
	b.initial, b.campaignPending = initial, true
	actions := b.maybeCampaign()
	actions.Persist, actions.SendHellos = true, true
	return actions
}

// maybeCampaign lets the founder campaign, once, when a majority has persisted the initial cluster.
// Voters that have not persisted it would reject an earlier campaign.
func (b *bootstrapper) maybeCampaign() bootstrapActions {
	joined := 1
	for _, p := range b.peers {
		if p.joined {
			joined++
		}
	}
	if !b.campaignPending || joined <= len(b.initial.Members)/2 {
		return bootstrapActions{}
	}
	b.campaignPending = false
	return bootstrapActions{Campaign: true}
}

// problem describes why the cluster cannot be formed yet. It returns "" if the cluster is formed or
// nothing prevents it.
func (b *bootstrapper) problem() string {
	if b.isFormed() {
		return ""
	}
	if b.isExcluded() {
		return fmt.Sprintf("cluster %s was formed without this directory: "+
			"it has no vote until an operator lets it in", b.existingCluster)
	}
	for _, p := range b.peers {
		if p.directory == (partition.UUID{}) {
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
