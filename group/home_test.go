package group

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

func incarnation(n uint64) partition.UUID { return partition.UUID{9}.WithStartCount(n) }

func TestMemberIsRemovedWhenItsProcessExits(t *testing.T) {
	dir, other := partition.UUID{1}, partition.UUID{2}
	registered := partition.Broker{ID: 1, Directory: dir, Incarnation: incarnation(2)}
	tests := []struct {
		name string
		home Home
		next partition.Broker
		gone bool
	}{
		{"a later process has the directory", Home{1, dir, incarnation(2)}, partition.Broker{ID: 1, Directory: dir, Incarnation: incarnation(3), Fenced: true}, true},
		{"the broker is fenced: it may be alive", Home{1, dir, incarnation(2)}, partition.Broker{ID: 1, Directory: dir, Incarnation: incarnation(2), Fenced: true}, false},
		{"the same process has registered again", Home{1, dir, incarnation(2)}, partition.Broker{ID: 1, Epoch: 7, Directory: dir, Incarnation: incarnation(2)}, false},
		{"another directory: both processes may be alive", Home{1, dir, incarnation(2)}, partition.Broker{ID: 1, Directory: other, Incarnation: incarnation(3)}, false},
		{"the metadata is older than the member", Home{1, dir, incarnation(3)}, partition.Broker{ID: 1, Directory: dir, Incarnation: incarnation(2)}, false},
		{"another broker", Home{2, dir, incarnation(2)}, partition.Broker{ID: 1, Directory: dir, Incarnation: incarnation(3)}, false},
		{"a remote client", Home{}, partition.Broker{ID: 1, Directory: dir, Incarnation: incarnation(3)}, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := newCoordinatorDriver(t)
			s.step(Changed{Topics: s.topics, Brokers: []partition.Broker{registered}})
			require.Equal(t, "ok e1 v1 a0 a1 a2 a3", s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Topics: []string{"a"}, Home: tt.home}))
			s.reloadCoordinator() // the Home must survive a reload
			s.step(Changed{Topics: s.topics, Brokers: []partition.Broker{tt.next}})
			want := "ok e2 v1"
			if tt.gone {
				want = "ok e3 v1 a0 a1 a2 a3"
			}
			require.Equal(t, want, s.join("y", "a"))
		})
	}
}

func TestLateJoinFromExitedProcessIsRejected(t *testing.T) {
	s := newCoordinatorDriver(t)
	s.step(Changed{Topics: s.topics, Brokers: []partition.Broker{{ID: 1, Incarnation: incarnation(3)}}})
	require.Equal(t, "fenced member epoch", s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Topics: []string{"a"}, Home: Home{Broker: 1, Incarnation: incarnation(2)}}))
	require.True(t, s.coordinator.Gone())
}

func TestCoordinatorReportsMembersBlockingRebalanceOnce(t *testing.T) {
	s := newCoordinatorDriver(t)
	s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Topics: []string{"a"}, Client: "billing", Home: Home{Broker: 3}})
	s.reloadCoordinator() // x sends no more heartbeats
	end := s.now.Add(30 * time.Second)
	s.join("y", "a")
	s.heartbeat("y", 2, 1, "")
	s.advanceClock(slowRevocationThreshold - 1)
	require.Empty(t, s.blockingMembers)
	require.Equal(t, s.now.Add(1), s.nextTickAt)
	s.advanceClock(1)
	require.Equal(t, []Waiting{{Member: "x", Client: "billing", Broker: 3, Until: end}}, s.blockingMembers)
	require.Equal(t, "billing of broker 3", s.blockingMembers[0].String())
	s.advanceClock(time.Second)
	require.Len(t, s.blockingMembers, 1)
}
