package control

import (
	"cmp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

func (k *cluster) restoreTopic(req partition.RestoreTopicRequest) partition.ChangeResponse {
	return k.sendRequest(req).(partition.ChangeResponse)
}

func TestRestoreTopicNeedsFreeNameAndUnusedID(t *testing.T) {
	type request = partition.RestoreTopicRequest
	named := func(name string) partition.TopicConfig { return partition.TopicConfig{Name: name} }
	for name, tt := range map[string]struct {
		req     request
		want    partition.Code
		created bool
	}{
		"new topic":          {request{Config: named("new")}, partition.OK, true},
		"only validated":     {request{Config: named("new"), ValidateOnly: true}, partition.OK, false},
		"repeat":             {request{Config: named("marked"), Topic: uuid(50)}, partition.OK, false},
		"another restore":    {request{Config: named("marked"), Mark: "other"}, partition.TopicExists, false},
		"existing name":      {request{Config: named("live"), ValidateOnly: true}, partition.TopicExists, false},
		"name in other case": {request{Config: named("Marked")}, partition.TopicExists, false},
		"existing ID":        {request{Config: named("new"), Topic: uuid(1)}, partition.TopicIDUsed, false},
		"restored ID":        {request{Config: named("new"), Topic: uuid(50)}, partition.TopicIDUsed, false},
		"internal topic":     {request{Config: named(OffsetsTopic)}, partition.InvalidTopic, false},
		"invalid config":     {request{Config: partition.TopicConfig{Name: "new", MinISR: 3}}, partition.InvalidTopic, false},
		"too many replicas":  {request{Config: partition.TopicConfig{Name: "new", Replicas: 3}, ValidateOnly: true}, partition.InvalidReplicas, false},
	} {
		t.Run(name, func(t *testing.T) {
			k := newClusterWithBrokers(t, 2)
			k.sendRequest(CreateTopic{Config: named("live"), Topic: uuid(1)})
			require.Equal(t, partition.OK, k.restoreTopic(request{Config: named("marked"), Topic: uuid(50), Mark: "m"}).Code)
			tt.req.Mark, tt.req.Topic = cmp.Or(tt.req.Mark, "m"), cmp.Or(tt.req.Topic, uuid(60))
			require.Equal(t, tt.want, k.restoreTopic(tt.req).Code)
			require.Equal(t, tt.created, k.table.TopicIDUsed(uuid(60)))
		})
	}
}

func TestRestoreAdaptsTopicToCluster(t *testing.T) {
	k := newClusterWithBrokers(t, 2)
	req := partition.RestoreTopicRequest{
		Config: partition.TopicConfig{Name: "rides", Durability: partition.Replicated, KeyHash: partition.XXHash64}, KafkaConfigs: "a=b\n", FormerlyCompacted: true, Topic: uuid(50), Mark: "m",
	}
	require.Equal(t, partition.OK, k.restoreTopic(req).Code)
	topic, _ := k.table.TopicByID(req.Topic)
	require.Equal(t, partition.TopicConfig{Name: "rides", KeyHash: partition.XXHash64}.WithDefaults(2, false), topic.Config)
	require.Equal(t, req.KafkaConfigs, topic.KafkaConfigs)
	require.True(t, topic.FormerlyCompacted)

	finish := func(req partition.FinishRestoreRequest) partition.Code {
		return k.sendRequest(req).(partition.ChangeResponse).Code
	}
	require.Equal(t, partition.NotController, finish(partition.FinishRestoreRequest{Seen: k.table.Offset() + 1, Mark: "other"}))
	require.Equal(t, partition.OK, finish(partition.FinishRestoreRequest{Mark: "other"}))
	require.Equal(t, "m", k.table.RestoreMark(req.Topic))
	require.Equal(t, partition.OK, finish(partition.FinishRestoreRequest{Mark: "m"}))
	require.Empty(t, k.table.RestoreMark(req.Topic))
	require.Equal(t, partition.TopicExists, k.restoreTopic(req).Code)
}
