package group

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
)

// An incrementalDriver has the incremental member x, which has had all of topic a, and is revoking a2 and a3 for y.
type incrementalDriver struct {
	*coordinatorDriver
	instance string
	stopping bool
}

func newIncrementalDriver(t *testing.T, instance string) *incrementalDriver {
	s := &incrementalDriver{coordinatorDriver: newCoordinatorDriver(t), instance: instance}
	join := HeartbeatRequest{Member: "x", Topics: []string{"a"}, Instance: instance, Incremental: true}
	require.Equal(t, "ok e1 v1 a0 a1 a2 a3", s.heartbeatRoundTrip(join))
	require.Equal(t, "ok e2 v1", s.join("y", "a"))
	require.Equal(t, "ok e2 v2 a0 a1", s.report(1, 1, "a0 a1 a2 a3"))
	return s
}

// report sends a heartbeat of x.
func (s *incrementalDriver) report(epoch MemberEpoch, version Version, owned string) string {
	return s.heartbeatRoundTrip(HeartbeatRequest{
		Member: "x", Epoch: epoch, Version: version, Owned: parsePartitionIDs(owned), Incremental: true, Stopping: s.stopping,
	})
}

func (s *incrementalDriver) leave(member string) {
	s.heartbeatRoundTrip(HeartbeatRequest{Member: member, Epoch: Leave})
}

// outlastRebalanceTimeout keeps both members alive for two minutes, and reports whether x is still a member.
func (s *incrementalDriver) outlastRebalanceTimeout(owned string) bool {
	for range 12 {
		for id, m := range s.coordinator.members {
			if current := m.currentAssignment; id == "x" {
				s.report(current.Epoch, current.Version, owned)
			} else {
				s.heartbeat(id, current.Epoch, current.Version, formatPartitionIDs(partitionIDs(current.Assigned)))
			}
		}
		s.advanceClock(10 * time.Second)
	}
	return s.coordinator.members["x"] != nil
}

func TestIncrementalMemberReleasesEachPartitionByItself(t *testing.T) {
	s := newIncrementalDriver(t, "")
	require.Equal(t, "delayed", s.heartbeat("y", 2, 1, ""))
	waiting := s.lastToken
	require.Equal(t, "delayed", s.report(2, 2, "a0 a1 a2 a3"))
	require.Equal(t, "delayed", s.response(waiting))

	require.Equal(t, "ok e2 v3 a0 a1", s.report(2, 2, "a0 a1 a3"))
	require.Equal(t, "ok e2 v2 a2", s.response(waiting))
	require.Equal(t, formatCode(partition.StaleMember)+", "+formatCode(partition.OK), s.commit("x", 1, "a2 a3"))
}

func TestOrdinaryMemberReleasesItsPartitionsTogether(t *testing.T) {
	s := newCoordinatorDriver(t)
	require.Equal(t, "ok e1 v1 a0 a1 a2 a3", s.join("x", "a"))
	require.Equal(t, "ok e2 v1", s.join("y", "a"))
	require.Equal(t, "ok e1 v2 a0 a1", s.heartbeat("x", 1, 1, "a0 a1 a2 a3"))
	require.Equal(t, "delayed", s.heartbeat("x", 1, 2, "a0 a1 a3"))
	require.Equal(t, "delayed", s.heartbeat("y", 2, 1, ""))
}

func TestIncrementalMemberGainsPartitionsAndKeepsReturnedOnes(t *testing.T) {
	s := newIncrementalDriver(t, "")
	require.Equal(t, "ok e2 v3 a0 a1", s.report(2, 2, "a0 a1 a3"))
	s.leave("y")
	require.Equal(t, "ok e3 v4 a0 a1 a2 a3", s.report(2, 3, "a0 a1 a3"))
	require.Equal(t, Stable, s.coordinator.members["x"].currentAssignment.State)
	// Only the partition that it has never released accepts a commit from before.
	require.Equal(t, formatCode(partition.StaleMember)+", "+formatCode(partition.OK), s.commit("x", 2, "a2 a3"))
}

func TestPartitionThatIsReturnedDuringItsReleaseGetsALaterEpoch(t *testing.T) {
	for _, epoch := range []MemberEpoch{2, 3} { // the response that returns it may be lost
		s := newIncrementalDriver(t, "")
		s.leave("y")
		require.Equal(t, "ok e3 v3 a0 a1 a2 a3", s.report(2, 2, "a0 a1 a2 a3"))
		require.Equal(t, "ok e3 v4 a0 a1 a3", s.report(epoch, 0, "a0 a1 a3"))
		require.Equal(t, "ok e4 v5 a0 a1 a2 a3", s.report(3, 4, "a0 a1 a3"))
		require.Equal(t, formatCode(partition.StaleMember)+", "+formatCode(partition.OK), s.commit("x", epoch, "a2 a3"))
	}
}

func TestIncrementalMemberGainsPartitionsWhileItIsRevoking(t *testing.T) {
	s := newIncrementalDriver(t, "")
	s.topics[0].Partitions = 6
	require.Regexp(t, `^ok e3 v3 a0 a1 a[45]$`, s.report(2, 2, "a0 a1 a2 a3"))
	require.Equal(t, "a2 a3", formatPartitionIDs(partitionIDs(s.coordinator.members["x"].currentAssignment.Pending)))
}

