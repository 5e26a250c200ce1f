package replica

import (
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// An Assignment is the latest metadata of one partition, from the point of view of a broker that is
// assigned a replica of it.
type Assignment struct {
	State  *partition.State
	MinISR int
	Peers  []Peer // the other replicas

	Substitutes []partition.BrokerID // see [Substitutes]

	// Registered means that the metadata includes the registration of the broker's current
	// incarnation. Until then the broker must not even follow, because the metadata may name a
	// leader that is older than the local log and would make the broker truncate it.
	Registered bool
	// Self is the broker's own epoch, or 0 while it is unregistered or fenced and so must not lead.
	// Leadership granted to an earlier incarnation does not carry over.
	Self partition.BrokerEpoch

	Restoring bool // the topic has a restore mark
}

// Assign returns the assignment of a partition for broker self. epoch is the broker epoch of its
// current incarnation, or 0 if it has none yet. Assign returns false if the table does not assign
// the partition to the broker.
func Assign(t *partition.Table, id partition.ID, self partition.BrokerID, epoch partition.BrokerEpoch) (Assignment, bool) {
	st, known := t.Partition(id)
	if !known || !slices.Contains(st.Replicas, self) {
		return Assignment{}, false
	}
	a := Assignment{State: st, MinISR: t.MinISR(id), Restoring: t.RestoreMark(id.Topic) != ""}
	for _, p := range st.Replicas {
		if p == self {
			continue
		}
		b, ok := t.Broker(p)
		a.Peers = append(a.Peers, Peer{ID: p, Epoch: b.Epoch, Active: ok && !b.Fenced && !b.Stopping && !b.Full})
	}
	a.Substitutes = Substitutes(t, id)
	b, _ := t.Broker(self)
	if a.Registered = epoch != 0 && b.Epoch == epoch; a.Registered && !b.Fenced {
		a.Self = b.Epoch
	}
	return a, true
}

// Substitutes returns the full brokers that may join a partition's ISR to replace a lagging member. There are
// none unless the ISR depends on a full broker for its MinISR anyway. That member may have no space at all,
// while a substitute still has the space that is kept for handlers.
func Substitutes(t *partition.Table, id partition.ID) (substitutes []partition.BrokerID) {
	st, known := t.Partition(id)
	if !known {
		return nil
	}
	membersWithSpace := 0
	for _, p := range st.Replicas {
		b, ok := t.Broker(p)
		inISR := slices.Contains(st.ISR, p)
		switch {
		case !ok || b.Fenced || b.Stopping:
		case inISR && !b.Full:
			membersWithSpace++
		case !inISR && b.Full:
			substitutes = append(substitutes, p)
		}
	}
	if membersWithSpace >= t.MinISR(id) {
		return nil
	}
	return substitutes
}

// Gone reports whether broker self should delete its replica of a partition that a committed record
// has taken away from it. That requires that the latest table does not assign the partition to the
// broker, and that it includes the registration of the current incarnation (epoch, or 0 if there is
// none). Until then, later records may still give the replica back.
func Gone(t *partition.Table, id partition.ID, self partition.BrokerID, epoch partition.BrokerEpoch) bool {
	b, _ := t.Broker(self)
	st, known := t.Partition(id)
	return epoch != 0 && b.Epoch == epoch && !(known && slices.Contains(st.Replicas, self))
}

// A RoleTransition is the effect of a metadata update on a replica's role.
type RoleTransition uint8

// The possible effects of a metadata update on a replica's role.
const (
	Stay   RoleTransition = iota // the replica had no role and gets none
	Ignore                       // the metadata is older than the replica's state
	Update                       // same role and leader epoch; step [MetadataChanged]
	Resign                       // end the current role without starting another
	Lead                         // end the current role and become leader
	Follow                       // end the current role and become follower
)

// RoleTransition returns the effect of the assignment on the replica of broker self. was is the
// last state that the replica received, or nil, and leading and following give its current role.
// Several metadata changes may arrive as one, so RoleTransition compares only the old and the new
// state and assumes nothing about the steps between them.
func (a *Assignment) RoleTransition(self partition.BrokerID, was *partition.State, leading, following bool) RoleTransition {
	if was != nil && a.State.PartitionEpoch < was.PartitionEpoch {
		return Ignore
	}
	leads := a.State.Leader == self && a.Self != 0
	follows := a.Registered && a.State.Leader != partition.NoBroker && a.State.Leader != self
	same := was != nil && was.Epoch == a.State.Epoch && was.Leader == a.State.Leader
	switch {
	case same && leads && leading, same && follows && following:
		return Update
	case same && !leads && !follows && !leading && !following:
		return Stay
	case leads:
		return Lead
	case follows:
		return Follow
	}
	return Resign
}

// Admit returns OK, or the code with which the leader must reject a write before appending it.
// epoch is the leader epoch in the request, or log.NoEpoch.
func (l *Leader) Admit(epoch log.Epoch, acks partition.Acks) partition.Code {
	switch {
	case epoch != log.NoEpoch && epoch < l.state.Epoch:
		return partition.FencedEpoch
	case epoch > l.state.Epoch:
		return partition.UnknownEpoch
	}
	return l.CanAppend(acks)
}

// NotLeading returns the fetch response of a replica that is not the leader. known is the replica's
// leader epoch. The code tells the follower whether its own epoch is newer, older or the same.
func NotLeading(known log.Epoch, req FetchPartition) FetchAnswer {
	a := FetchAnswer{ID: req.ID, Code: partition.NotLeader}
	switch {
	case req.Epoch > known:
		a.Code = partition.UnknownEpoch
	case req.Epoch < known:
		a.Code = partition.FencedEpoch
	}
	return a
}

// Answer converts the validation result into the response for partition id.
func (v *FetchVerdict) Answer(id partition.ID) FetchAnswer {
	return FetchAnswer{
		ID: id, Code: v.Code,
		Diverging: v.Diverging, DivergingEpoch: v.DivergingEpoch, DivergingEnd: v.DivergingEnd,
		HighWatermark: v.HighWatermark, Start: v.Start, End: v.End, Removed: v.Removed,
		CaughtUp: v.CaughtUp,
	}
}

// tombstonesGone reports whether a follower that fetches at offset from could miss tombstones.
// Tombstones may be missing below removed in the leader's log, and below seen in the follower's.
func tombstonesGone(from, seen, removed log.Offset) bool {
	return from < removed && seen < removed
}

// readable returns OK, or the reason why a consumer may not read a leader's log at offset from.
// high is the high watermark, and begin is the log end at the start of the leader epoch.
func readable(from, start, high, end, begin log.Offset) partition.Code {
	switch {
	case from < start, from > end:
		return partition.OutOfRange
	case from > high && high >= begin:
		// Once the high watermark is authoritative, no consumer can have read beyond it, so this
		// offset comes from a branch of the log that was lost.
		return partition.OutOfRange
	}
	return partition.OK
}

// Suspect reports whether a replica may have lost acknowledged records. lost means that log
// recovery found data missing, and clean means that the broker had shut down cleanly.
func Suspect(d partition.Durability, lost, clean bool) bool {
	return lost || !clean && d != partition.Synced
}
