package replica

import (
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A replica must be rebuilt if its disk has lost data, if its log cannot be reconciled with the
// leader's, or if it is outdated (see Assignment.Outdated). The replica may have acknowledged
// records that it is about to discard, and such an ack, or a proposal that relies on it, may still
// be in flight. The broker therefore takes these steps in order:
//
//  1. A committed metadata record removes the replica from the ISR and the ELR and increments the
//     leader epoch. If the replica was the leader, another one takes over. If no other replica
//     could, nothing is done, because this one may hold the only remaining data.
//  2. The replica sends nothing in the new epoch. Its earlier acks have no effect there, because
//     every leader starts its epoch without follower progress and every proposal belongs to one
//     epoch. A broker restart has the same effect for all of the broker's replicas: those that may
//     have lost data are removed by the metadata entry that registers the new incarnation.
//  3. The replica is replaced with an empty one, which fetches from the leader's log start and
//     joins the ISR like any other follower.
//
// If the broker crashes between these steps, the replica is in neither set, and is either intact or
// gone.

// A RepairStep is a broker's next action for a replica that must be rebuilt.
type RepairStep uint8

// The actions that a broker can take for a replica that must be rebuilt.
const (
	RepairWait    RepairStep = iota // do nothing until newer metadata arrives
	RepairNotify                    // send the controller a [Discard] request
	RepairDiscard                   // discard the replica, on which nothing relies any more
)

// NextRepairStep returns the next action of broker self for a replica that must be rebuilt.
// lastRoleEpoch is the latest leader epoch in which the replica was leader or follower since the
// broker registered, or log.NoEpoch if there is none.
func (a *Assignment) NextRepairStep(self partition.BrokerID, lastRoleEpoch log.Epoch) RepairStep {
	st, complete := a.State, a.InISROrELR(self)
	switch {
	case !a.Registered || st.Leader == partition.NoBroker:
		return RepairWait
	case complete || st.Leader == self || st.Epoch <= lastRoleEpoch:
		return RepairNotify
	}
	return RepairDiscard
}

// Outdated reports whether broker self's replica of a compacted topic predates the last election
// that may have lost records, and must therefore be rebuilt. Compaction, here or on the replica
// that this one fetched from, removes a record because a newer one replaces it. If the election
// then lost the newer record, no truncation can make this log a prefix of the leader's, and keys
// that the leader has would disappear once this replica became leader.
//
// since is the leader epoch in which the replica was created, or the epoch of the latest lossy
// election after which it was in the ISR or the ELR.
func (a *Assignment) Outdated(self partition.BrokerID, since log.Epoch) bool {
	return a.Registered && since < a.State.LossyEpoch && !a.InISROrELR(self)
}

// Since returns the since argument of [Assignment.Outdated] for a replica that is created now, or
// that is in the ISR or the ELR.
func (a *Assignment) Since() log.Epoch { return max(a.State.Epoch, a.State.LossyEpoch) }

// UpdatedPartitionLabelFields returns the new Behind and Since values for the label file of a
// replica that is in the ISR or the ELR. A replica in the ISR is not behind (rule R13). A replica
// that a lossy election has chosen is not outdated by that election, because all others follow its
// log.
func (a *Assignment) UpdatedPartitionLabelFields(self partition.BrokerID, behind bool, since log.Epoch, compacted bool) (bool, log.Epoch) {
	if compacted {
		since = max(since, a.State.LossyEpoch)
	}
	return behind && !slices.Contains(a.State.ISR, self), since
}

// InISROrELR reports whether the controller relies on the replica of broker self to hold all
// committed records.
func (a *Assignment) InISROrELR(self partition.BrokerID) bool {
	return slices.Contains(a.State.ISR, self) || slices.Contains(a.State.ELR, self)
}
