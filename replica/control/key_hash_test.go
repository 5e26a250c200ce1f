package control

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// createdKeyHash creates a topic as a current client does, and returns its hash.
func (k *cluster) createdKeyHash(t *testing.T, cfg partition.TopicConfig) partition.KeyHash {
	req := CreateTopic{Config: cfg, Topic: uuid(1000 + int(k.table.Offset())), ChooseKeyHash: true}
	require.Equal(t, partition.OK, k.sendRequest(req).(partition.CreateTopicResponse).Code)
	made, _ := k.table.Topic(cfg.Name)
	return made.Config.KeyHash
}

func TestDefaultKeyHashFollowsOnlyTheTopicsOfTheApplication(t *testing.T) {
	type config = partition.TopicConfig
	for name, tt := range map[string]struct {
		existing config // created by a client of 0.9.0
		want     partition.KeyHash
	}{
		"application's":            {config{Name: "orders"}, partition.XXHash64},
		"application's, murmur2":   {config{Name: "orders", KeyHash: partition.Murmur2}, partition.Murmur2},
		"application's, chosen":    {config{Name: "orders", KeyHash: partition.XXHash64}, partition.Murmur2},
		"named like dead letters":  {config{Name: "players.dead"}, partition.XXHash64},
		"offsets":                  {config{Name: OffsetsTopic}, partition.Murmur2},
		"dead letters":             {topics.DeadLetters.Settings("mail.dead"), partition.Murmur2},
		"commands for a scheduler": {topics.JobCommands.Settings(topics.JobCommandTopic("orders")), partition.Murmur2},
	} {
		t.Run(name, func(t *testing.T) {
			k := newClusterWithBrokers(t, 3)
			require.Equal(t, partition.Murmur2, k.createdKeyHash(t, config{Name: "first"}))
			require.Equal(t, partition.OK, k.sendRequest(CreateTopic{Config: tt.existing, Topic: uuid(1)}).(partition.CreateTopicResponse).Code)
			require.Equal(t, tt.want, k.createdKeyHash(t, config{Name: "second"}))
			k.controller.totals = nil // as in a new controller
			require.Equal(t, tt.want, k.createdKeyHash(t, config{Name: "third"}))
			require.Equal(t, partition.Murmur2, k.createdKeyHash(t, config{Name: "first"}), "a repeated request")
		})
	}
}

func TestDefaultKeyHashReturnsToMurmur2WithoutTheLastXXHashTopic(t *testing.T) {
	k := newClusterWithBrokers(t, 3)
	old := partition.TopicConfig{Name: "old", KeyHash: partition.XXHash64}.WithoutChoices()
	require.Equal(t, partition.XXHash64, k.createdKeyHash(t, old))
	require.Equal(t, partition.OK, k.sendRequest(partition.DeleteTopicRequest{Name: "old"}).(partition.ChangeResponse).Code)
	require.Equal(t, partition.Murmur2, k.createdKeyHash(t, partition.TopicConfig{Name: "new"}))
}
