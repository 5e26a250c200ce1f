package partition

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func ids(list ...BrokerID) []BrokerID { return list }

func activeBrokers(list ...BrokerID) func(BrokerID) bool {
	return func(id BrokerID) bool {
		return slices.Contains(list, id)
	}
}

// Unless a case overrides it, the initial state has replicas 1, 2 and 3, all in the ISR, with
// leader 1, leader epoch 5 and partition epoch 20.
func TestPartitionChangeUpdatesLeaderISRAndEpochs(t *testing.T) {
	whole := State{Replicas: ids(1, 2, 3), ISR: ids(1, 2, 3), Leader: 1, Epoch: 5, PartitionEpoch: 20}
	with := func(edit func(*State)) State {
		s := whole
		s.PartitionEpoch++
		edit(&s)
		return s
	}
	from := func(edit func(*State)) State {
		s := with(edit)
		s.PartitionEpoch--
		return s
	}
	tests := []struct {
		name  string
		from  State
		in    Change
		want  State
		added []BrokerID
	}{{
		name: "the ELR stays empty when a follower leaves while MinISR is met",
		from: whole,
		in:   Change{ISR: ids(1, 2), MinISR: 2, Active: activeBrokers(1, 2, 3)},
		want: with(func(s *State) { s.ISR = ids(1, 2) }),
	}, {
		name: "a follower that leaves below MinISR enters the ELR",
		from: from(func(s *State) { s.ISR = ids(1, 2) }),
		in:   Change{ISR: ids(1), MinISR: 2, Active: activeBrokers(1)},
		want: with(func(s *State) { s.ISR, s.ELR = ids(1), ids(2) }),
	}, {
		name: "a suspect goes to LastKnownELR instead",
		from: from(func(s *State) { s.ISR = ids(1, 2) }),
		in:   Change{ISR: ids(1), MinISR: 2, Active: activeBrokers(1), Suspect: ids(2)},
		want: with(func(s *State) { s.ISR, s.LastKnownELR = ids(1), ids(2) }),
	}, {
		name: "the leader that is fenced is replaced by the first active member in replica order",
		from: from(func(s *State) { s.Replicas = ids(1, 3, 2) }),
		in:   Change{ISR: ids(2, 3), MinISR: 2, Active: activeBrokers(2, 3)},
		want: with(func(s *State) {
			s.Replicas, s.ISR, s.Leader, s.Epoch = ids(1, 3, 2), ids(2, 3), 3, 6
		}),
		added: ids(3),
	}, {
		name: "a leader stays though another one is preferred",
		from: from(func(s *State) { s.Leader = 2 }),
		in:   Change{ISR: ids(1, 2), MinISR: 2, Active: activeBrokers(1, 2)},
		want: with(func(s *State) { s.ISR, s.Leader = ids(1, 2), 2 }),
	}, {
		name: "an inactive ISR member is not elected",
		from: whole,
		in:   Change{ISR: ids(2, 3), MinISR: 2, Active: activeBrokers(3)},
		want: with(func(s *State) { s.ISR, s.Leader, s.Epoch = ids(2, 3), 3, 6 }),
		// Broker 3 was already in the ISR, but is reported because it is elected.
		added: ids(3),
	}, {
		name: "no ELR member is elected while the ISR is not empty",
		from: from(func(s *State) { s.ISR, s.ELR = ids(1), ids(2) }),
		in:   Change{ISR: ids(1), MinISR: 2, Active: activeBrokers(2, 3)},
		want: with(func(s *State) { s.ISR, s.ELR, s.Leader, s.Epoch = ids(1), ids(2), NoBroker, 6 }),
	}, {
		name: "the last ISR member moves to the ELR and there is no leader",
		from: from(func(s *State) { s.ISR, s.ELR = ids(1), ids(2) }),
		in:   Change{ISR: nil, MinISR: 2, Active: activeBrokers(3)},
		want: with(func(s *State) { s.ISR, s.ELR, s.Leader, s.Epoch = nil, ids(1, 2), NoBroker, 6 }),
	}, {
		name:  "with an empty ISR the first active member of the ELR is elected and makes up the ISR",
		from:  from(func(s *State) { s.ISR, s.ELR, s.Leader = nil, ids(1, 2), NoBroker }),
		in:    Change{MinISR: 2, Active: activeBrokers(2, 3)},
		want:  with(func(s *State) { s.ISR, s.ELR, s.Leader, s.Epoch = ids(2), ids(1), 2, 6 }),
		added: ids(2),
	}, {
		name:  "election from the ELR clears it if MinISR is 1",
		from:  from(func(s *State) { s.ISR, s.ELR, s.Leader = nil, ids(1, 2), NoBroker }),
		in:    Change{MinISR: 1, Active: activeBrokers(2)},
		want:  with(func(s *State) { s.ISR, s.Leader, s.Epoch = ids(2), 2, 6 }),
		added: ids(2),
	}, {
		name: "a member of LastKnownELR is not elected automatically",
		from: from(func(s *State) { s.ISR, s.LastKnownELR, s.Leader = nil, ids(1, 2), NoBroker }),
		in:   Change{MinISR: 2, Active: activeBrokers(1, 2, 3)},
		want: with(func(s *State) { s.ISR, s.LastKnownELR, s.Leader = nil, ids(1, 2), NoBroker }),
	}, {
		name:  "a balanced election clears LastKnownELR",
		from:  from(func(s *State) { s.ISR, s.LastKnownELR, s.Leader = nil, ids(1, 2), NoBroker }),
		in:    Change{ISR: ids(2), MinISR: 2, Active: activeBrokers(1, 2, 3), Balanced: true},
		want:  with(func(s *State) { s.ISR, s.Leader, s.Epoch, s.LossyEpoch = ids(2), 2, 6, 6 }),
		added: ids(2),
	}, {
		name:  "a member that joins is reported and the ELR is cleared once MinISR is met",
		from:  from(func(s *State) { s.ISR, s.ELR, s.LastKnownELR = ids(1), ids(2), ids(3) }),
		in:    Change{ISR: ids(3, 1), MinISR: 2, Active: activeBrokers(1, 3)},
		want:  with(func(s *State) { s.ISR = ids(1, 3) }),
		added: ids(3),
	}, {
		name:  "a member that joins below MinISR leaves the others in the ELR",
		from:  from(func(s *State) { s.ISR, s.ELR = ids(1), ids(2) }),
		in:    Change{ISR: ids(1, 3), MinISR: 3, Active: activeBrokers(1, 3)},
		want:  with(func(s *State) { s.ISR, s.ELR = ids(1, 3), ids(2) }),
		added: ids(3),
	}, {
		name: "MinISR is capped at the number of replicas",
		from: from(func(s *State) { s.Replicas, s.ISR = ids(1, 2), ids(1) }),
		in:   Change{ISR: ids(1, 2), MinISR: 3, Active: activeBrokers(1, 2)},
		want: with(func(s *State) {
			s.Replicas, s.ISR = ids(1, 2), ids(1, 2)
		}),
		added: ids(2),
	}, {
		name: "a MinISR of zero counts as one",
		from: from(func(s *State) { s.ISR = ids(1) }),
		in:   Change{ISR: nil, MinISR: 0},
		want: with(func(s *State) { s.ISR, s.ELR, s.Leader, s.Epoch = nil, ids(1), NoBroker, 6 }),
	}, {
		name: "a discarding follower leaves the ISR and the leader epoch increases",
		from: whole,
		in:   Change{ISR: ids(1, 2, 3), MinISR: 2, Active: activeBrokers(1, 2, 3), Discard: ids(3)},
		want: with(func(s *State) { s.ISR, s.Epoch = ids(1, 2), 6 }),
	}, {
		name: "a discarding follower does not enter the ELR below MinISR",
		from: from(func(s *State) { s.ISR, s.ELR = ids(1, 2), nil }),
		in:   Change{ISR: ids(1, 2), MinISR: 2, Active: activeBrokers(1, 2), Discard: ids(2)},
		want: with(func(s *State) { s.ISR, s.LastKnownELR, s.Epoch = ids(1), ids(2), 6 }),
	}, {
		name: "a discarding replica leaves the ELR",
		from: from(func(s *State) { s.ISR, s.ELR = ids(1), ids(2, 3) }),
		in:   Change{ISR: ids(1), MinISR: 2, Active: activeBrokers(1, 2, 3), Discard: ids(3)},
		want: with(func(s *State) { s.ISR, s.ELR, s.LastKnownELR, s.Epoch = ids(1), ids(2), ids(3), 6 }),
	}, {
		name: "the epoch increases even if the discarding replica is in neither ISR nor ELR",
		from: from(func(s *State) { s.ISR = ids(1, 2) }),
		in:   Change{ISR: ids(1, 2), MinISR: 2, Active: activeBrokers(1, 2, 3), Discard: ids(3)},
		want: with(func(s *State) { s.ISR, s.Epoch = ids(1, 2), 6 }),
	}, {
		name:  "a discarding leader is replaced by an ISR member",
		from:  whole,
		in:    Change{ISR: ids(1, 2, 3), MinISR: 2, Active: activeBrokers(1, 2, 3), Discard: ids(1)},
		want:  with(func(s *State) { s.ISR, s.Leader, s.Epoch = ids(2, 3), 2, 6 }),
		added: ids(2),
	}, {
		name:  "a discarding leader is replaced by an ELR member",
		from:  from(func(s *State) { s.ISR, s.ELR = ids(1), ids(2, 3) }),
		in:    Change{ISR: ids(1), MinISR: 2, Active: activeBrokers(1, 3), Discard: ids(1)},
		want:  with(func(s *State) { s.ISR, s.ELR, s.LastKnownELR, s.Leader, s.Epoch = ids(3), ids(2), ids(1), 3, 6 }),
		added: ids(3),
	}, {
		name: "non-replicas do not enter the ISR",
		from: whole,
		in:   Change{ISR: ids(9, 1, 2, 2), MinISR: 2, Active: activeBrokers(1, 2, 9)},
		want: with(func(s *State) { s.ISR = ids(1, 2) }),
	}, {
		name: "new replicas change nothing else",
		from: from(func(s *State) { s.Replicas, s.ISR = ids(1), ids(1) }),
		in:   Change{ISR: ids(1), MinISR: 1, Active: activeBrokers(1, 2), Replicas: ids(1, 2)},
		want: with(func(s *State) { s.Replicas, s.ISR = ids(1, 2), ids(1) }),
	}, {
		name: "dropping a replica raises the epoch though the leader stays",
		from: from(func(s *State) { s.ISR, s.ELR, s.LastKnownELR = ids(1), ids(2), ids(3) }),
		in:   Change{ISR: ids(1), MinISR: 3, Active: activeBrokers(1, 2), Replicas: ids(1, 2)},
		want: with(func(s *State) { s.Replicas, s.ISR, s.ELR, s.Epoch = ids(1, 2), ids(1), ids(2), 6 }),
	}, {
		name: "no broker is active if Active is nil",
		from: whole,
		in:   Change{ISR: ids(1, 2, 3), MinISR: 2},
		want: with(func(s *State) { s.Leader, s.Epoch = NoBroker, 6 }),
	}, {
		name:  "the preferred replica is elected if it is eligible",
		from:  whole,
		in:    Change{ISR: ids(1, 2, 3), MinISR: 2, Active: activeBrokers(1, 2, 3), Prefer: 3},
		want:  with(func(s *State) { s.Leader, s.Epoch = 3, 6 }),
		added: ids(3),
	}, {
		name: "the preferred replica is not elected from outside the ISR",
		from: from(func(s *State) { s.ISR = ids(1, 2) }),
		in:   Change{ISR: ids(1, 2), MinISR: 2, Active: activeBrokers(1, 3), Prefer: 3},
		want: with(func(s *State) { s.ISR = ids(1, 2) }),
	}, {
		name: "a reassignment starts with old and new replicas, the target first",
		from: whole,
		in:   Change{ISR: ids(1, 2, 3), MinISR: 2, Active: activeBrokers(1, 2, 3), Target: ids(4, 2, 5)},
		want: with(func(s *State) { s.Replicas, s.Origin, s.Target = ids(4, 2, 5, 1, 3), ids(1, 2, 3), ids(4, 2, 5) }),
	}, {
		name: "a reassignment continues while one added replica is out of sync",
		from: from(func(s *State) { s.Replicas, s.Origin, s.Target = ids(4, 2, 5, 1, 3), ids(1, 2, 3), ids(4, 2, 5) }),
		in:   Change{ISR: ids(1, 2, 3, 4), MinISR: 2, Active: activeBrokers(1, 2, 3, 4)},
		want: with(func(s *State) {
			s.Replicas, s.Origin, s.Target, s.ISR = ids(4, 2, 5, 1, 3), ids(1, 2, 3), ids(4, 2, 5), ids(1, 2, 3, 4)
		}),
		added: ids(4),
	}, {
		name: "completing a reassignment removes old replicas and elects a new leader",
		from: from(func(s *State) {
			s.Replicas, s.Origin, s.Target, s.ISR = ids(4, 2, 5, 1, 3), ids(1, 2, 3), ids(4, 2, 5), ids(1, 2, 3, 4)
		}),
		in:    Change{ISR: ids(1, 2, 3, 4, 5), MinISR: 2, Active: activeBrokers(1, 2, 3, 4, 5)},
		want:  with(func(s *State) { s.Replicas, s.ISR, s.Leader, s.Epoch = ids(4, 2, 5), ids(2, 4, 5), 4, 6 }),
		added: ids(4, 5),
	}, {
		name: "completing a reassignment increases the epoch even if the leader stays",
		from: from(func(s *State) { s.Replicas, s.Origin, s.Target = ids(1, 2, 4, 3), ids(1, 2, 3), ids(1, 2, 4) }),
		in:   Change{ISR: ids(1, 2, 4), MinISR: 2, Active: activeBrokers(1, 2, 4)},
		want: with(func(s *State) { s.Replicas, s.ISR, s.Epoch = ids(1, 2, 4), ids(1, 2, 4), 6 }), added: ids(4),
	}, {
		name: "a reassignment that adds no replica completes immediately",
		from: whole,
		in:   Change{ISR: ids(1, 2, 3), MinISR: 2, Active: activeBrokers(1, 2, 3), Target: ids(3, 2)},
		want: with(func(s *State) { s.Replicas, s.ISR, s.Leader, s.Epoch = ids(3, 2), ids(2, 3), 3, 6 }), added: ids(3),
	}, {
		name: "reordering the replicas keeps the leader and epoch",
		from: whole,
		in:   Change{ISR: ids(1, 2, 3), MinISR: 2, Active: activeBrokers(1, 2, 3), Target: ids(3, 2, 1)},
		want: with(func(s *State) { s.Replicas = ids(3, 2, 1) }),
	}, {
		name: "a reassignment waits until MinISR target replicas are in sync",
		from: from(func(s *State) { s.ISR = ids(1, 2) }),
		in:   Change{ISR: ids(1, 2), MinISR: 2, Active: activeBrokers(1, 2, 3), Target: ids(2, 3)},
		want: with(func(s *State) {
			s.Replicas, s.Origin, s.Target, s.ISR = ids(2, 3, 1), ids(1, 2, 3), ids(2, 3), ids(1, 2)
		}),
	}, {
		name: "a removed replica also leaves the ELR",
		from: from(func(s *State) {
			s.Replicas, s.Origin, s.Target, s.ISR, s.ELR = ids(1, 4, 2, 3), ids(1, 2, 3), ids(1, 4), ids(1), ids(2)
			s.LastKnownELR = ids(3)
		}),
		in:   Change{ISR: ids(1, 4), MinISR: 2, Active: activeBrokers(1, 4)},
		want: with(func(s *State) { s.Replicas, s.ISR, s.Epoch = ids(1, 4), ids(1, 4), 6 }), added: ids(4),
	}, {
		name: "a second reassignment replaces the first and keeps its origin",
		from: from(func(s *State) { s.Replicas, s.Origin, s.Target = ids(4, 1, 2, 3), ids(1, 2, 3), ids(4) }),
		in:   Change{ISR: ids(1, 2, 3), MinISR: 1, Active: activeBrokers(1, 2, 3), Target: ids(1, 5)},
		want: with(func(s *State) { s.Replicas, s.Origin, s.Target = ids(1, 5, 4, 2, 3), ids(1, 2, 3), ids(1, 5) }),
	}, {
		name: "reassigning to the origin cancels the reassignment",
		from: from(func(s *State) { s.Replicas, s.Origin, s.Target = ids(4, 1, 2, 3), ids(1, 2, 3), ids(4) }),
		in:   Change{ISR: ids(1, 2, 3), MinISR: 2, Active: activeBrokers(1, 2, 3), Target: ids(1, 2, 3)},
		want: with(func(s *State) { s.Epoch = 6 }),
	}, {
		name: "an unclean election clears the ELR and sets Recovering",
		from: from(func(s *State) { s.ISR, s.ELR, s.LastKnownELR, s.Leader = nil, ids(1), ids(2), NoBroker }),
		in:   Change{ISR: ids(3), MinISR: 2, Active: activeBrokers(3), Unclean: true},
		want: with(func(s *State) {
			s.ISR, s.Leader, s.Epoch, s.Recovering, s.LossyEpoch = ids(3), 3, 6, true, 6
		}), added: ids(3),
	}, {
		name: "LossyEpoch is the next epoch if an unclean election finds no active leader",
		from: from(func(s *State) { s.ISR, s.LastKnownELR, s.Leader = nil, ids(2), NoBroker }),
		in:   Change{ISR: ids(3), MinISR: 2, Unclean: true},
		want: with(func(s *State) { s.ISR, s.Leader, s.Recovering, s.LossyEpoch = ids(3), NoBroker, true, 6 }), added: ids(3),
	}, {
		name: "a clean election keeps LossyEpoch",
		from: from(func(s *State) { s.LossyEpoch = 3 }),
		in:   Change{ISR: ids(2, 3), MinISR: 2, Active: activeBrokers(2, 3)},
		want: with(func(s *State) { s.ISR, s.Leader, s.Epoch, s.LossyEpoch = ids(2, 3), 2, 6, 3 }), added: ids(2),
	}, {
		name: "Recovering stays set if the leader fails before reporting",
		from: from(func(s *State) { s.ISR, s.Leader, s.Recovering = ids(3), 3, true }),
		in:   Change{MinISR: 2, Active: activeBrokers(1)},
		want: with(func(s *State) { s.ISR, s.ELR, s.Leader, s.Epoch, s.Recovering = nil, ids(3), NoBroker, 6, true }),
	}, {
		name: "a recovered leader may expand the ISR",
		from: from(func(s *State) { s.ISR, s.Leader, s.Recovering = ids(3), 3, true }),
		in:   Change{ISR: ids(2, 3), MinISR: 2, Active: activeBrokers(2, 3), Recovered: true},
		want: with(func(s *State) { s.ISR, s.Leader = ids(2, 3), 3 }), added: ids(2),
	}}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			before := tt.from
			require.NoError(t, before.Validate())
			got, added := tt.from.Change(tt.in)
			require.Equal(t, tt.want, got)
			require.Equal(t, tt.added, added)
			require.NoError(t, got.Validate())
			require.Equal(t, before, tt.from, "Change must not modify its receiver")
			require.True(t, got.isValidSuccessorOf(tt.from))
		})
	}
}

