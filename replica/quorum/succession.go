package quorum

import (
	"fmt"
	"slices"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// A recovery from a lost quorum founds a successor: a cluster with a new ID, which lists the IDs of
// its predecessors (see recovery.go). The two reject each other's messages like any two clusters.
// In addition, a broker of a predecessor leaves its cluster for good when it sees a hello of the
// successor:
//
//   - A member records the successor and stops. It may have been part of a majority that kept
//     serving clients, so it rejoins only after an operator has called [Rejoin].
//   - An observer follows the successor. If it has applied metadata of the predecessor, it must be
//     restarted first.

// maxPredecessors limits the list of predecessors when it is decoded.
const maxPredecessors = 1 << 11

// succeeds reports whether c was recovered from the given cluster, directly or not.
func (c initialCluster) succeeds(cluster partition.UUID) bool {
	return slices.Contains(c.Predecessors, cluster)
}

func layOutPredecessors(ids *[]partition.UUID, c *wire.Codec) { c.IDs(ids, maxPredecessors) }

// predecessorsFieldTag is the optional field of a hello and of an update that lists predecessors.
const predecessorsFieldTag = 15

// A replacedClusterError stops a member whose cluster has a successor. It matches
// [replica.ErrOldDirectory].
type replacedClusterError struct{ cluster, successor partition.UUID }

func (e *replacedClusterError) Error() string {
	return fmt.Sprintf("cluster %s was replaced by cluster %s in a recovery from a lost quorum; this directory keeps its records; "+
		"to rejoin with them, run \"samsa recover\" or samsa.RecoverQuorum on the directory, and start the broker again; "+
		"otherwise move the directory aside, and start the broker with an empty one", e.cluster, e.successor)
}

func (e *replacedClusterError) Unwrap() error { return replica.ErrOldDirectory }

// yieldToSuccessor makes this broker leave its cluster durably.
func (e *Engine) yieldToSuccessor(successor initialCluster) {
	state, previous := e.storage.state, e.status.Cluster
	if state.isMember() {
		state.Successor = successor
		if err := e.storage.persistState(state); err != nil {
			e.cfg.Logger.Info("successor not recorded; the next start meets it again", "error", err)
		}
		e.recordFatalError(&replacedClusterError{previous, successor.Cluster})
		return
	}
	if !e.tryPersistState(durableState{initialCluster: successor, Self: e.cfg.Self, Directory: e.cfg.Directory, IsObserver: true}) {
		return
	}
	if e.stateMachineIndex > 0 || e.status.Term >= 0 {
		e.recordFatalError(fmt.Errorf("cluster %s was replaced by cluster %s in a recovery from a lost quorum; "+
			"start this broker again, and it joins that cluster with its records", previous, successor.Cluster))
		return
	}
	e.cfg.Logger.Info("following the recovered cluster", "cluster", successor.Cluster.String(), "predecessor", previous.String())
	e.status.Cluster, e.status.Problem = successor.Cluster, ""
	if e.bootstrap.isExcludedFromCluster() {
		e.bootstrap.existingCluster = successor.Cluster
	}
}

// announceSuccession sends a hello to the receiver of m if its response shows that it belongs to a
// predecessor. A raft batch does not name predecessors, and the receiver may not know this
// broker's address.
func (e *Engine) announceSuccession(m Message, response []byte, err error) {
	if h, ok := decodeHelloResponse(response, err); ok && e.storage.state.succeeds(h.Cluster) {
		e.host.Send(Message{To: m.To, Addr: m.Addr, kind: kindHello, body: encodeHello(e.ownHello())})
	}
}

// mayBootstrapFrom reports whether h may be passed to the bootstrapper. A predecessor's hello must
// not be, because it lists a rejoined broker among its initial voters.
func (e *Engine) mayBootstrapFrom(h helloMessage) bool {
	return e.err == nil && !e.storage.state.succeeds(h.Cluster)
}
