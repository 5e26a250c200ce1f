package group

import (
	"fmt"
	"strings"
	"testing"
	"time"
	"unsafe"

	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// assignmentResponse returns a response with an assignment. If revoke is set, the coordinator is
// waiting for a revocation.
func assignmentResponse(sequence int64, epoch MemberEpoch, version Version, owned string, revoke bool) Answered {
	r := HeartbeatResponse{Epoch: epoch, IntervalMs: 3000, SessionMs: 9000, Assignment: &Assignment{Version: version, Partitions: parsePartitionIDs(owned)}}
	if revoke {
		r.RebalanceMs = 5000
	}
	return Answered{Sequence: sequence, Response: r}
}

// emptyResponse returns a successful response without an assignment.
func emptyResponse(sequence int64) Answered {
	return Answered{Sequence: sequence, Response: HeartbeatResponse{IntervalMs: 3000, SessionMs: 9000}}
}

func errorResponse(sequence int64, code partition.Code) Answered {
	return Answered{Sequence: sequence, Response: HeartbeatResponse{Code: code}}
}

// formatSessionOutput formats an output as "lost ...; revoke ...; assigned ...; send #n e<epoch>
// v<version> [full] ...".
func formatSessionOutput(out SessionOutput) string {
	var all []string
	add := func(format string, args ...any) { all = append(all, strings.TrimSpace(fmt.Sprintf(format, args...))) }
	if out.Lost != nil {
		add("lost %s", formatPartitionIDs(out.Lost))
	}
	if out.Revoke != nil {
		add("revoke %s", formatPartitionIDs(out.Revoke))
	}
	if out.Returned != nil {
		add("returned %s", formatPartitionIDs(out.Returned))
	}
	if out.Assigned != nil {
		add("assigned %s", formatPartitionIDs(out.Assigned))
	}
	if r := out.Send; r != nil {
		full := ""
		if r.Topics != nil {
			full = "full "
		}
		add("send #%d e%d v%d %s%s", r.Sequence, r.Epoch, r.Version, full, formatPartitionIDs(r.Owned))
	}
	if out.Left {
		add("left")
	}
	if out.Fatal != partition.OK {
		add("fatal %s", formatCode(out.Fatal))
	}
	return strings.Join(all, "; ")
}

// In each case, the member subscribes to topic a, the session timeout is 9 s and the heartbeat
// interval is 3 s. A time.Duration among the inputs advances the clock and then sends a Tick.
func TestMemberSessionHandlesResponsesAndTimeouts(t *testing.T) {
	const s = time.Second
	joined := []any{Tick{}, assignmentResponse(1, 1, 1, "a0 a1", false)} // sends #2
	with := func(in ...any) []any { return append(append([]any{}, joined...), in...) }
	tests := []struct {
		name string
		in   []any
		want string // output for the last input
	}{{
		name: "sends a full join request at the first tick",
		in:   []any{Tick{}},
		want: "send #1 e0 v0 full",
	}, {
		name: "applies an assignment and confirms it immediately",
		in:   joined,
		want: "assigned a0 a1; send #2 e1 v1 a0 a1",
	}, {
		name: "join without a response is resent",
		in:   []any{Tick{}, 3 * s},
		want: "send #2 e0 v0 full",
	}, {
		name: "join with an empty response is retried after a backoff",
		in:   []any{Tick{}, emptyResponse(1), 20 * time.Millisecond},
		want: "send #2 e0 v0 full",
	}, {
		name: "failed call is retried in full after a backoff",
		in:   with(Unanswered{2}, 20*time.Millisecond),
		want: "send #3 e1 v1 full a0 a1",
	}, {
		name: "NotCoordinator is retried",
		in:   with(errorResponse(2, partition.NotCoordinator), 20*time.Millisecond),
		want: "send #3 e1 v1 full a0 a1",
	}, {
		name: "backoff grows with consecutive failures",
		in:   with(Unanswered{2}, 20*time.Millisecond, Unanswered{3}, 39*time.Millisecond),
		want: "",
	}, {
		name: "empty response to a delayed heartbeat triggers the next one",
		in:   with(3*s, emptyResponse(2)),
		want: "send #3 e1 v1 a0 a1",
	}, {
		name: "early empty response does not trigger the next heartbeat",
		in:   with(emptyResponse(2)),
		want: "",
	}, {
		name: "response to an older request is ignored",
		in:   with(assignmentResponse(1, 9, 9, "a3", false)),
		want: "",
	}, {
		name: "duplicate response is ignored",
		in:   with(assignmentResponse(2, 2, 2, "a0 a1 a2", false), assignmentResponse(2, 2, 3, "a0", false)),
		want: "",
	}, {
		name: "stops delivering a revoked partition but still reports it as owned",
		in:   with(assignmentResponse(2, 1, 2, "a0", true)),
		want: "revoke a1; send #3 e1 v2 a0 a1",
	}, {
		name: "reports a completed revocation immediately",
		in:   with(assignmentResponse(2, 1, 2, "a0", true), Revoked{parsePartitionIDs("a1")}),
		want: "send #4 e1 v2 a0",
	}, {
		name: "does not report a partial revocation",
		in:   with(assignmentResponse(2, 1, 2, "", true), Revoked{parsePartitionIDs("a1")}),
		want: "",
	}, {
		name: "partition reassigned during its revocation is taken afterwards",
		in:   with(assignmentResponse(2, 1, 2, "a0", true), assignmentResponse(3, 2, 3, "a0 a1", false), Revoked{parsePartitionIDs("a1")}),
		want: "assigned a1; send #5 e2 v3 a0 a1",
	}, {
		name: "loses all partitions if a revocation times out",
		in:   with(assignmentResponse(2, 1, 2, "a0", true), 4*s+900*time.Millisecond, 100*time.Millisecond),
		want: "lost a0 a1; send #5 e0 v0 full",
	}, {
		name: "rebalance timeout starts when the request that learned of it was sent",
		in:   with(2*s, assignmentResponse(2, 1, 2, "a0", true), 3*s),
		want: "lost a0 a1; send #4 e0 v0 full",
	}, {
		name: "loses all partitions if its report is not acknowledged in time",
		in:   with(assignmentResponse(2, 1, 2, "a0", true), Revoked{parsePartitionIDs("a1")}, 4*s+900*time.Millisecond, 100*time.Millisecond),
		want: "lost a0; send #6 e0 v0 full",
	}, {
		name: "acknowledged revocation clears the deadline",
		in:   with(assignmentResponse(2, 1, 2, "a0", true), Revoked{parsePartitionIDs("a1")}, assignmentResponse(4, 2, 3, "a0", false), 4*s, emptyResponse(5), 3*s),
		want: "",
	}, {
		name: "revocation of lost partitions is not reported",
		in:   with(assignmentResponse(2, 1, 2, "a0", true), errorResponse(3, partition.FencedMember), Revoked{parsePartitionIDs("a1")}),
		want: "",
	}, {
		name: "lease starts when the last successful request was sent",
		in:   with(4*s, 4*s, s),
		want: "lost a0 a1; send #4 e0 v0 full",
	}, {
		name: "loses all partitions on resuming after the lease, even if a response arrives first",
		in:   with(time.Duration(-1), assignmentResponse(2, 2, 2, "a0 a1 a2", false)),
		want: "lost a0 a1; send #3 e0 v0 full",
	}, {
		name: "fenced member joins again at once",
		in:   with(errorResponse(2, partition.FencedMember)),
		want: "lost a0 a1; send #3 e0 v0 full",
	}, {
		name: "unknown member joins again at once",
		in:   with(errorResponse(2, partition.UnknownMember)),
		want: "lost a0 a1; send #3 e0 v0 full",
	}, {
		name: "permanent error ends the session",
		in:   []any{Tick{}, errorResponse(1, partition.Unsupported)},
		want: "fatal unsupported",
	}, {
		name: "leaves",
		in:   with(Quit{}),
		want: "send #3 e-1 v1",
	}, {
		name: "has left once the coordinator confirms it",
		in:   with(Quit{}, emptyResponse(3)),
		want: "left",
	}, {
		name: "has left if the coordinator does not know it",
		in:   with(Quit{}, errorResponse(3, partition.UnknownMember)),
		want: "left",
	}, {
		name: "has left once its session has timed out",
		in:   with(Quit{}, 9*s),
		want: "left",
	}, {
		name: "member that never joined leaves without a request",
		in:   []any{Quit{}},
		want: "left",
	}, {
		name: "ended session sends nothing",
		in:   with(Quit{}, emptyResponse(3), Tick{}),
		want: "",
	}}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			now := time.Unix(1_700_000_000, 0)
			x := NewSession(SessionConfig{Group: "g", Member: "x", Topics: []string{"a"}})
			var got SessionOutput
			for _, in := range tt.in {
				switch in := in.(type) {
				case time.Duration:
					if in < 0 { // the process is suspended, so there is no Tick
						now = now.Add(time.Minute)
						require.False(t, x.Holds(now, partitionID(1, 0)), "Holds checks the lease without a Tick")
						continue
					}
					now = now.Add(in)
					got = x.Step(now, Tick{})
				case SessionInput:
					got = x.Step(now, in)
				}
			}
			require.Equal(t, tt.want, formatSessionOutput(got))
		})
	}
}

