package group

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// coordinatorDriver drives the coordinator of group g step by step. Topic a has four partitions,
// and topic b has two. Responses are formatted as "ok e<epoch> v<version> <partitions>", "empty",
// "delayed" or the text of the error code.
type coordinatorDriver struct {
	t                *testing.T
	coordinator      *Coordinator
	now              time.Time
	topics           []Topic
	sequenceByMember map[string]int64
	lastToken        uint64
	responses        map[uint64]string
	records          []Record
	nextTickAt       time.Time
	blockingMembers  []Waiting
}

func newCoordinatorDriver(t *testing.T) *coordinatorDriver {
	return &coordinatorDriver{
		t: t, coordinator: newCoordinator("g", Config{}), now: time.Unix(1_700_000_000, 0),
		topics:           []Topic{{"a", partition.UUID{1}, 4}, {"b", partition.UUID{2}, 2}},
		sequenceByMember: map[string]int64{}, responses: map[uint64]string{},
	}
}

func (s *coordinatorDriver) step(in Input) {
	out := s.coordinator.Step(s.now, in)
	require.NoError(s.t, s.coordinator.Check())
	s.records = append(s.records, out.Records...)
	s.nextTickAt, s.blockingMembers = out.Wake, append(s.blockingMembers, out.Waiting...)
	for _, r := range out.Replies {
		_, twice := s.responses[r.Token]
		require.False(s.t, twice, "token %d got two replies", r.Token)
		s.responses[r.Token] = formatResponse(r.Response)
	}
}

func formatResponse(response any) string {
	switch r := response.(type) {
	case HeartbeatResponse:
		switch {
		case r.Code != partition.OK:
			return formatCode(r.Code)
		case r.Assignment == nil:
			return "empty"
		}
		return strings.TrimSpace(fmt.Sprintf("ok e%d v%d %s", r.Epoch, r.Assignment.Version, formatPartitionIDs(r.Assignment.Partitions)))
	case txn.Response:
		return formatCode(r.Code)
	case offsets.CommitResponse:
		if r.Code != partition.OK {
			return formatCode(r.Code)
		}
		var all []string
		for _, c := range r.Partitions {
			all = append(all, formatCode(c))
		}
		return strings.Join(all, ", ")
	}
	return "?"
}

func formatCode(c partition.Code) string { return strings.TrimPrefix(c.Error(), "partition: ") }

func formatPartitionIDs(ids []partition.ID) string {
	var all []string
	for _, id := range ids {
		all = append(all, fmt.Sprintf("%c%d", 'a'+id.Topic[0]-1, id.Partition))
	}
	return strings.Join(all, " ")
}

// parsePartitionIDs parses a partition list such as "a0 b1".
func parsePartitionIDs(text string) []partition.ID {
	ids := []partition.ID{}
	for f := range strings.FieldsSeq(text) {
		ids = append(ids, partitionID(f[0]-'a'+1, int(f[1]-'0')))
	}
	return ids
}

func (s *coordinatorDriver) sendHeartbeatRequest(r HeartbeatRequest) uint64 {
	r.Group = "g"
	if r.Sequence == 0 {
		s.sequenceByMember[r.Member]++
		r.Sequence = s.sequenceByMember[r.Member]
	}
	s.lastToken++
	s.step(Heartbeat{Token: s.lastToken, Request: r, Topics: s.topics})
	return s.lastToken
}

func (s *coordinatorDriver) heartbeatRoundTrip(r HeartbeatRequest) string {
	return s.response(s.sendHeartbeatRequest(r))
}

func (s *coordinatorDriver) response(token uint64) string {
	if a, ok := s.responses[token]; ok {
		return a
	}
	return "delayed"
}

func (s *coordinatorDriver) join(member string, topics ...string) string {
	return s.heartbeatRoundTrip(HeartbeatRequest{Member: member, Topics: append([]string{}, topics...)})
}

// heartbeat sends a heartbeat that reports the owned partitions, and returns the response.
func (s *coordinatorDriver) heartbeat(member string, epoch MemberEpoch, version Version, owned string) string {
	return s.heartbeatRoundTrip(HeartbeatRequest{Member: member, Epoch: epoch, Version: version, Owned: parsePartitionIDs(owned)})
}

