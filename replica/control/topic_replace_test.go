package control

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

func TestReplaceTopicConfigNeedsCurrentConfig(t *testing.T) {
	k := newClusterWithBrokers(t, 3)
	create := CreateTopic{Config: partition.TopicConfig{Name: "a", Compact: true, Retention: time.Hour}, Topic: uuid(1)}
	k.sendRequest(create)
	before, _ := k.table.Topic("a")
	replace := func(cfg partition.TopicConfig, kafkaConfigs string) partition.Code {
		change := partition.ChangeTopic{Topic: before.ID, Expect: before.Config, Config: cfg, KafkaConfigs: kafkaConfigs}
		return k.sendRequest(partition.ReplaceTopicConfigRequest{Change: change}).(partition.ChangeResponse).Code
	}
	defaults := partition.TopicConfig{Name: "a", KeyHash: partition.XXHash64}

	require.Equal(t, partition.InvalidTopic, replace(partition.TopicConfig{Name: "a", Replicas: 2, KeyHash: partition.XXHash64}, ""))
	require.Equal(t, partition.InvalidTopic, replace(partition.TopicConfig{Name: "a", MinISR: 4, KeyHash: partition.XXHash64}, ""))
	require.Equal(t, partition.OK, replace(defaults, "a=b\n"))
	require.Equal(t, partition.OK, replace(defaults, "a=b\n"), "a retry")
	require.Equal(t, partition.NotAttempted, replace(defaults, "c=d\n"), "the sender has missed a change")

	k.sendRequest(partition.AlterTopicRequest{Topic: before.ID, Config: partition.TopicConfig{RetentionBytes: 5}})
	after, _ := k.table.Topic("a")
	require.Equal(t, partition.TopicConfig{Name: "a", RetentionBytes: 5, KeyHash: partition.XXHash64}.WithDefaults(3, false).WithoutChoices(), after.Config)
	require.Equal(t, "a=b\n", after.KafkaConfigs, "AlterTopic keeps the Kafka configs")
}
