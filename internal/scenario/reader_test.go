package scenario

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

// A topic is deleted and recreated while two readers without a group consume it. The Consumer
// continues with the new topic. Partition.Records was given an explicit offset, so it returns an
// error.
func TestReadersWithoutGroupHandleRecreatedTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		client := samsatest.Start(t, 1).Client()
		send := func(value string) {
			require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "prices"}))
			producer, err := client.NewProducer(samsa.ProducerConfig{})
			require.NoError(t, err)
			_, err = producer.Send(ctx, samsa.Record{Topic: "prices", Value: []byte(value)})
			require.NoError(t, err)
		}
		send("old")
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Partitions: []samsa.TopicPartition{{Topic: "prices"}}})
		require.NoError(t, err)
		recs, err := consumer.Poll(ctx, 1)
		require.NoError(t, err)
		require.Equal(t, "old", string(recs[0].Value))
		fault := make(chan error, 1)
		go func() {
			for _, err := range client.Topic("prices").Partition(0).Records(ctx, 0) {
				if err != nil {
					fault <- err
				}
			}
		}()
		synctest.Wait()
		require.NoError(t, client.DeleteTopic(ctx, "prices"))
		time.Sleep(time.Minute)
		send("new")
		began := time.Now()
		recs, err = consumer.Poll(ctx, 1)
		require.NoError(t, err)
		require.Equal(t, "new", string(recs[0].Value))
		require.ErrorIs(t, <-fault, samsa.ErrUnknownTopic)
		require.Less(t, time.Since(began), time.Second)
	})
}
