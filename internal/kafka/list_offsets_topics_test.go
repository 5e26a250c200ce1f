package kafka

import (
	"fmt"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestListOffsetsAsksForAllTopicsAtOnce(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		req := &kmsg.ListOffsetsRequest{Version: 7}
		for i := range 20 {
			name := fmt.Sprint("tenant-", i)
			require.NoError(t, f.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: name}))
			partitions := []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: latestTimestamp}}
			req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: name, Partitions: partitions})
		}
		f.connect(Config{Client: f.Client()}, memoryBudgetBytes)
		f.Delay(0, 1, time.Millisecond)
		f.Delay(1, 0, time.Millisecond)
		began := time.Now()
		for _, topic := range f.roundTrip(req).(*kmsg.ListOffsetsResponse).Topics {
			require.Zero(t, topic.Partitions[0].ErrorCode)
			require.Zero(t, topic.Partitions[0].Offset)
		}
		require.Less(t, time.Since(began), 10*time.Millisecond, "one topic after another takes 40 ms")
	})
}
