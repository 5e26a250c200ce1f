package group

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
	"github.com/stretchr/testify/require"
)

func TestCoordinatorBeyondLimitsRefusesOnlyGrowth(t *testing.T) {
	join := func(member, instance string, topics ...string) Input {
		return Heartbeat{Request: HeartbeatRequest{Group: "g", Member: member, Instance: instance, Sequence: 1, Topics: topics}}
	}
	commit := func(member string, p offsets.PartitionCommit) Input {
		return Commit{Request: offsets.CommitRequest{Member: member, MemberEpoch: 1, Mode: offsets.CommitAny, Partitions: []offsets.PartitionCommit{p}}}
	}
	pending := func(p offsets.PartitionCommit) Input {
		in := transactionalCommit{serial: 1, request: txn.CommitRequest{Kafka: true}}
		in.request.MemberEpoch, in.request.Partitions = offsets.NoMember, []offsets.PartitionCommit{p}
		return in
	}
	long, other := strings.Repeat("x", 1000), partition.ID{Partition: 1}
	largeAssignment := []classic.MemberAssignment{{Assignment: classic.Assignment{Data: make([]byte, 4<<10)}}}
	for name, tt := range map[string]struct {
		in      Input
		refusal string
	}{
		"rejoin":                      {join("m", "i", "a"), ""},
		"static takeover":             {join("n", "i", "a"), ""},
		"new member":                  {join("n", "", "a"), "members"},
		"larger subscription":         {join("m", "i", slices.Repeat([]string{long}, 5)...), "members"},
		"new classic member":          {classicInput{request: classic.Request{Op: classic.Join, NewID: "n"}}, "members"},
		"larger classic assignment":   {classicInput{request: classic.Request{Op: classic.Sync, Assignments: largeAssignment}}, "members"},
		"existing offset":             {commit("m", offsets.PartitionCommit{Offset: 9, Metadata: "short"}), ""},
		"deletion":                    {commit("m", offsets.PartitionCommit{Offset: -1}), ""},
		"new offset":                  {commit("m", offsets.PartitionCommit{ID: other}), "offsets"},
		"larger metadata":             {commit("m", offsets.PartitionCommit{Metadata: long}), "offsets"},
		"larger metadata of the host": {commit("host", offsets.PartitionCommit{Metadata: long}), ""},
		"large commit":                {commit("m", offsets.PartitionCommit{Metadata: long + long}), "commit_bytes"},
		"existing pending offset":     {pending(offsets.PartitionCommit{Offset: 9}), ""},
		"new pending deletion":        {pending(offsets.PartitionCommit{ID: other, Offset: -1}), "offsets"},
		"restore":                     {restoredCommit{request: offsets.CommitRequest{Partitions: []offsets.PartitionCommit{{ID: other}}}}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			refusal, now := "", time.Unix(1, 0)
			meter := limits.NewMeter(limits.Amounts{limits.CommitBytes: 2000}, func(k limits.Kind, _ int64) { refusal = k.String() })
			new(meter.NewAccount()).Set(limits.Amounts{limits.Groups: 99, limits.Members: 99, limits.Offsets: 99})
			c := newCoordinator("g", Config{})
			c.Load(MemberRecord{Member: "host", Home: Home{Broker: 1}})
			c.Load(CommitRecord{Commit: &offsets.Commit{}})
			c.Step(now, join("m", "i", "a"))
			c.usage.account = meter.NewAccount()

			out := c.Step(now, tt.in)
			require.Equal(t, tt.refusal, refusal)
			require.Len(t, out.Replies, 1)
			require.False(t, refusal != "" && len(out.Records) > 0)
		})
	}
}

func TestHeartbeatRefusalIsFinalForEarlierReleases(t *testing.T) {
	var w wire.Writer
	resp := HeartbeatResponse{Code: partition.TooManyMembers}
	resp.Layout(w.Codec())
	require.EqualValues(t, partition.Unsupported, wire.NewReader(w.Bytes()).Int16())
	require.Contains(t, string(w.Bytes()), "Config.MaxMembers")
	decoded, err := wire.Decode[HeartbeatResponse](w.Bytes())
	require.NoError(t, err)
	require.Equal(t, resp, decoded)
}

