package kafka_test

import (
	"testing"

	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport/kafka"
	"github.com/samsalog/samsa/transport/kafka/kafkatest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestDefaultPartitionsApplyUnlessClientChoosesNumber(t *testing.T) {
	cluster := kafkatest.StartWith(t, 1, kafka.Config{AutoCreate: true, DefaultPartitions: 4})
	client := newKafkaClient(t, cluster.Addr(), kgo.AllowAutoTopicCreation())
	produceNumberedRecords(t, client, "automatic", 0, 1)
	for topic, partitions := range map[string]int32{"default": -1, "chosen": 2} {
		_, err := kadm.NewClient(client).CreateTopic(t.Context(), partitions, -1, nil, topic)
		require.NoError(t, err)
	}
	for topic, want := range map[string]int{"automatic": 4, "default": 4, "chosen": 2} {
		info, err := cluster.Client().Topic(topic).Info(t.Context())
		require.NoError(t, err)
		require.Len(t, info.Partitions, want, topic)
	}
}

func TestListenRejectsInvalidDefaultPartitions(t *testing.T) {
	_, err := kafkatest.NewWith(t.Context(), samsatest.Config{Brokers: 1}, kafka.Config{DefaultPartitions: -1})
	require.ErrorContains(t, err, "Config.DefaultPartitions")
}