func (s *coordinatorDriver) advanceClock(d time.Duration) {
	s.now = s.now.Add(d)
	s.step(Tick{})
}

func (s *coordinatorDriver) commit(member string, epoch MemberEpoch, ids string) string {
	r := offsets.CommitRequest{Group: "g", Member: member, MemberEpoch: epoch}
	for _, id := range parsePartitionIDs(ids) {
		r.Partitions = append(r.Partitions, offsets.PartitionCommit{ID: id, Offset: 7, Epoch: 1})
	}
	s.lastToken++
	s.step(Commit{Token: s.lastToken, Request: r})
	return s.response(s.lastToken)
}

// reloadCoordinator replaces the coordinator with a new one that is loaded from the records.
func (s *coordinatorDriver) reloadCoordinator() {
	s.coordinator = newCoordinator("g", Config{})
	for _, rec := range s.records {
		s.coordinator.Load(rec)
	}
	s.step(Loaded{})
}

// startRebalance makes x and y subscribers of topic a. Member x owned all partitions, and has been
// asked to revoke a2 and a3 (epoch 1, version 2). Member y is waiting for them (epoch 2, version
// 1).
func (s *coordinatorDriver) startRebalance() {
	require.Equal(s.t, "ok e1 v1 a0 a1 a2 a3", s.join("x", "a"))
	require.Equal(s.t, "delayed", s.heartbeat("x", 1, 1, "a0 a1 a2 a3"))
	require.Equal(s.t, "ok e2 v1", s.join("y", "a"))
	require.Equal(s.t, "ok e1 v2 a0 a1", s.response(2), "the delayed heartbeat of x completes")
	require.Equal(s.t, "delayed", s.heartbeat("y", 2, 1, ""))
}