func TestSessionRetriesRefusedJoinOnlyAsFormerMember(t *testing.T) {
	for wasMember, want := range map[bool]partition.Code{false: partition.TooManyMembers, true: partition.OK} {
		s, now := NewSession(SessionConfig{Topics: []string{"a"}}), time.Unix(1, 0)
		out := s.Step(now, Tick{})
		if wasMember {
			s.handleResponse(now, HeartbeatResponse{Epoch: 1, SessionMs: 1000, Assignment: &Assignment{Version: 1}}, &out)
			s.handleResponse(now, HeartbeatResponse{Code: partition.UnknownMember}, &out)
		}
		s.handleResponse(now, HeartbeatResponse{Code: partition.TooManyMembers}, &out)
		require.Equal(t, want, out.Fatal)
	}
}

// attachMeter makes c the only user of a new meter, with the same limit for all kinds.
func attachMeter(c *Coordinator, limit int64) *limits.Meter {
	var all limits.Amounts
	for k := range all {
		all[k] = limit
	}
	meter := limits.NewMeter(all, func(limits.Kind, int64) {})
	c.usage.account = meter.NewAccount()
	return meter
}

// checkUsage compares a meter with a recount of its only group, whose members and commits must be small.
func checkUsage(c *Coordinator, meter *limits.Meter) error {
	if len(c.members) == 0 && len(c.topics) > 0 {
		return fmt.Errorf("a group without members is charged for %v", c.topics)
	}
	members := int64(len(c.members)) + assignmentWeight(c.topics) + limits.Members.Weight(c.classic.PendingIDs()*pendingIDBytes)
	used := meter.Statuses(0)
	if used[limits.Members].Used != members || used[limits.Offsets].Used != int64(c.commits.Len()) || (used[limits.Groups].Used == 0) != c.Gone() {
		return fmt.Errorf("usage is %v with %d members and %d commits", used, members, c.commits.Len())
	}
	return nil
}

func joinWithTopic(c *Coordinator, home Home, partitions int) HeartbeatResponse {
	r := HeartbeatRequest{Group: "g", Member: "m", Home: home, Sequence: 1, Topics: []string{"a"}}
	return c.Step(time.Unix(1, 0), Heartbeat{Request: r, Topics: []Topic{{Name: "a", Partitions: partitions}}}).Replies[0].Response.(HeartbeatResponse)
}

func TestNewPartitionsAreAssignedOnceTheyFitLimit(t *testing.T) {
	for home, want := range map[Home]int{{}: 2, {Broker: 1}: 1000} {
		c := newCoordinator("g", Config{})
		others := attachMeter(c, 100).NewAccount()
		joinWithTopic(c, home, 2)
		others.Set(limits.Amounts{limits.Members: 90})
		grown := Changed{Topics: []Topic{{Name: "a", Partitions: 1000}}}
		c.Step(time.Unix(1, 0), grown)
		require.Len(t, c.members["m"].targetAssignment, want)
		others.Close()
		c.Step(time.Unix(1, 0), grown)
		require.Len(t, c.members["m"].targetAssignment, 1000)
	}
}

func TestAdmittedMemberGetsAllPartitions(t *testing.T) {
	c := newCoordinator("g", Config{})
	attachMeter(c, 50)
	require.Len(t, joinWithTopic(c, Home{}, 1000).Assignment.Partitions, 1000)
}

func TestRunningConsumerCommitsItsPartitionsFarAboveLimit(t *testing.T) {
	c := newCoordinator("g", Config{})
	new(attachMeter(c, 1000).NewAccount()).Set(limits.Amounts{limits.Offsets: 9000})
	c.Load(CommitRecord{Commit: &offsets.Commit{}})
	r := offsets.CommitRequest{
		Group: "g", Member: "m", MemberEpoch: joinWithTopic(c, Home{}, 2).Epoch, Sequence: 1,
		Partitions: []offsets.PartitionCommit{{Offset: 5}, {ID: partition.ID{Partition: 1}, Offset: 1}},
	}
	out := c.Step(time.Unix(1, 0), Commit{Request: r})
	require.Equal(t, []partition.Code{partition.OK, partition.OK}, out.Replies[0].Response.(offsets.CommitResponse).Partitions)
}

func TestLimitPriorityIsEstablishedWithACommitOrAReplacement(t *testing.T) {
	c := newCoordinator("g", Config{})
	require.Equal(t, limits.Ordinary, c.priority(limits.Members, Home{}, false))
	require.Equal(t, limits.Established, c.priority(limits.Members, Home{}, true))
	c.Load(CommitRecord{Commit: &offsets.Commit{}})
	require.Equal(t, limits.Established, c.priority(limits.Members, Home{}, false))
}