func TestPartitionStateValidationRejectsBrokenInvariants(t *testing.T) {
	good := State{Replicas: ids(3, 1, 2), ISR: ids(1), ELR: ids(2), LastKnownELR: ids(3), Leader: 1}
	require.NoError(t, good.Validate())
	tests := []struct {
		name string
		edit func(*State)
		want string
	}{
		{"no replicas", func(s *State) { s.Replicas = nil }, "Replicas is empty"},
		{"a replica twice", func(s *State) { s.Replicas = ids(1, 2, 3, 1) }, "Replicas has 1 twice"},
		{"an invalid broker ID", func(s *State) { s.Replicas = ids(1, 2, 3, 0) }, "Replicas has 0, which is no broker's id"},
		{"an ISR out of order", func(s *State) { s.ISR, s.ELR = ids(2, 1), nil }, "ISR does not rise at 1"},
		{"a member twice", func(s *State) { s.ISR = ids(1, 1) }, "ISR does not rise at 1"},
		{"a non-replica in the ELR", func(s *State) { s.ELR = ids(2, 4) }, "ELR has 4, which is no replica"},
		{"a member of two sets", func(s *State) { s.LastKnownELR = ids(2, 3) }, "2 is in ELR and in LastKnownELR"},
		{"a leader outside the ISR", func(s *State) { s.Leader = 2 }, "Leader 2 is not in the ISR"},
		{"an epoch below zero", func(s *State) { s.Epoch = -1 }, "Epoch is -1"},
		{"a partition epoch below zero", func(s *State) { s.PartitionEpoch = -1 }, "PartitionEpoch is -1"},
		{"a target without an origin", func(s *State) { s.Target = ids(1) }, "not those of a reassignment"},
		{"a target that is not a replica", func(s *State) { s.Origin, s.Target = ids(1, 2, 3), ids(1, 4) }, "not those of a reassignment"},
		{"a duplicate in the target", func(s *State) { s.Origin, s.Target = ids(1, 2, 3), ids(1, 1) }, "not those of a reassignment"},
		{"a lossy epoch below zero", func(s *State) { s.LossyEpoch = -1 }, "LossyEpoch is -1"},
		{"a lossy epoch in the future", func(s *State) { s.LossyEpoch = 2 }, "LossyEpoch is 2, Epoch 0"},
		{"others in sync while recovering", func(s *State) { s.ISR, s.ELR, s.Recovering = ids(1, 2), nil, true }, "ISR has 2 members while Recovering"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			bad := good
			tt.edit(&bad)
			require.ErrorContains(t, bad.Validate(), tt.want)
		})
	}
}
