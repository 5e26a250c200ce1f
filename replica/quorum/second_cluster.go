package quorum

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/samsalog/samsa/log"
)

// A broker that is configured as the only voter has nobody to ask whether its cluster exists. It may
// be the first broker of a cluster that has grown since, and have lost its disk. There are three
// defenses against a second cluster at its address:
//
//   - While it has its directory, the broker warns that its configuration is outdated.
//   - With an empty one, it waits for [Config.FoundingDelay]. The voters of the first cluster keep
//     inviting their founder, and any other voter that rejects their raft messages because it is
//     alone. A broker that is invited in time joins like any other with a new directory.
//   - If the invitation comes later, the process that founded the second cluster stops, and marks the
//     directory so that it does not open again. After secondClusterGuardPeriod or a restart, the
//     broker only logs an error, because its cluster may have been in use for a long time.
//
// The marker is the file "second-cluster", written by [log.WriteFile] with the magic number
// 0x53513243 ("SQ2C") and version 1. Its payload is a description of the first cluster, as text.
const (
	secondClusterFileName = "second-cluster"
	secondClusterMagic    = 0x53513243
	secondClusterVersion  = 1
)

// secondClusterGuardPeriod is how long after its start the founder of a cluster can be stopped by
// the voters of another.
const secondClusterGuardPeriod = 10 * time.Minute

// founderInvitationTicks is the interval between the invitations to an absent founder. Several fit
// into an election timeout, which is the shortest default founding delay.
const founderInvitationTicks = 2

// beginBootstrap starts the bootstrap protocol of a new voter.
func (e *Engine) beginBootstrap() {
	if delay := e.cfg.FoundingDelay(); delay > 0 && len(e.cfg.Voters) == 1 {
		e.host.Wake(delay)
		e.runBootstrapActions(e.bootstrap.awaitInvitation())
		return
	}
	e.helloBackoff = minRetryBackoff
	e.host.Wake(e.helloBackoff)
	e.runBootstrapActions(e.bootstrap.startupActions())
}

// inviteAbsentFounder invites the broker that founded this cluster alone while it gets no heartbeats,
// because it has lost its vote, or the leader is unknown or silent. It may have been the leader itself.
// A founder without a vote is invited even while it seems to run, because it can return with an empty
// directory and wait out its founding delay before it is fenced.
func (e *Engine) inviteAbsentFounder() {
	initial := e.storage.state.Members
	if len(initial) != 1 || initial[0].ID == e.cfg.Self || e.ticks%founderInvitationTicks != 0 || e.isNonMember() {
		return
	}
	b, _ := findBroker(e.registeredBrokers, initial[0].ID)
	leaderless := !e.hasLeader || e.raftRole != Leader && e.ticks-e.lastRaftBatchTick > founderInvitationTicks
	if b.Addr != "" && (leaderless || e.status.Leading && !e.membership.hasBroker(b.ID)) {
		e.sendInvitation(withConfiguredAddrs([]Member{registeredMember(b)}, e.cfg.Voters)[0])
	}
}

// hasPlaceOfFounder reports whether this broker is about to found a cluster or has just done so, and
// has the ID of the one that founded the cluster in u alone and has no vote there any more.
func (e *Engine) hasPlaceOfFounder(u observerUpdate) bool {
	founding := e.bootstrap.awaitingInvitation || e.bootstrap.foundedAlone
	return founding && len(u.Members) == 1 && u.Members[0].ID == e.self.ID && !u.membership.hasBroker(e.self.ID)
}

// endSecondClusterGuard is called once secondClusterGuardPeriod has elapsed. A sole voter gets no
// ticks, so the engine cannot measure that time.
func (e *Engine) endSecondClusterGuard() { e.bootstrap.foundedAlone = false }

// warnIfConfiguredToFoundCluster logs once if this broker would found a second cluster after losing
// its directory.
func (e *Engine) warnIfConfiguredToFoundCluster() {
	upToDate := e.hasLeader && log.Epoch(e.appliedTerm) == e.status.Term && log.Offset(e.appliedIndex) == e.status.Commit
	if e.warnedOfFoundingRisk || !upToDate || len(e.cfg.Voters) > 1 || !e.isConfiguredVoter() || e.membership.isSoleVoter(e.self) {
		return
	}
	e.warnedOfFoundingRisk = true
	e.cfg.Logger.Warn("Config.Voters is outdated; list all voters, or this broker founds a second cluster if it loses its directory", "broker", e.cfg.Self)
}

// inviteIfFounderOfOtherCluster inspects the response to a rejected raft batch, and invites the
// recipient if it has founded a cluster on its own, or is about to.
func (e *Engine) inviteIfFounderOfOtherCluster(m Message, response []byte, err error) {
	h, ok := decodeHelloResponse(response, err)
	if ok && e.raftRunning() && h.ID == m.To && h.Cluster != e.status.Cluster && len(h.Members) <= 1 {
		e.sendInvitation(Member{ID: m.To, Addr: m.Addr})
	}
}

// checkFoundedSecondCluster returns an error, and marks the directory, if an invitation shows that
// this process has founded its cluster in the place of another cluster's member or founder.
func (e *Engine) checkFoundedSecondCluster(u observerUpdate) error {
	hasPlace := e.hasPlaceOfMember(u) || e.hasPlaceOfFounder(u)
	if !e.bootstrap.foundedAlone || !e.membership.isSoleVoter(e.self) || u.Cluster == e.status.Cluster || !hasPlace {
		return nil
	}
	first := fmt.Sprintf("cluster %s, whose voters are %v", u.Cluster, votersSortedByID(u.membership.voters))
	name := filepath.Join(e.cfg.Dir, secondClusterFileName)
	return errors.Join(secondClusterError(name, first), log.WriteFile(e.cfg.FS, name, secondClusterMagic, secondClusterVersion, []byte(first)))
}

// checkSecondClusterMarker returns an error if checkFoundedSecondCluster has marked the directory.
func checkSecondClusterMarker(cfg Config) error {
	name := filepath.Join(cfg.Dir, secondClusterFileName)
	first, err := log.ReadFile(cfg.FS, name, secondClusterMagic, secondClusterVersion)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("read %s: %w", name, err)
	}
	return secondClusterError(name, string(first))
}

func secondClusterError(marker, firstCluster string) error {
	return fmt.Errorf("this broker started with an empty directory and founded a new cluster, but it belongs to %s; "+
		"move the directory aside, list those voters in Config.Voters, and start it with an empty one; "+
		"records that were sent to the new cluster stay in the directory that you moved; "+
		"if you want the new cluster, stop the other voters and delete %s", firstCluster, marker)
}
