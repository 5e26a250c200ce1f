package kafka

import (
	"testing"

	"github.com/samsalog/samsa"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestCreatePartitionsGrowsCompactedTopicWithRecords(t *testing.T) {
	withConfigFixture(t, 1, samsa.TopicConfig{Compact: true}, func(t *testing.T, f configFixture) {
		producer, err := f.conn.listener.cfg.Client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		defer producer.Close()
		_, err = producer.Send(t.Context(), samsa.Record{Topic: "t", Key: []byte("k")})
		require.NoError(t, err)
		code, _ := f.conn.addPartitions(t.Context(), &kmsg.CreatePartitionsRequestTopic{Topic: "t", Count: 2}, false)
		require.Zero(t, code)
		require.Len(t, f.topic("t").Partitions, 2)
	})
}
