package scenario

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

// Other programs use up the free space on all disks while topics are created and written to. The
// brokers keep running, and resume work when space is available again.
func TestBrokersSurviveDisksFilledByOtherPrograms(t *testing.T) {
	for _, left := range []int64{0, 100, 500, 2_000, 10_000} {
		t.Run(fmt.Sprint(left, " bytes left"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				cluster := samsatest.Start(t, 3)
				client := cluster.Client()
				require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "rides", Replicas: 3}))
				producer, err := client.NewProducer(samsa.ProducerConfig{DeliveryTimeout: 10 * time.Second})
				require.NoError(t, err)
				_, err = producer.Send(ctx, samsa.Record{Topic: "rides"})
				require.NoError(t, err)
				for _, id := range cluster.Brokers() {
					cluster.Disk(id).Limit(cluster.Disk(id).Used() + left)
					cluster.Disk(id).LimitNames(true)
				}
				for i := range 5 { // each may fail
					short, stop := context.WithTimeout(ctx, 10*time.Second)
					_ = client.CreateTopic(short, samsa.TopicConfig{Name: fmt.Sprint("t", i), Replicas: 3})
					_, _ = producer.Send(short, samsa.Record{Topic: "rides", Value: make([]byte, 200)})
					stop()
				}
				for _, id := range cluster.Brokers() {
					cluster.Disk(id).Limit(-1)
				}
				time.Sleep(time.Minute)
				for _, id := range cluster.Brokers() {
					require.NoError(t, cluster.Broker(id).Err(), "broker %d", id)
				}
				require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "later"}))
				_, err = producer.Send(ctx, samsa.Record{Topic: "rides"})
				require.NoError(t, err)
			})
		})
	}
}
