package group

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

// joinStatic makes a member join with an instance ID and a subscription to topic a.
func (s *coordinatorDriver) joinStatic(member, instance string) string {
	return s.heartbeatRoundTrip(HeartbeatRequest{Member: member, Topics: []string{"a"}, Instance: instance})
}

// leaveTemporarily makes a static member leave temporarily.
func (s *coordinatorDriver) leaveTemporarily(member string) string {
	return s.heartbeatRoundTrip(HeartbeatRequest{Member: member, Epoch: LeaveForNow})
}

// joinTwoStaticMembers makes x (instance i) and y (instance j) subscribers of topic a. Member x
// owns a0 and a1, and y owns a2 and a3.
func (s *coordinatorDriver) joinTwoStaticMembers() {
	require.Equal(s.t, "ok e1 v1 a0 a1 a2 a3", s.joinStatic("x", "i"))
	s.heartbeat("x", 1, 1, "a0 a1 a2 a3")
	s.joinStatic("y", "j")
	s.heartbeat("y", 2, 1, "")
	require.Equal(s.t, "ok e2 v3 a0 a1", s.heartbeat("x", 1, 2, "a0 a1"))
	s.heartbeat("x", 2, 3, "a0 a1")
	require.Equal(s.t, "delayed", s.heartbeat("y", 2, 2, "a2 a3"))
}