func TestCoordinatorHandlesMembershipChangesAndCommits(t *testing.T) {
	const yDelayed = 4 // token of the heartbeat that y sends in startRebalance
	tests := []struct {
		name string
		do   func(s *coordinatorDriver) string
		want string
	}{{
		name: "the first member gets everything",
		do:   func(s *coordinatorDriver) string { return s.join("x", "b", "a") },
		want: "ok e1 v1 a0 a1 a2 a3 b0 b1",
	}, {
		name: "unknown member with an epoch is rejected",
		do:   func(s *coordinatorDriver) string { return s.heartbeat("x", 1, 1, "") },
		want: "unknown member",
	}, {
		name: "join without a subscription is malformed",
		do:   func(s *coordinatorDriver) string { return s.heartbeatRoundTrip(HeartbeatRequest{Member: "x"}) },
		want: "malformed request",
	}, {
		name: "epoch below -2 is unsupported",
		do:   func(s *coordinatorDriver) string { s.join("x", "a"); return s.heartbeat("x", -3, 1, "") },
		want: "unsupported",
	}, {
		name: "an assignor that the broker does not have is unsupported",
		do: func(s *coordinatorDriver) string {
			return s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Topics: []string{}, Assignor: "mine"})
		},
		want: "unsupported",
	}, {
		name: "cooperative-sticky is another name for uniform",
		do: func(s *coordinatorDriver) string {
			return s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Topics: []string{}, Assignor: "cooperative-sticky"})
		},
		want: "ok e1 v1",
	}, {
		name: "heartbeat without an update gets an empty response after the interval",
		do: func(s *coordinatorDriver) string {
			s.join("x", "a")
			token := s.sendHeartbeatRequest(HeartbeatRequest{Member: "x", Epoch: 1, Version: 1})
			s.advanceClock(3*time.Second - 1)
			require.Equal(s.t, "delayed", s.response(token))
			s.advanceClock(1)
			return s.response(token)
		},
		want: "empty",
	}, {
		name: "newer heartbeat replaces the delayed one",
		do: func(s *coordinatorDriver) string {
			s.join("x", "a")
			first := s.sendHeartbeatRequest(HeartbeatRequest{Member: "x", Epoch: 1, Version: 1})
			return s.heartbeat("x", 1, 1, "a0 a1 a2 a3") + ", " + s.response(first)
		},
		want: "delayed, empty",
	}, {
		name: "canceled heartbeat gets no reply",
		do: func(s *coordinatorDriver) string {
			s.join("x", "a")
			token := s.sendHeartbeatRequest(HeartbeatRequest{Member: "x", Epoch: 1, Version: 1})
			s.step(Forget{Token: token})
			s.advanceClock(4 * time.Second)
			return s.response(token)
		},
		want: "delayed",
	}, {
		name: "epoch from the future is fenced",
		do:   func(s *coordinatorDriver) string { s.join("x", "a"); return s.heartbeat("x", 2, 1, "") },
		want: "fenced member epoch",
	}, {
		name: "partition is not reassigned while its owner still holds it",
		do: func(s *coordinatorDriver) string {
			s.startRebalance()
			return s.heartbeat("x", 1, 2, "a0 a1 a3") + ", " + s.response(yDelayed)
		},
		want: "delayed, delayed",
	}, {
		name: "report of owned partitions is ignored unless it has the latest version",
		do: func(s *coordinatorDriver) string {
			s.startRebalance()
			return s.heartbeat("x", 1, 1, "a0 a1") + ", " + s.response(yDelayed)
		},
		want: "ok e1 v2 a0 a1, delayed",
	}, {
		name: "member that sends no report is assumed to own its partitions",
		do: func(s *coordinatorDriver) string {
			s.startRebalance()
			s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Epoch: 1, Version: 2})
			return s.response(yDelayed)
		},
		want: "delayed",
	}, {
		name: "revoked partitions go immediately to the waiting member",
		do: func(s *coordinatorDriver) string {
			s.startRebalance()
			return s.heartbeat("x", 1, 2, "a0 a1") + ", " + s.response(yDelayed)
		},
		want: "ok e2 v3 a0 a1, ok e2 v2 a2 a3",
	}, {
		name: "leaving member frees all its partitions",
		do: func(s *coordinatorDriver) string {
			s.startRebalance()
			return s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Epoch: Leave}) + ", " + s.response(yDelayed)
		},
		want: "empty, ok e3 v2 a0 a1 a2 a3",
	}, {
		name: "member without heartbeats is fenced after the session timeout",
		do: func(s *coordinatorDriver) string {
			s.startRebalance()
			s.advanceClock(29 * time.Second)
			waiting := s.sendHeartbeatRequest(HeartbeatRequest{Member: "y", Epoch: 2, Version: 1, Owned: parsePartitionIDs("")})
			s.advanceClock(time.Second - 1)
			require.Equal(s.t, "delayed", s.response(waiting))
			s.advanceClock(1)
			return s.response(waiting)
		},
		want: "ok e3 v2 a0 a1 a2 a3",
	}, {
		name: "delaying a heartbeat does not extend the session",
		do: func(s *coordinatorDriver) string {
			s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Topics: []string{"a"}, SessionMs: 6000})
			s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Epoch: 1, Version: 1})
			s.advanceClock(2 * time.Second)
			s.advanceClock(4 * time.Second)
			return s.heartbeat("x", 1, 1, "")
		},
		want: "unknown member",
	}, {
		name: "member that does not revoke is fenced after the rebalance timeout",
		do: func(s *coordinatorDriver) string {
			s.startRebalance()
			for range 30 {
				s.heartbeat("x", 1, 2, "a0 a1 a2 a3")
				s.heartbeat("y", 2, 1, "")
				s.advanceClock(2 * time.Second)
			}
			return s.heartbeat("x", 1, 2, "a0 a1 a2 a3")
		},
		want: "unknown member",
	}, {
		name: "member that missed a revocation gets at least its session timeout",
		do: func(s *coordinatorDriver) string {
			s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Topics: []string{"a"}, RebalanceMs: 5000})
			s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Epoch: 1, Version: 1})
			s.join("y", "a")
			s.advanceClock(29 * time.Second)
			return s.heartbeat("x", 1, 1, "a0 a1 a2 a3")
		},
		want: "ok e1 v2 a0 a1",
	}, {
		name: "previous epoch is accepted after a lost response, and the assignment is resent",
		do: func(s *coordinatorDriver) string {
			s.startRebalance()
			s.heartbeat("x", 1, 2, "a0 a1")
			return s.heartbeat("x", 1, 2, "a0 a1")
		},
		want: "ok e2 v3 a0 a1",
	}, {
		name: "previous epoch with unassigned partitions is fenced",
		do: func(s *coordinatorDriver) string {
			s.startRebalance()
			s.heartbeat("x", 1, 2, "a0 a1")
			return s.heartbeat("x", 1, 2, "a0 a1 a2")
		},
		want: "fenced member epoch",
	}, {
		name: "previous epoch without a report is fenced",
		do: func(s *coordinatorDriver) string {
			s.startRebalance()
			s.heartbeat("x", 1, 2, "a0 a1")
			return s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Epoch: 1, Version: 2})
		},
		want: "fenced member epoch",
	}, {
		name: "member is not reconciled further until it confirms its assignment",
		do: func(s *coordinatorDriver) string {
			s.startRebalance()
			s.heartbeat("x", 1, 2, "a0 a1")
			s.join("z", "a")
			return s.heartbeat("x", 1, 2, "a0 a1") + ", " + s.heartbeat("x", 2, 3, "a0 a1")
		},
		want: "ok e2 v3 a0 a1, ok e2 v4 a0",
	}, {
		name: "late request changes nothing",
		do: func(s *coordinatorDriver) string {
			s.startRebalance()
			s.heartbeat("x", 1, 2, "a0 a1 a2 a3")
			return s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Epoch: Leave, Sequence: 1}) + ", " + s.response(yDelayed)
		},
		want: "empty, delayed",
	}, {
		name: "late join does not free owned partitions",
		do: func(s *coordinatorDriver) string {
			s.startRebalance()
			s.heartbeat("x", 1, 2, "a0 a1 a2 a3")
			return s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Sequence: 2, Topics: []string{"a"}}) + ", " + s.response(yDelayed)
		},
		want: "empty, delayed",
	}, {
		name: "superseded join is still ignored after a reload",
		do: func(s *coordinatorDriver) string {
			s.join("x", "a")
			s.join("x", "a")
			s.reloadCoordinator()
			return s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Sequence: 1, Topics: []string{"a"}}) + ", " + s.heartbeat("x", 2, 3, "a0 a1 a2 a3")
		},
		want: "empty, delayed",
	}, {
		name: "duplicate join gets the same response",
		do: func(s *coordinatorDriver) string {
			s.join("x", "a")
			return s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Sequence: 1, Topics: []string{"a"}})
		},
		want: "ok e1 v1 a0 a1 a2 a3",
	}, {
		name: "rejoining member releases its partitions and gets a higher epoch",
		do: func(s *coordinatorDriver) string {
			s.startRebalance()
			return s.join("x", "a") + ", " + s.response(yDelayed)
		},
		want: "ok e3 v4 a0 a1, ok e3 v2 a2 a3",
	}, {
		name: "partition that returns to the target during revocation stays with its owner",
		do: func(s *coordinatorDriver) string {
			s.startRebalance()
			s.heartbeatRoundTrip(HeartbeatRequest{Member: "y", Epoch: Leave})
			// x still holds a2 and a3 when they return to its target.
			delayed := s.heartbeat("x", 1, 2, "a0 a1 a2 a3")
			return delayed + ", " + s.heartbeat("x", 1, 2, "a0 a1") + ", " + s.join("z", "a")
		},
		want: "delayed, ok e3 v3 a0 a1 a2 a3, ok e4 v1",
	}, {
		name: "new subscription raises the group epoch",
		do: func(s *coordinatorDriver) string {
			s.join("x", "a")
			return s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Epoch: 1, Version: 1, Owned: parsePartitionIDs("a0 a1 a2 a3"), Topics: []string{"b", "a"}, SessionMs: -1, RebalanceMs: -1})
		},
		want: "ok e2 v2 a0 a1 a2 a3 b0 b1",
	}, {
		name: "repeating the same subscription changes nothing",
		do: func(s *coordinatorDriver) string {
			s.join("x", "a", "b")
			return s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Epoch: 1, Version: 1, Topics: []string{"b", "a"}, SessionMs: -1, RebalanceMs: -1})
		},
		want: "delayed",
	}, {
		name: "added partitions complete the delayed heartbeat",
		do: func(s *coordinatorDriver) string {
			s.join("x", "b")
			token := s.sendHeartbeatRequest(HeartbeatRequest{Member: "x", Epoch: 1, Version: 1})
			s.topics = []Topic{{"b", partition.UUID{2}, 3}}
			s.step(Changed{Topics: s.topics})
			return s.response(token)
		},
		want: "ok e2 v2 b0 b1 b2",
	}, {
		name: "lower partition count is ignored as stale metadata",
		do: func(s *coordinatorDriver) string {
			s.join("x", "b")
			token := s.sendHeartbeatRequest(HeartbeatRequest{Member: "x", Epoch: 1, Version: 1})
			s.step(Changed{Topics: []Topic{{"b", partition.UUID{2}, 1}}})
			return s.response(token)
		},
		want: "delayed",
	}, {
		name: "members keep their assignments across a reload",
		do: func(s *coordinatorDriver) string {
			s.startRebalance()
			s.reloadCoordinator()
			waiting := s.sendHeartbeatRequest(HeartbeatRequest{Member: "y", Epoch: 2, Version: 1, Owned: parsePartitionIDs("")})
			s.heartbeat("x", 1, 2, "a0 a1")
			return s.response(waiting)
		},
		want: "ok e2 v2 a2 a3",
	}, {
		name: "after a reload partitions count as owned until their owner reports otherwise",
		do: func(s *coordinatorDriver) string {
			s.startRebalance()
			s.reloadCoordinator()
			waiting := s.sendHeartbeatRequest(HeartbeatRequest{Member: "y", Epoch: 2, Version: 1, Owned: parsePartitionIDs("")})
			s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Epoch: 1, Version: 2})
			return s.response(waiting)
		},
		want: "delayed",
	}, {
		name: "reload restarts the session timeouts",
		do: func(s *coordinatorDriver) string {
			s.join("x", "a")
			s.advanceClock(29 * time.Second)
			s.reloadCoordinator()
			s.advanceClock(29 * time.Second)
			return s.heartbeat("x", 1, 1, "a0 a1 a2 a3")
		},
		want: "delayed",
	}, {
		name: "records left over from compaction do not create members",
		do: func(s *coordinatorDriver) string {
			s.records = []Record{
				TargetRecord{Member: "x", Partitions: parsePartitionIDs("a0")},
				CurrentRecord{Member: "x", Epoch: 1, Version: 1, Assigned: []AssignedPartition{{partitionID(1, 0), 1}}},
				CurrentRecord{Gone: true, Member: "w"}, EpochRecord{Epoch: 4}, TargetEpochRecord{Epoch: 4},
			}
			s.reloadCoordinator()
			return s.heartbeat("x", 1, 1, "a0") + ", " + s.join("y", "a")
		},
		want: "unknown member, ok e5 v1 a0 a1 a2 a3",
	}, {
		name: "of two owners in the records the later one stays",
		do: func(s *coordinatorDriver) string {
			s.join("x", "a")
			s.records = append(s.records, MemberRecord{Member: "y", Joined: 1, Topics: []string{"a"}},
				CurrentRecord{Member: "y", Epoch: 2, Version: 1, State: Unreleased, Assigned: []AssignedPartition{{partitionID(1, 0), 2}}},
				EpochRecord{Epoch: 2}, TargetEpochRecord{Epoch: 2})
			s.reloadCoordinator()
			return s.heartbeat("x", 1, 1, "a0")
		},
		want: "unknown member",
	}, {
		name: "commit for held partitions is accepted",
		do:   func(s *coordinatorDriver) string { s.startRebalance(); return s.commit("x", 1, "a0 a2") },
		want: "ok, ok",
	}, {
		name: "commit for another member's partition is rejected",
		do: func(s *coordinatorDriver) string {
			s.startRebalance()
			s.heartbeat("x", 1, 2, "a0 a1")
			return s.commit("x", 2, "a0 a2") + ", " + s.commit("y", 2, "a2")
		},
		want: "ok, stale member epoch, ok",
	}, {
		name: "commit in flight during an epoch change is accepted",
		do: func(s *coordinatorDriver) string {
			s.startRebalance()
			s.heartbeat("x", 1, 2, "a0 a1")
			return s.commit("x", 1, "a0")
		},
		want: "ok",
	}, {
		name: "commit from before a rejoin is rejected even for the same partition",
		do:   func(s *coordinatorDriver) string { s.join("x", "a"); s.join("x", "a"); return s.commit("x", 1, "a0") },
		want: "stale member epoch",
	}, {
		name: "commit with a future epoch is rejected",
		do:   func(s *coordinatorDriver) string { s.join("x", "a"); return s.commit("x", 2, "a0") },
		want: "stale member epoch",
	}, {
		name: "commit from an unknown member is rejected",
		do:   func(s *coordinatorDriver) string { s.join("x", "a"); return s.commit("z", 1, "a0") },
		want: "unknown member",
	}, {
		name: "non-member commit is rejected while the group has members",
		do:   func(s *coordinatorDriver) string { s.join("x", "a"); return s.commit("", offsets.NoMember, "a0") },
		want: "group is not empty",
	}, {
		name: "non-member commit is accepted while the group is empty",
		do:   func(s *coordinatorDriver) string { return s.commit("", offsets.NoMember, "a0") },
		want: "ok",
	}}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			require.Equal(t, tt.want, tt.do(newCoordinatorDriver(t)))
		})
	}
}