func TestMemberStopsHoldingPartitionOnLeaseExpiryOrRevocation(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	x := NewSession(SessionConfig{Group: "g", Member: "x", Topics: []string{"a"}})
	x.Step(now, Tick{})
	require.Equal(t, Join, x.Epoch())
	x.Step(now.Add(time.Second), assignmentResponse(1, 1, 1, "a0 a1", false))
	require.Equal(t, now.Add(9*time.Second), x.Lease())
	require.True(t, x.Holds(x.Lease().Add(-1), partitionID(1, 0)))
	require.False(t, x.Holds(x.Lease(), partitionID(1, 0)))
	require.False(t, x.Holds(now, partitionID(1, 2)))
	x.Step(now.Add(time.Second), assignmentResponse(2, 1, 2, "a0", true))
	require.False(t, x.Holds(now, partitionID(1, 1)), "a partition being revoked is not delivered")
	require.Equal(t, parsePartitionIDs("a0 a1"), x.Held())
}

func TestGroupNamesHashToStableOffsetsTopicPartitions(t *testing.T) {
	require.Equal(t, partition.PartitionID(0), PartitionOf("any", 0))
	require.Equal(t, partition.PartitionID(6), PartitionOf("payment", 8), "groups must not move")
	seen := map[partition.PartitionID]bool{}
	for i := range 200 {
		seen[PartitionOf(fmt.Sprintf("g%d", i), 8)] = true
	}
	require.Len(t, seen, 8)
}

