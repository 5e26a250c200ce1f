package kafka_test

import (
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport/kafka/kafkatest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// kafka-consumer-groups.sh --list asks for groups of the types "Classic" and "Consumer". Other clients write them in
// lower case.
func TestListGroupsIgnoresCase(t *testing.T) {
	cluster := kafkatest.Start(t, 1)
	ctx, cl := within(t, 20*time.Second), dial(t, cluster.Addr())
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

// The error says whether the name or the configuration of a new topic is wrong.
func TestErrorsOfNewTopics(t *testing.T) {
	cluster := kafkatest.Start(t, 1)
	adm, ctx := kadm.NewClient(dial(t, cluster.Addr())), within(t, 20*time.Second)
	small := map[string]*string{"segment.bytes": kadm.StringPtr("200")}
	_, err := adm.CreateTopic(ctx, 1, 1, small, "a")
	require.ErrorIs(t, err, kerr.InvalidConfig)
	_, err = adm.CreateTopic(ctx, 1, 1, small, "a b")
	require.ErrorIs(t, err, kerr.InvalidTopicException)
}