func TestOutOfOrderCommitIsRejected(t *testing.T) {
	s := newCoordinatorDriver(t)
	s.join("x", "a")
	for i, tt := range []struct {
		sequence int64
		want     string
	}{{2, "ok"}, {1, "timed out"}, {2, "timed out"}, {3, "ok"}} {
		s.step(Commit{Token: uint64(100 + i), Request: offsets.CommitRequest{
			Group: "g", Member: "x", MemberEpoch: 1, Sequence: tt.sequence,
			Partitions: []offsets.PartitionCommit{{ID: partitionID(1, 0), Offset: log.Offset(tt.sequence)}},
		}})
		require.Equal(t, tt.want, s.response(uint64(100+i)))
	}
	got := s.coordinator.Fetch(offsets.FetchRequest{Group: "g", Member: "x", MemberEpoch: 1})
	require.Equal(t, log.Offset(3), got.Partitions[0].Commit.Offset)
	require.Equal(t, partition.UnknownMember, s.coordinator.Fetch(offsets.FetchRequest{Member: "z", MemberEpoch: 1}).Code)
	require.Equal(t, partition.StaleMember, s.coordinator.Fetch(offsets.FetchRequest{Member: "x", MemberEpoch: 2}).Code)
}

func TestAssignmentEpochEqualsGroupEpochAfterLastMemberLeaves(t *testing.T) {
	s := newCoordinatorDriver(t)
	s.join("x", "a")
	s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Epoch: Leave})
	require.Equal(t, GroupEpoch(2), s.coordinator.groupEpoch)
	require.Equal(t, GroupEpoch(2), s.coordinator.targetEpoch)
	require.Equal(t, Empty, s.coordinator.Info().Status)
	require.Empty(t, s.coordinator.memberIDByPartition)
}

func TestAssignorPanicKeepsPreviousAssignment(t *testing.T) {
	s := newCoordinatorDriver(t)
	s.join("x", "a")
	s.coordinator.cfg.Assignor = fakeAssignor(func([]Subscriber) [][]partition.ID { panic("boom") })
	require.Equal(t, "ok e2 v1", s.join("y", "a"))
	require.Equal(t, "ok e2 v2 a0 a1 a2 a3", s.heartbeat("x", 1, 1, "a0 a1 a2 a3"))
}
