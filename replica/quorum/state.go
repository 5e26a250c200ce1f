package quorum

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cespare/xxhash/v2"
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
)

// Quorum-state file format, version 4
//
// The file "quorum-state" holds a voter's identity and hard state, which must never be lost or
// rolled back. It is written by [log.WriteFile], with the magic number 0x53515253 ("SQRS"), a
// version, a checksum, and the payload below. Integers are big-endian; counts and lengths are
// unsigned varints.
//
//	cluster      16 bytes  cluster ID; never zero
//	self         int32     this voter's broker ID
//	directory    16 bytes  this voter's directory ID
//	term         int64     the latest term that this voter has seen
//	vote         int64     raft ID of the candidate that it voted for in that term
//	                       (see raftID), or 0
//	commit       int64     entries up to this index are committed and stored locally;
//	                       later entries may be committed too
//	voters       count, then for each initial voter in ascending ID order:
//	  id           int32
//	  directory    16 bytes
//	  addr         string
//	standing     1 byte, since version 2:
//	               0  an initial voter (since version 3)
//	               1  a member that was added later; the only value in version 2
//	               2  an observer, which has no hard state and follows no other cluster
//	                  (since version 3)
//	incarnation  int64, since version 3: the number of processes that have persisted
//	             state or entries under this identity. See state_backup.go.
//	predecessors since version 4: count, then the 16-byte ID of each cluster from which this
//	             one was recovered. See succession.go.
//	successor    since version 4: 1 byte, and if that is 1, the cluster, voters and
//	             predecessors of the cluster that has replaced this one
//
// Version 4 is written only if there is a predecessor or a successor.
//
// The file is absent until the cluster is formed. It is written before the first entry, before an
// entry of a higher term, before a vote is sent, and before the first of these in each incarnation.
// So a log is corrupt if its last index is below commit, or if it has an entry whose term is above
// term.
const (
	stateFileName = "quorum-state"
	stateMagic    = 0x53515253
	stateVersion  = 4

	memberKindAddedLater = 1
	memberKindObserver   = 2

	maxVoters  = 15
	maxAddrLen = 1 << 10
)

// An initialCluster is the cluster ID and the initial voters, which are fixed when the cluster is
// formed. Later membership changes are recorded in the log.
type initialCluster struct {
	Cluster partition.UUID
	Members []Member // sorted by ID

	Predecessors []partition.UUID // the clusters from which this one was recovered, oldest first
}

// durableState is the content of the quorum-state file.
type durableState struct {
	initialCluster
	Self                partition.BrokerID
	Directory           partition.UUID
	Term                uint64
	Vote                uint64
	Commit              uint64
	AddedAfterBootstrap bool   // this member is not one of the initial voters
	IsObserver          bool   // this broker is not a member and has no hard state
	Incarnation         uint64 // number of processes that have persisted state; 0 in files before version 3

	Successor initialCluster // the cluster that has replaced this member's, or zero
}

// isReplaced reports whether this member has met a successor of its cluster.
func (state durableState) isReplaced() bool { return state.Successor.Cluster != partition.UUID{} }

// isMember reports whether the state belongs to a cluster member.
func (state durableState) isMember() bool {
	return state.Cluster != (partition.UUID{}) && !state.IsObserver
}

// fileFormatVersion returns the oldest file version that can represent the state.
func (state durableState) fileFormatVersion() uint16 {
	switch {
	case len(state.Predecessors) > 0 || state.isReplaced():
		return stateVersion
	case state.Incarnation > 0:
		return 3
	case state.AddedAfterBootstrap:
		return 2
	}
	return 1
}

// raftID derives a member's raft node ID from its identity. A new directory yields a new ID, so a
// broker that has lost its disk cannot vote twice as the same node.
func raftID(id partition.BrokerID, directory partition.UUID) uint64 {
	var b [20]byte
	binary.BigEndian.PutUint32(b[:], uint32(id))
	copy(b[4:], directory[:])
	h := xxhash.Sum64(b[:])
	const reserved = 2 // raft reserves 0 and the two highest IDs
	if h < reserved || h >= ^uint64(0)-reserved {
		h = 1 << 32
	}
	return h
}

