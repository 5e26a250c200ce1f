package group

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/partition"
)

// A classicFixture is a coordinator whose only member, the static client "m", leads generation 1
// and owns partition 0 of the topic "a".
type classicFixture struct {
	*Coordinator
	t       *testing.T
	records []Record
}

func newClassicFixture(t *testing.T, translatable bool) *classicFixture {
	f := &classicFixture{Coordinator: newCoordinator("g", Config{}), t: t}
	f.send(classic.Request{Op: classic.Join, NewID: "m", ProtocolType: consumerProtocolType, Member: classic.Member{
		Identity: classic.Identity{Instance: "i"}, SessionMs: 10_000, RebalanceMs: 10_000, Protocols: []classic.Protocol{{Name: "p"}},
		Subscription: classic.Subscription{Topics: []string{"a"}, Translatable: translatable},
	}})
	topics, _ := modelMask(1).topics()
	sync := fromFixtureClient(classic.Sync)
	sync.Assignments = []classic.MemberAssignment{{ID: "m", Assignment: classic.Assignment{Topics: topics}}}
	require.Zero(t, f.send(sync).Error)
	return f
}

func fromFixtureClient(op classic.Op) classic.Request {
	return classic.Request{Op: op, Generation: 1, Member: classic.Member{Identity: classic.Identity{ID: "m"}}}
}

func (f *classicFixture) step(in Input) (response any) {
	out := f.Step(time.Unix(1000, 0), in)
	require.NoError(f.t, f.Check())
	f.records = append(f.records, out.Records...)
	for _, r := range out.Replies {
		response = r.Response
	}
	return response
}

func (f *classicFixture) send(r classic.Request) classic.Response {
	return f.step(classicInput{token: 1, request: r, topics: modelTopics}).(classic.Response)
}

func (f *classicFixture) joinAsConsumer(instance string) HeartbeatResponse {
	r := HeartbeatRequest{Group: "g", Member: "consumer", Instance: instance, Sequence: 1, Topics: []string{"a"}}
	return f.step(Heartbeat{Token: 2, Request: r, Topics: modelTopics}).(HeartbeatResponse)
}

// reload replaces the coordinator. One of an earlier release skips the classic records.
func (f *classicFixture) reload(earlierRelease bool) {
	f.Coordinator = newCoordinator("g", Config{})
	for _, rec := range f.records {
		if key, _ := EncodeRecord("g", rec); !earlierRelease || key[1] < recordKindClassicGroup {
			f.Load(rec)
		}
	}
	f.step(Loaded{})
}

func TestClassicGroupSurvivesCoordinatorChange(t *testing.T) {
	f := newClassicFixture(t, false)
	before := f.Info()
	f.reload(false)
	require.Equal(t, before, f.Info())
	require.Zero(t, f.send(fromFixtureClient(classic.Heartbeat)).Error)
}

// Every release treats Unsupported as fatal.
func TestConsumerIsRefusedIfClientsMustAssign(t *testing.T) {
	f := newClassicFixture(t, false)
	before := f.Info()
	require.Equal(t, HeartbeatResponse{Code: partition.Unsupported, Reason: refusalReason}, f.joinAsConsumer(""))
	require.Equal(t, before, f.Info())
}

func TestConsumerTakesInstanceIDOfClassicClientOnlyAfterItsRemoval(t *testing.T) {
	f := newClassicFixture(t, true)
	require.Equal(t, partition.UnreleasedInstance, f.joinAsConsumer("i").Code)
	for range 2 {
		require.Zero(t, f.send(fromFixtureClient(classic.Heartbeat)).Error)
	}
	require.Equal(t, partition.FencedInstance, f.joinAsConsumer("i").Code)

	f.step(Heartbeat{Token: 3, Request: HeartbeatRequest{Group: "g", Member: "m", Epoch: LeaveForNow, Sequence: removalSequence}, Topics: modelTopics})
	require.Contains(t, f.joinAsConsumer("i").Assignment.Partitions, modelMask(1).ids()[0])
	require.Equal(t, classic.UnknownMemberID, f.send(fromFixtureClient(classic.Heartbeat)).Error)
}

func TestClassicAssignmentFollowsRecreatedTopic(t *testing.T) {
	f := newClassicFixture(t, true)
	topics := slices.Clone(modelTopics)
	topics[0].ID = partition.UUID{9}
	f.step(Changed{Topics: topics})
	require.Equal(t, []partition.ID{topics[0].Partition(0)}, f.Info().Members[0].Assigned)
}

func TestStoredProxyOfAllClientsIsDroppedAtLoad(t *testing.T) {
	proxyID := strings.Repeat("A", 26) + "-" + strings.Repeat("B", 26)
	for id, want := range map[string]int{proxyID: 0, "an application's consumer": 1} {
		f := &classicFixture{Coordinator: newCoordinator("g", Config{}), t: t}
		join := HeartbeatRequest{Group: "g", Member: id, Instance: storedProxyInstanceID, Sequence: 1, Topics: []string{"a"}}
		f.step(Heartbeat{Token: 1, Request: join, Topics: modelTopics})
		require.Len(t, f.Info().Members, 1)
		f.reload(false)
		require.Len(t, f.Info().Members, want, id)
	}
}
