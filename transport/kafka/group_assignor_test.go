package kafka_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport/kafka/kafkatest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A group uses the assignor that most of its clients have chosen, and DescribeGroups reports it.
func TestGroupUsesAssignorChosenByClients(t *testing.T) {
	byRange, roundRobin := kgo.Balancers(kgo.RangeBalancer()), kgo.Balancers(kgo.RoundRobinBalancer())
	sticky, cooperative := kgo.Balancers(kgo.StickyBalancer()), kgo.Balancers(kgo.CooperativeStickyBalancer())
	java := kgo.Balancers(kgo.RangeBalancer(), kgo.CooperativeStickyBalancer()) // the Java client's default
	cluster := kafkatest.Start(t, 1)
	ctx := contextWithTimeout(t, 60*time.Second)
	for _, topic := range []string{"a", "b"} {
		require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: topic, Partitions: 5}))
	}
	adm := kadm.NewClient(newKafkaClient(t, cluster.Addr()))
	for name, tt := range map[string]struct {
		members [][]kgo.Opt
		want    string
	}{
		"range":              {[][]kgo.Opt{{byRange}, {byRange}}, "range"},
		"roundrobin":         {[][]kgo.Opt{{roundRobin}, {roundRobin}}, "roundrobin"},
		"sticky":             {[][]kgo.Opt{{sticky}, {sticky}}, "sticky"},
		"cooperative":        {[][]kgo.Opt{{cooperative}, {cooperative}}, "cooperative-sticky"},
		"java":               {[][]kgo.Opt{{java}, {java}}, "range"},
		"mixed votes":        {[][]kgo.Opt{{java}, {kgo.ServerSideBalancer(), sticky}, {byRange}}, "range"},
		"common protocol":    {[][]kgo.Opt{{java}, {cooperative}}, "cooperative-sticky"},
		"no common protocol": {[][]kgo.Opt{{byRange}, {cooperative}, {byRange}}, "range"},
		"KIP-848 range":      {[][]kgo.Opt{{kgo.ServerSideBalancer(), byRange}, {kgo.ServerSideBalancer(), byRange}}, "range"},
		"KIP-848 uniform":    {[][]kgo.Opt{{kgo.ServerSideBalancer(), sticky}, {kgo.ServerSideBalancer(), sticky}}, "uniform"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for _, opts := range tt.members {
				newKafkaClient(t, cluster.Addr(), append(opts, kgo.ConsumerGroup(name), kgo.ConsumeTopics("a", "b"), kgo.HeartbeatInterval(100*time.Millisecond))...)
			}
			require.NoError(t, cluster.WaitAssigned(ctx, name, len(tt.members)))
			info, err := cluster.Client().Group(name).Info(ctx)
			require.NoError(t, err)
			require.Equal(t, tt.want, info.Assignor)
			described, err := adm.DescribeGroups(ctx, name)
			require.NoError(t, err)
			require.Equal(t, tt.want, described[name].Protocol)
			for _, m := range info.Members {
				has := make(map[string][]int)
				for _, p := range m.Assigned {
					has[p.Topic] = append(has[p.Topic], int(p.Partition))
				}
				slices.Sort(has["a"])
				slices.Sort(has["b"])
				if tt.want == "range" {
					require.Equal(t, has["a"], has["b"], "the topics are co-partitioned")
				}
			}
		})
	}
}

// With the consumer protocol, a client can name an assignor from samsa.Config.Assignors. It gets an
// error for one that the cluster lacks.
func TestConsumerProtocolSelectsCustomServerAssignor(t *testing.T) {
	own := func(members []samsa.GroupMember, topics []samsa.GroupTopic) [][]int { return [][]int{{0, -1}} }
	ctx := contextWithTimeout(t, 20*time.Second)
	cluster, err := kafkatest.New(ctx, samsatest.Config{Brokers: 1, Broker: samsa.Config{Assignors: map[string]samsa.Assignor{"own": own}}})
	require.NoError(t, err)
	t.Cleanup(func() { _ = cluster.Close() })
	require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "a", Partitions: 2}))
	cl := newKafkaClient(t, cluster.Addr())
	for name, problem := range map[string]string{
		"own":                     "",
		"mine":                    `the cluster has no assignor "mine"; use uniform or range`,
		strings.Repeat("x", 1000): "the name of the assignor is too long",
	} {
		r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		r.Group, r.MemberID, r.SubscribedTopicNames, r.ServerAssignor = "g", "m", []string{"a"}, &name
		a, err := r.RequestWith(ctx, cl)
		require.NoError(t, err)
		if problem == "" {
			require.Zero(t, a.ErrorCode)
			require.Equal(t, []int32{0}, a.Assignment.Topics[0].Partitions)
			continue
		}
		require.ErrorIs(t, kerr.ErrorForCode(a.ErrorCode), kerr.UnsupportedAssignor)
		require.Equal(t, problem, *a.ErrorMessage)
	}
}