func TestSessionResendsSubscriptionUntilConfirmed(t *testing.T) {
	now := time.Unix(100, 0)
	x := NewSession(SessionConfig{Group: "g", Member: "x", Topics: []string{"a"}})
	require.Equal(t, "send #1 e0 v0 full", formatSessionOutput(x.Step(now, Tick{})))
	require.Equal(t, "assigned a0; send #2 e1 v1 a0", formatSessionOutput(x.Step(now, assignmentResponse(1, 1, 1, "a0", false))))
	out := x.Step(now, Subscribe{Topics: []string{"b"}})
	require.Equal(t, "send #3 e1 v1 full a0", formatSessionOutput(out), "sent immediately, although a request is in flight")
	require.Equal(t, []string{"b"}, out.Send.Topics)
	require.Empty(t, formatSessionOutput(x.Step(now, emptyResponse(2))), "the response to the previous request confirms nothing")
	require.Equal(t, "send #4 e1 v1 full a0", formatSessionOutput(x.Step(now.Add(5*time.Second), Tick{})), "until it is confirmed")
	require.Empty(t, formatSessionOutput(x.Step(now.Add(5*time.Second), emptyResponse(4))))
	require.Equal(t, "send #5 e1 v1 a0", formatSessionOutput(x.Step(now.Add(9*time.Second), Tick{})))
}