func TestCoordinatorReservesPartitionsForStaticMembers(t *testing.T) {
	for _, tt := range []struct {
		name string
		do   func(s *coordinatorDriver) string
		want string
	}{{
		name: "returning instance gets its partitions without a rebalance",
		do: func(s *coordinatorDriver) string {
			s.joinTwoStaticMembers()
			y, epoch := s.lastToken, s.coordinator.groupEpoch
			require.Equal(s.t, "empty", s.leaveTemporarily("x"))
			back := s.joinStatic("z", "i")
			require.Equal(s.t, epoch, s.coordinator.groupEpoch)
			return back + ", " + s.response(y)
		},
		want: "ok e2 v4 a0 a1, delayed",
	}, {
		name: "instance may return to another coordinator",
		do: func(s *coordinatorDriver) string {
			s.joinTwoStaticMembers()
			s.leaveTemporarily("x")
			s.reloadCoordinator()
			return s.joinStatic("z", "i")
		},
		want: "ok e2 v4 a0 a1",
	}, {
		name: "instance that does not return loses its partitions at the session timeout",
		do: func(s *coordinatorDriver) string {
			s.joinTwoStaticMembers()
			s.leaveTemporarily("x")
			s.advanceClock(20 * time.Second)
			s.heartbeat("y", 2, 2, "a2 a3")
			s.advanceClock(10*time.Second - 1)
			before := s.response(s.lastToken)
			s.heartbeat("y", 2, 2, "a2 a3")
			s.advanceClock(1)
			return before + ", " + s.response(s.lastToken)
		},
		want: "empty, ok e3 v3 a0 a1 a2 a3",
	}, {
		name: "away member releases partitions for other members immediately",
		do: func(s *coordinatorDriver) string {
			s.joinStatic("x", "i")
			s.leaveTemporarily("x")
			return s.join("y", "a")
		},
		want: "ok e2 v1 a2 a3",
	}, {
		name: "takeover with other topics starts a new epoch",
		do: func(s *coordinatorDriver) string {
			s.joinStatic("x", "i")
			s.leaveTemporarily("x")
			return s.heartbeatRoundTrip(HeartbeatRequest{Member: "z", Topics: []string{"b"}, Instance: "i"})
		},
		want: "ok e2 v3 b0 b1",
	}, {
		name: "instance returns after its process has ended",
		do: func(s *coordinatorDriver) string {
			home := Home{Broker: 1, Directory: partition.UUID{1}, Incarnation: partition.UUID{}.WithStartCount(1)}
			s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Topics: []string{"a"}, Instance: "i", Home: home})
			s.step(Changed{Topics: s.topics, Brokers: []partition.Broker{{ID: 1, Directory: home.Directory, Incarnation: partition.UUID{}.WithStartCount(2)}}})
			require.Equal(s.t, GroupEpoch(1), s.coordinator.groupEpoch)
			return s.joinStatic("z", "i")
		},
		want: "ok e1 v2 a0 a1 a2 a3",
	}, {
		name: "second member of an instance is fenced once the first sends a heartbeat",
		do: func(s *coordinatorDriver) string {
			s.joinTwoStaticMembers()
			require.Equal(s.t, "unreleased instance id", s.joinStatic("z", "i"))
			require.Equal(s.t, "unreleased instance id", s.joinStatic("z", "i"))
			s.heartbeat("x", 2, 3, "a0 a1")
			return s.joinStatic("z", "i") + ", " + s.heartbeat("x", 2, 3, "a0 a1")
		},
		want: "fenced instance id, delayed",
	}, {
		name: "claim completes the first member's delayed heartbeat",
		do: func(s *coordinatorDriver) string {
			s.joinStatic("x", "i")
			s.heartbeat("x", 1, 1, "a0 a1 a2 a3")
			s.joinStatic("z", "i")
			return s.response(2)
		},
		want: "empty",
	}, {
		name: "crashed instance is taken over at its session timeout",
		do: func(s *coordinatorDriver) string {
			s.joinTwoStaticMembers()
			for range 29 {
				s.advanceClock(time.Second)
				s.heartbeat("y", 2, 2, "a2 a3")
				require.Equal(s.t, "unreleased instance id", s.joinStatic("z", "i"))
			}
			s.advanceClock(time.Second)
			return s.joinStatic("z", "i")
		},
		want: "ok e2 v4 a0 a1",
	}, {
		name: "requests from a replaced member are rejected",
		do: func(s *coordinatorDriver) string {
			s.joinTwoStaticMembers()
			s.leaveTemporarily("x")
			away := s.heartbeat("x", 2, 3, "a0 a1")
			s.joinStatic("z", "i")
			return away + ", " + s.heartbeat("x", 2, 3, "a0 a1") + ", " + s.commit("x", 2, "a0") + ", " + s.commit("z", 2, "a0")
		},
		want: "fenced member epoch, unknown member, unknown member, ok",
	}, {
		name: "an operator removes the member of an instance",
		do: func(s *coordinatorDriver) string {
			s.joinStatic("x", "i")
			s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Epoch: Leave, Sequence: 1 << 62})
			return s.join("y", "a")
		},
		want: "ok e3 v1 a0 a1 a2 a3",
	}, {
		name: "an earlier release has removed the member, and compaction has left its options",
		do: func(s *coordinatorDriver) string {
			s.records = []Record{OptionsRecord{Member: "x", Instance: "i"}, EpochRecord{Epoch: 1}, TargetEpochRecord{Epoch: 1}}
			s.reloadCoordinator()
			require.Empty(s.t, s.coordinator.memberIDs)
			require.Contains(s.t, s.records, OptionsRecord{Gone: true, Member: "x"})
			return s.joinStatic("y", "i")
		},
		want: "ok e2 v1 a0 a1 a2 a3",
	}, {
		name: "member without an instance leaves permanently",
		do:   func(s *coordinatorDriver) string { s.join("x", "a"); s.leaveTemporarily("x"); return s.join("y", "a") },
		want: "ok e3 v1 a0 a1 a2 a3",
	}} {
		t.Run(tt.name, func(t *testing.T) {
			require.Equal(t, tt.want, tt.do(newCoordinatorDriver(t)))
		})
	}
}

func TestStaticMemberJoinsAndLeavesWithInstanceID(t *testing.T) {
	for _, tt := range []struct {
		name string
		in   []SessionInput // sent 10 s apart
		want string         // epoch and instance ID of the last request, or the fatal error
	}{
		{"joins with its instance", []SessionInput{Tick{}}, `0 "i"`},
		{"retries while another member may have the instance", []SessionInput{Tick{}, errorResponse(1, partition.UnreleasedInstance), Tick{}}, `0 "i"`},
		{"ends when another live member has it", []SessionInput{Tick{}, errorResponse(1, partition.FencedInstance)}, "fatal fenced instance id"},
		{"leaves temporarily", []SessionInput{Tick{}, Quit{}}, `-2 ""`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			now := time.Unix(1_700_000_000, 0)
			x := NewSession(SessionConfig{Group: "g", Member: "x", Topics: []string{"a"}, Instance: "i"})
			got := ""
			for _, in := range tt.in {
				out := x.Step(now, in)
				if got = formatSessionOutput(out); out.Send != nil {
					got = fmt.Sprintf("%d %q", out.Send.Epoch, out.Send.Instance)
				}
				now = now.Add(10 * time.Second)
			}
			require.Equal(t, tt.want, got)
		})
	}
}
