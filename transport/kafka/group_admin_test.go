package kafka_test

import (
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport/kafka/kafkatest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// kafka-consumer-groups.sh --list filters by the types "Classic" and "Consumer", which other
// clients write in lower case.
func TestListGroupsFilterIgnoresCase(t *testing.T) {
	cluster := kafkatest.Start(t, 1)
	ctx, cl := contextWithTimeout(t, 20*time.Second), newKafkaClient(t, cluster.Addr())
	require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "a"}))
	require.NoError(t, cluster.Client().Group("g").Reset(ctx, samsa.Start{}, "a"))
	for _, c := range []struct {
		types, states []string
		groups        int
	}{
		{nil, nil, 1},
		{[]string{"Consumer", "Classic"}, nil, 1},
		{[]string{"classic"}, []string{"EMPTY"}, 1},
		{[]string{"Share"}, nil, 0},
		{nil, []string{"Stable"}, 0},
	} {
		req := kmsg.NewPtrListGroupsRequest()
		req.TypesFilter, req.StatesFilter = c.types, c.states
		resp, err := req.RequestWith(ctx, cl)
		require.NoError(t, err)
		require.Len(t, resp.Groups, c.groups, "%v", c)
	}
}

func TestAdminClientManagesGroupsAndOffsets(t *testing.T) {
	cluster := kafkatest.Start(t, 3)
	cl := newKafkaClient(t, cluster.Addr())
	adm, ctx := kadm.NewClient(cl), contextWithTimeout(t, 20*time.Second)
	createReplicatedTopic(t, cl, "a", 2)
	produceNumberedRecords(t, cl, "a", 0, 10)

	var to kadm.Offsets
	to.AddOffset("a", 0, 1, -1)
	to.AddOffset("a", 1, 2, -1)
	set, err := adm.CommitOffsets(ctx, "g", to)
	require.NoError(t, err)
	require.NoError(t, set.Error())
	got, err := adm.FetchOffsets(ctx, "g")
	require.NoError(t, err)
	require.EqualValues(t, 2, got["a"][1].At)
	info, err := cluster.Client().Group("g").Info(ctx)
	require.NoError(t, err)
	require.Len(t, info.Partitions, 2, "Samsa's own clients see the commits")

	m := newGroupConsumer(t, cluster, "a")
	go m.PollFetches(ctx)
	require.NoError(t, cluster.WaitAssigned(ctx, "g", 1))
	groups, err := adm.DescribeGroups(ctx, "g", "none")
	require.NoError(t, err)
	require.Equal(t, "Stable", groups["g"].State)
	require.Equal(t, "Dead", groups["none"].State)
	require.Len(t, groups["g"].Members, 1)
	require.Equal(t, "kgo", groups["g"].Members[0].ClientID)
	require.Contains(t, groups["g"].Members[0].ClientHost, "127.0.0.1")
	has, ok := groups["g"].Members[0].Assigned.AsConsumer()
	require.True(t, ok)
	require.Len(t, has.Topics[0].Partitions, 2)
	deleted, err := adm.DeleteGroups(ctx, "g")
	require.NoError(t, err)
	require.ErrorIs(t, deleted["g"].Err, kerr.NonEmptyGroup)
	m.CloseAllowingRebalance()
	require.Eventually(t, func() bool {
		info, err := cluster.Client().Group("g").Info(ctx)
		return err == nil && len(info.Members) == 0
	}, 5*time.Second, time.Millisecond)

	listed, err := adm.ListGroups(ctx)
	require.NoError(t, err)
	require.Equal(t, "Empty", listed["g"].State)
	var one kadm.TopicsSet
	one.Add("a", 0)
	none, err := adm.DeleteOffsets(ctx, "g", one)
	require.NoError(t, err)
	require.NoError(t, none.Error())
	got, err = adm.FetchOffsets(ctx, "g")
	require.NoError(t, err)
	require.Len(t, got["a"], 1)
	deleted, err = adm.DeleteGroups(ctx, "g")
	require.NoError(t, err)
	require.NoError(t, deleted["g"].Err)
	listed, err = adm.ListGroups(ctx)
	require.NoError(t, err)
	require.Empty(t, listed)
}

func TestDescribeConsumerGroupsReportsMembersAndAssignments(t *testing.T) {
	cluster := kafkatest.Start(t, 3)
	cl := newKafkaClient(t, cluster.Addr())
	adm, ctx := kadm.NewClient(cl), contextWithTimeout(t, 20*time.Second)
	createReplicatedTopic(t, cl, "a", 3)
	newKafkaClient(t, cluster.Addr(), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("a"), kgo.ServerSideBalancer())
	require.NoError(t, cluster.WaitAssigned(ctx, "g", 1))

	groups, err := adm.DescribeConsumerGroups(ctx, "g", "none")
	require.NoError(t, err)
	require.ErrorIs(t, groups["none"].Err, kerr.GroupIDNotFound)
	g := groups["g"]
	require.NoError(t, g.Err)
	require.Equal(t, "Stable", g.State)
	require.NotEmpty(t, g.AssignorName)
	require.Len(t, g.Members, 1)
	require.Equal(t, []string{"a"}, g.Members[0].SubscribedTopics)
	require.Len(t, g.Members[0].Assignment["a"], 3)
	require.Equal(t, g.Members[0].Assignment, g.Members[0].TargetAssignment)
	require.Contains(t, g.Members[0].ClientHost, "127.0.0.1")
	require.Positive(t, g.Members[0].MemberEpoch)
}
