package control

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

const week = 7 * 24 * time.Hour

func (k *cluster) storedConfig(name string) partition.TopicConfig {
	topic, _ := k.table.Topic(name)
	return topic.Config
}

func (k *cluster) mustChange(t *testing.T, req any) {
	t.Helper()
	require.Equal(t, partition.OK, k.sendRequest(req).(partition.ChangeResponse).Code)
}

func TestChoicesAreStoredOnlyFromTheirLevelOn(t *testing.T) {
	for _, level := range []int32{partition.LevelOfChoices - 1, partition.LevelOfChoices} {
		k := newStoredCluster(t, level)
		chosen := partition.TopicConfig{Name: "created", Retention: week, KeyHash: partition.XXHash64}
		k.createdKeyHash(t, chosen)

		k.createdKeyHash(t, partition.TopicConfig{Name: "altered"})
		altered, _ := k.table.Topic("altered")
		k.mustChange(t, partition.AlterTopicRequest{Topic: altered.ID, Config: partition.TopicConfig{Retention: week}})

		k.createdKeyHash(t, partition.TopicConfig{Name: "replaced"})
		replaced, _ := k.table.Topic("replaced")
		change := partition.ChangeTopic{Topic: replaced.ID, Expect: replaced.Config, Config: replaced.Config}
		change.Config.Defaults = partition.TopicDefaults{}
		k.mustChange(t, partition.ReplaceTopicConfigRequest{Change: change})
		require.Equal(t, replaced.Config.Defaults.KeyHash, k.storedConfig("replaced").Defaults.KeyHash)

		chosen.Name = "restored"
		k.mustChange(t, partition.RestoreTopicRequest{Config: chosen, Topic: uuid(1), Mark: "mark"})

		storesChoices := level == partition.LevelOfChoices
		for _, name := range []string{"created", "altered", "replaced", "restored"} {
			require.Equal(t, !storesChoices, k.storedConfig(name).HasDefaultRetention(), "%s at level %d", name, level)
			require.LessOrEqual(t, k.storedConfig(name).Level(), level, name)
		}
		require.Equal(t, storesChoices, k.storedConfig("altered").KeyHash == partition.Murmur2, "a chosen hash is no default for others")
	}
}

func TestRequestsWithOnlyValuesKeepTheChoiceOfAnUnchangedValue(t *testing.T) {
	k := newClusterWithBrokers(t, 3)
	k.createdKeyHash(t, partition.TopicConfig{Name: "t", Retention: week, KeyHash: partition.XXHash64})
	topic, _ := k.table.Topic("t")
	alter := func(retention time.Duration) {
		cfg := partition.TopicConfig{Retention: retention}.WithoutChoices()
		k.mustChange(t, partition.AlterTopicRequest{Topic: topic.ID, Config: cfg, OnlyValues: true})
	}
	alter(week)
	require.Equal(t, topic.Config, k.storedConfig("t"))

	change := partition.ChangeTopic{Topic: topic.ID, Expect: topic.Config.WithoutChoices(), Config: topic.Config.WithoutChoices()}
	change.Config.LogAppendTime = true
	k.mustChange(t, partition.ReplaceTopicConfigRequest{Change: change, OnlyValues: true})
	require.True(t, k.storedConfig("t").LogAppendTime)
	require.Equal(t, topic.Config.Defaults, k.storedConfig("t").Defaults)

	alter(time.Hour)
	alter(week)
	require.True(t, k.storedConfig("t").HasDefaultRetention(), "to 0.10.0, seven days mean the default")
}