func encodeState(state durableState) []byte {
	var w wire.Writer
	w.ID(state.Cluster)
	w.Int32(int32(state.Self))
	w.ID(state.Directory)
	w.Int64(int64(state.Term))
	w.Int64(int64(state.Vote))
	w.Int64(int64(state.Commit))
	w.Write(state.Members, layOutMembers)
	switch {
	case state.IsObserver:
		w.Uint8(memberKindObserver)
	case state.AddedAfterBootstrap || state.Incarnation > 0:
		w.Bool(state.AddedAfterBootstrap)
	}
	if state.Incarnation > 0 {
		w.Int64(int64(state.Incarnation))
	}
	if state.fileFormatVersion() >= 4 {
		w.Write(state.Predecessors, layOutPredecessors)
		w.Bool(state.isReplaced())
	}
	if state.isReplaced() {
		w.ID(state.Successor.Cluster)
		w.Write(state.Successor.Members, layOutMembers)
		w.Write(state.Successor.Predecessors, layOutPredecessors)
	}
	return w.Bytes()
}

func decodeState(b []byte) (durableState, error) {
	r := wire.NewReader(b)
	var state durableState
	state.Cluster = r.ID()
	state.Self = partition.BrokerID(r.Int32())
	state.Directory = r.ID()
	state.Term = uint64(r.Int64())
	state.Vote = uint64(r.Int64())
	state.Commit = uint64(r.Int64())
	state.Members = r.Read(layOutMembers)
	if r.Err() == nil && r.Left() > 0 {
		standing := r.Uint8()
		state.AddedAfterBootstrap, state.IsObserver = standing == memberKindAddedLater, standing == memberKindObserver
		hasIncarnation := r.Left() > 0
		if hasIncarnation {
			state.Incarnation = uint64(r.Int64())
		}
		if r.Err() == nil && (standing > memberKindObserver || hasIncarnation && state.Incarnation == 0 || !hasIncarnation && !state.AddedAfterBootstrap) {
			return durableState{}, fmt.Errorf("standing %d in life %d", standing, state.Incarnation)
		}
	}
	if r.Err() == nil && r.Left() > 0 {
		if err := state.decodeSuccession(r); err != nil {
			return durableState{}, err
		}
	}
	if err := r.Done(); err != nil {
		return durableState{}, err
	}
	if state.Term > maxTerm || state.Commit > maxIndex || state.Incarnation > maxIndex {
		return durableState{}, fmt.Errorf("term %d, commit %d or life %d out of range", state.Term, state.Commit, state.Incarnation)
	}
	return state, state.initialCluster.validate()
}

// decodeSuccession decodes the fields of version 4.
func (state *durableState) decodeSuccession(r *wire.Reader) error {
	state.Predecessors = r.Read(layOutPredecessors)
	if r.Bool() {
		state.Successor = initialCluster{Cluster: r.ID(), Members: r.Read(layOutMembers)}
		state.Successor.Predecessors = r.Read(layOutPredecessors)
		return cmp.Or(r.Err(), state.Successor.validate())
	}
	if r.Err() == nil && len(state.Predecessors) == 0 {
		return errors.New("neither a predecessor nor a successor")
	}
	return r.Err()
}

// These are the highest term and index that a [log.Log] can store.
const (
	maxTerm  = 1<<31 - 1
	maxIndex = 1<<63 - 1
)

// validate returns an error if the cluster ID is zero, or the voters are invalid or unsorted.
func (c initialCluster) validate() error {
	if c.Cluster == (partition.UUID{}) {
		return fmt.Errorf("quorum without a cluster id")
	}
	for i := 1; i < len(c.Members); i++ {
		if c.Members[i-1].ID >= c.Members[i].ID {
			return fmt.Errorf("voters of cluster %s are out of order", c.Cluster)
		}
	}
	return membership{voters: c.Members}.validate()
}

// contains reports whether m, with this directory ID, is one of the initial voters.
func (c initialCluster) contains(m Member) bool { return memberIndex(c.Members, m) >= 0 }
