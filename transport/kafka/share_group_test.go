package kafka_test

import (
	"testing"
	"time"

	"github.com/samsalog/samsa/transport/kafka/kafkatest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestShareConsumerGetsReleasedRecordsAgain(t *testing.T) {
	cluster, ctx := kafkatest.Start(t, 3), contextWithTimeout(t, 3*time.Minute)
	admin := newKafkaClient(t, cluster.Addr())
	createReplicatedTopic(t, admin, "jobs", 2)
	produceNumberedRecords(t, admin, "jobs", 0, 100)
	resp, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "mail",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}},
	}}}).RequestWith(ctx, admin)
	require.NoError(t, err)
	require.Zero(t, resp.Resources[0].ErrorCode)

	// Each fetch takes only a part of a compressed batch.
	worker := newKafkaClient(t, cluster.Addr(), kgo.ShareGroup("mail"), kgo.ConsumeTopics("jobs"), kgo.ShareMaxRecords(7), kgo.ShareMaxRecordsStrict())
	for repeated := make(map[string]bool); len(repeated) < 100; {
		fetches := worker.PollFetches(ctx)
		require.NoError(t, ctx.Err())
		for rec := range fetches.RecordsAll() {
			if require.Equal(t, "value "+string(rec.Key), string(rec.Value)); rec.DeliveryCount() == 1 {
				rec.Ack(kgo.AckRelease)
			} else {
				repeated[string(rec.Key)] = true
			}
		}
	}
}
