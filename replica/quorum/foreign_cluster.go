package quorum

import (
	"fmt"
	"slices"

	"github.com/samsalog/samsa/partition"
)

// This file keeps separate clusters from mixing. Once a broker has learned a cluster's ID from its
// voters, it persists the ID and never follows another cluster, even if it is only an observer.
//
// A broker that belongs to no cluster abandons bootstrapping as soon as it sees evidence that one
// exists. The evidence may be a hello from another configured voter, or any message that only
// members and observers send. This matters because the voters may have changed since the
// configuration was written, so the cluster may be running even though all configured voters are
// new. Its leader then notifies them, unless it is the sole voter and therefore has no ticker.
//
// One case remains: all configured voters are new, and no broker of the existing cluster reaches
// them before they found a second one. The brokers of the two clusters then reject each other's
// messages, and both sides log an error.

// rejectMisaddressed returns the response to a message that is meant for another cluster or another
// recipient. If this broker belongs to a different cluster, the response is a hello, so that the
// sender learns of the mismatch too. addressedToSelf is true if the message names this very voter,
// which then must be an initial voter that has not heard of its cluster yet.
func (e *Engine) rejectMisaddressed(from Member, cluster partition.UUID, addressedToSelf bool) []byte {
	switch {
	case cluster == partition.UUID{} || cluster == e.status.Cluster:
		return encodeAck(ackRejected)
	case e.status.hasCluster():
		e.reportForeignBroker(from.ID, cluster)
		return encodeHello(e.ownHello())
	case e.isConfiguredVoter() && !addressedToSelf:
		e.runBootstrapActions(e.bootstrap.onClusterExists(cluster))
		if e.observer != nil && e.err == nil {
			e.observer.hints = []Voter{{ID: from.ID, Addr: from.Addr}}
			e.refreshSources()
		}
	}
	return encodeAck(ackRejected)
}

// checkHelloCluster logs an error if h comes from a broker of another cluster.
func (e *Engine) checkHelloCluster(h hello) {
	if h.Cluster != (partition.UUID{}) && h.Cluster != e.status.Cluster && e.status.hasCluster() {
		e.reportForeignBroker(h.ID, h.Cluster)
	}
}

// checkRejectionCluster inspects the response to a rejected message, which may be a hello from a
// broker of another cluster.
func (e *Engine) checkRejectionCluster(response []byte, err error) {
	if h, ok := decodeHelloResponse(response, err); ok {
		e.checkHelloCluster(h)
	}
}

// reportForeignBroker logs contact with a broker of another cluster, once per broker and cluster.
func (e *Engine) reportForeignBroker(id partition.BrokerID, cluster partition.UUID) {
	broker := foreignBroker{id, cluster}
	if e.node == nil {
		e.status.Problem = fmt.Sprintf("broker %d is of cluster %s, and this one of cluster %s", id, cluster, e.status.Cluster)
	}
	if e.loggedForeignBrokers[broker] {
		return
	}
	if len(e.loggedForeignBrokers) >= 4*maxVoters {
		clear(e.loggedForeignBrokers)
	}
	e.loggedForeignBrokers[broker] = true
	e.cfg.Logger.Error("broker of another cluster met; check the addresses in Config.Voters", "broker", id, "cluster", cluster.String(), "own_cluster", e.status.Cluster.String())
}

// persistObservedCluster durably records the cluster that this observer follows, unless one is
// already recorded. It returns false if the write failed.
func (e *Engine) persistObservedCluster(initial initialCluster) bool {
	if e.node != nil || e.storage.state.Cluster != (partition.UUID{}) {
		return true
	}
	state := durableState{initialCluster: initial, Self: e.cfg.Self, Directory: e.cfg.Directory, IsObserver: true}
	return e.tryPersistState(state)
}

// subscribeAbsentVoters makes the leader periodically send an update to brokers that are configured
// as voters, but are not members and have not made contact. Such a broker may be new and unaware of
// the cluster. It stays subscribed if it acknowledges the update.
func (e *Engine) subscribeAbsentVoters() {
	if !e.status.Leading || e.ticks%subscriberExpiryTicks != 0 {
		return
	}
	for _, v := range e.cfg.Voters {
		hasID := func(m Member) bool { return m.ID == v.ID }
		known := v.ID == e.cfg.Self || e.findSubscriber(v.ID, v.Addr) != nil || slices.ContainsFunc(e.membership.members(), hasID) ||
			slices.ContainsFunc(e.status.Strangers, hasID)
		if !known && len(e.subscribers) < maxSubscribers {
			e.subscribers = append(e.subscribers, &subscriber{id: v.ID, addr: v.Addr, matchIndex: e.appliedIndex, lastSeenTick: e.ticks})
		}
	}
}

// A foreignBroker is a broker of another cluster.
type foreignBroker struct {
	id      partition.BrokerID
	cluster partition.UUID
}