func TestPartitionOfRecreatedTopicWaitsForItsPredecessor(t *testing.T) {
	s := newIncrementalDriver(t, "")
	s.topics[0].ID = partition.UUID{3} // its partitions are formatted as c0 to c3
	heartbeatOfY := func(epoch MemberEpoch, version Version, owned string) string {
		return s.heartbeatRoundTrip(HeartbeatRequest{Member: "y", Epoch: epoch, Version: version, Owned: parsePartitionIDs(owned), Incremental: true})
	}
	require.Equal(t, "ok e3 v3", s.report(2, 2, "a0 a1 a2 a3"))
	require.Equal(t, "ok e3 v2", heartbeatOfY(2, 1, ""))
	require.Equal(t, "ok e3 v4 c0", s.report(3, 3, "a1 a2"))
	require.Equal(t, "ok e3 v3 c3", heartbeatOfY(3, 2, ""))
}

func TestStoppingMemberLosesItsTargetButIsNotFenced(t *testing.T) {
	for _, stopping := range []bool{false, true} {
		s := newIncrementalDriver(t, "")
		s.stopping = stopping
		require.Equal(t, stopping, s.outlastRebalanceTimeout("a0 a1 a2 a3"))
	}

	s := newIncrementalDriver(t, "")
	s.stopping = true
	require.Equal(t, "ok e3 v3", s.report(2, 2, "a0 a1 a2 a3"))
	s.reloadCoordinator()
	require.True(t, s.outlastRebalanceTimeout("a1"))
	require.Equal(t, "a0 a2 a3", formatPartitionIDs(partitionIDs(s.coordinator.members["y"].currentAssignment.Assigned)))

	s.leave("y")
	require.True(t, s.outlastRebalanceTimeout("a1"))
	require.Empty(t, s.coordinator.members["x"].currentAssignment.Assigned)
	require.Equal(t, []string{"a"}, s.coordinator.Names(nil), "it keeps its subscription")
}

func TestStoppingStaticMemberKeepsItsPartitions(t *testing.T) {
	s := newIncrementalDriver(t, "instance")
	s.stopping = true
	require.True(t, s.outlastRebalanceTimeout("a0 a1 a2 a3"))
	require.Equal(t, "a0 a1", formatPartitionIDs(partitionIDs(s.coordinator.members["x"].currentAssignment.Assigned)))
}

func TestIncrementalSession(t *testing.T) {
	ids := parsePartitionIDs
	confirmed := func(a Answered) Answered {
		a.Response.Incremental = true
		return a
	}
	revocation, returned := assignmentResponse(2, 2, 2, "a0", true), confirmed(assignmentResponse(3, 3, 3, "a0 a1", true))
	for name, test := range map[string]struct {
		in   []SessionInput
		want string // for the last input
	}{
		"reports each revocation":   {[]SessionInput{confirmed(revocation), Revoked{ids("a1")}}, "send #4 e2 v2 a0 a2"},
		"unless it is unconfirmed":  {[]SessionInput{revocation, Revoked{ids("a1")}}, ""},
		"announces a stop":          {[]SessionInput{confirmed(revocation), Stop{}}, "send #4 e2 v2 a0 a1 a2"},
		"but not to any other":      {[]SessionInput{revocation, Stop{}}, ""},
		"offers a returned one":     {[]SessionInput{confirmed(revocation), returned}, "returned a1; send #4 e3 v3 a0 a1 a2"},
		"resumes it silently":       {[]SessionInput{confirmed(revocation), returned, Resumed{ids("a1")}}, ""},
		"or reports its release":    {[]SessionInput{confirmed(revocation), returned, Revoked{ids("a1")}}, "send #5 e3 v0 a0 a2"},
		"revokes a resumed one too": {[]SessionInput{confirmed(revocation), returned, Resumed{ids("a1")}, confirmed(assignmentResponse(4, 4, 4, "a0", true))}, "revoke a1; send #5 e4 v4 a0 a1 a2"},
		"revokes a late one again":  {[]SessionInput{confirmed(revocation), returned, confirmed(assignmentResponse(4, 4, 4, "a0", true)), Resumed{ids("a1")}}, "revoke a1"},
	} {
		now := time.Unix(1_700_000_000, 0)
		s := NewSession(SessionConfig{Topics: []string{"a"}, Incremental: true})
		s.Step(now, Tick{})
		out := s.Step(now, confirmed(assignmentResponse(1, 1, 1, "a0 a1 a2", false)))
		for _, in := range test.in {
			out = s.Step(now, in)
		}
		require.Equal(t, test.want, formatSessionOutput(out), name)
	}
}

// The new coordinator may have started its deadline just after the previous response.
func TestStoppingSessionAdoptsDeadlineOfCoordinatorThatIgnoresTheStop(t *testing.T) {
	began := time.Unix(1_700_000_000, 0)
	s := NewSession(SessionConfig{Topics: []string{"a"}, Incremental: true})
	s.Step(began, Tick{})
	s.Step(began, assignmentResponse(1, 1, 1, "a0", false))
	s.Step(began, Stop{})
	s.Step(began, emptyResponse(2))
	s.Step(began.Add(2*time.Second), Tick{})
	demand := emptyResponse(3)
	demand.Response.RebalanceMs = 5000
	s.Step(began.Add(2*time.Second), demand)
	require.True(t, s.leaseValid(began.Add(5*time.Second-1)))
	require.False(t, s.leaseValid(began.Add(5*time.Second)))
}

func TestIncrementalHeartbeatsSurviveEncoding(t *testing.T) {
	for _, req := range []HeartbeatRequest{{}, {Incremental: true}, {Incremental: true, Stopping: true}} {
		got, err := wire.Decode[HeartbeatRequest](encodeMessage(&req))
		require.NoError(t, err)
		require.Equal(t, req, got)
		resp := HeartbeatResponse{Incremental: req.Incremental}
		decoded, err := wire.Decode[HeartbeatResponse](encodeMessage(&resp))
		require.NoError(t, err)
		require.Equal(t, resp, decoded)
	}
}