// A member that is taken over from another process keeps its partitions, and learns which ones it
// must revoke.
func TestResumedMemberSessionKeepsItsPartitions(t *testing.T) {
	now := time.Unix(100, 0)
	previous := MemberInfo{ID: "x", Epoch: 7, Assigned: parsePartitionIDs("a0 a1"), Revoking: parsePartitionIDs("a2")}
	resume := func() *Session {
		x := ResumeSession(now, SessionConfig{Group: "g", Member: "x", Topics: []string{"a"}, Session: 9 * time.Second}, previous)
		require.Equal(t, parsePartitionIDs("a0 a1 a2"), x.Held())
		require.Equal(t, "send #100001 e7 v0 a0 a1 a2", formatSessionOutput(x.Step(now, Tick{})))
		return x
	}
	require.Equal(t, "revoke a2; assigned a3; send #100002 e7 v5 a0 a1 a2 a3", formatSessionOutput(resume().Step(now, assignmentResponse(100_001, 7, 5, "a0 a1 a3", true))))
	require.Equal(t, "lost a0 a1 a2; send #100002 e0 v0 full", formatSessionOutput(resume().Step(now, errorResponse(100_001, partition.FencedMember))))
	require.Equal(t, "lost a0 a1 a2; send #100002 e0 v0 full", formatSessionOutput(resume().Step(now.Add(9*time.Second), Tick{})), "the coordinator has not confirmed the member")
}

func TestConstructorsCopyTheirConfiguration(t *testing.T) {
	topics, assignors := []string{"a"}, map[string]Assignor{"own": Range{}}
	s, c := NewSession(SessionConfig{Topics: topics}), newCoordinator("g", Config{Assignors: assignors})
	clear(topics)
	clear(assignors)
	require.Equal(t, []string{"a"}, s.cfg.Topics)
	require.NotNil(t, c.cfg.assignorByName("own"))
}

// timeAfterSystemSuspend returns the time after a suspension during which the monotonic clock stood
// still. It relies on the wall clock's seconds starting at bit 30 of a Time's first word, and
// asserts that they do.
func timeAfterSystemSuspend(t *testing.T, now time.Time, seconds int) time.Time {
	later := now
	*(*uint64)(unsafe.Pointer(&later)) += uint64(seconds) << 30
	require.Zero(t, later.Sub(now), "the monotonic clock")
	require.Equal(t, time.Duration(seconds)*time.Second, later.Round(0).Sub(now.Round(0)), "the wall clock")
	return later
}

// A laptop is suspended for an hour. When it resumes, its member's partitions belong to other
// members.
func TestLeaseExpiresDuringSystemSuspend(t *testing.T) {
	now := time.Now()
	id := partition.ID{Topic: partition.UUID{1}}
	s := NewSession(SessionConfig{Group: "g", Member: "m", Topics: []string{"t"}})
	join := s.Step(now, Tick{}).Send
	out := s.Step(now, Answered{Sequence: join.Sequence, Response: HeartbeatResponse{
		Epoch: 1, IntervalMs: 3_000, SessionMs: 30_000,
		Assignment: &Assignment{Version: 1, Partitions: []partition.ID{id}},
	}})
	require.Equal(t, []partition.ID{id}, out.Assigned)
	require.True(t, s.Holds(timeAfterSystemSuspend(t, now, 29), id))
	woken := timeAfterSystemSuspend(t, now, 3600)
	require.False(t, s.Holds(woken, id))
	require.Equal(t, []partition.ID{id}, s.Step(woken, Tick{}).Lost)

	set := now.Add(time.Minute) // a minute passes, but the wall clock is set back by an hour
	*(*uint64)(unsafe.Pointer(&set)) -= 3600 << 30
	require.False(t, beforeOnWallAndMonotonicClocks(set, now.Add(30*time.Second)))
}
