package quorum

import (
	"fmt"

	"go.etcd.io/raft/v3"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// This file contains the steps by which an engine joins a cluster and restores its state.

// runBootstrapActions performs the actions returned by the bootstrapper, in field order. If the
// disk rejects the PersistCluster step, the actions are deferred and retried by Wake.
func (e *Engine) runBootstrapActions(actions bootstrapActions) {
	logger := e.cfg.Logger
	if e.deferredBootstrapActions != nil {
		e.deferredBootstrapActions.Campaign = e.deferredBootstrapActions.Campaign || actions.Campaign
		return
	}
	if actions.PersistCluster {
		initial := e.bootstrap.initialCluster
		if !e.tryPersistMembership(initial) {
			e.deferredBootstrapActions = &actions
			e.host.Wake(maxRetryBackoff)
			return
		}
		logger.Info("quorum formed", "cluster", initial.Cluster.String(), "voters", len(initial.Members))
		if e.joinCluster(); e.err != nil {
			return
		}
	}
	if actions.SendHellos {
		e.sendHellos()
	}
	if e.bootstrap.isExcludedFromCluster() && e.status.Role != Stranger {
		e.status.Role, e.status.Cluster = Stranger, e.bootstrap.existingCluster
		logger.Info("existing cluster found", "cluster", e.status.Cluster.String())
		e.startObserving()
	}
	if !e.bootstrap.isClusterFormed() && e.status.Problem != actions.NotFormedReason {
		e.status.Problem = actions.NotFormedReason
		logger.Info("quorum not formed yet", "problem", actions.NotFormedReason)
	}
	if actions.Campaign {
		e.campaign()
	}
}

// ownHello returns the hello that this broker sends. An observer includes the cluster that it
// follows, so that the receiver does not found a second one.
func (e *Engine) ownHello() helloMessage {
	h := e.bootstrap.ownHello()
	if !e.bootstrap.isClusterFormed() || e.deferredBootstrapActions != nil {
		h.initialCluster = e.storage.state.initialCluster
	}
	return h
}

func (e *Engine) sendHellos() {
	hello := encodeHello(e.ownHello())
	for _, v := range e.status.Voters {
		if v.ID != e.cfg.Self {
			e.host.Send(Message{To: v.ID, Addr: v.Addr, kind: kindHello, helloRound: e.bootstrap.helloRound, body: hello})
		}
	}
}

// joinCluster starts this broker as a member, once the initial cluster has been persisted.
func (e *Engine) joinCluster() {
	e.observer, e.snapshotDownload = nil, nil
	e.membership = e.storage.snapshotMembership()
	e.onMembershipChanged()
	e.status.Cluster, e.status.Term = e.bootstrap.initialCluster.Cluster, log.Epoch(e.storage.state.Term)
	e.status.Role, e.status.Problem = e.effectiveRole(Follower), ""
	e.status.Leader, e.status.LeaderAddr = partition.NoBroker, ""
	e.host.Wake(-1)
	e.publishCommitBound(raft.Ready{})
	e.startRaft()
	e.campaignIfSoleVoter = e.membership.isSoleVoter(e.self) // a sole voter need not wait for an election timeout
}

// restoreSnapshot resets the applied state to one of this member's stored snapshots.
func (e *Engine) restoreSnapshot(snap snapshot) {
	e.membership = snap.membership
	e.appliedIndex, e.appliedTerm = snap.index, snap.term
	e.bytesSinceSnapshot, e.bytesAtFailedSnapshot = 0, 0
	restore := e.host.Restore
	if e.storage.hasOwnSnapshot() {
		restore = e.host.RestoreOwn
	}
	e.restoreStateMachine(snap, restore)
	e.refreshRegisteredBrokers()
}

// restoreStateMachine passes a snapshot to the host, unless the host has already applied that far.
func (e *Engine) restoreStateMachine(snap snapshot, restore func(log.Offset, []byte) error) {
	if snap.index <= e.stateMachineIndex {
		return
	}
	if err := restore(log.Offset(snap.index), snap.state); err != nil {
		e.recordFatalError(fmt.Errorf("restore snapshot of entry %d: %w", snap.index, err))
		return
	}
	e.stateMachineIndex = snap.index
}

// applyToStateMachine passes an entry to the host, unless the host already applied it while this
// broker was an observer.
func (e *Engine) applyToStateMachine(index uint64, data []byte) {
	if index <= e.stateMachineIndex {
		return
	}
	if len(data) == 0 {
		data = nil
	}
	e.host.Apply(log.Offset(index), data)
	e.stateMachineIndex = index
}
