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

// A group member reads a backlog of 20 MB over a slow link that also carries its heartbeats. It
// must take little longer than the transfer itself.
func TestConsumerCatchesUpOverSlowLink(t *testing.T) {
	for _, megabits := range []int{1, 8, 50} {
		t.Run(fmt.Sprint(megabits, " Mbit/s"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				const records, size = 200, 100_000
				cluster := samsatest.Start(t, 1)
				client := cluster.Broker(1).Client()
				require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "photos"}))
				producer, err := client.NewProducer(samsa.ProducerConfig{})
				require.NoError(t, err)
				recs := make([]samsa.Record, records)
				for i := range recs {
					recs[i] = samsa.Record{Topic: "photos", Value: make([]byte, size)}
				}
				_, err = producer.SendAll(ctx, recs)
				require.NoError(t, err)

				cluster.Bandwidth(1, 0, megabits*1_000_000)
				consumer, err := cluster.Client().NewConsumer(samsa.ConsumerConfig{Group: "albums", Topics: []string{"photos"}})
				require.NoError(t, err)
				began := time.Now()
				next := samsa.Offset(0)
				for rec, err := range consumer.Records(ctx) {
					require.NoError(t, err)
					require.Equal(t, next, rec.Offset, "no record is delivered twice")
					if next++; next == records {
						break
					}
				}
				ideal := time.Duration(records*size*8/megabits) * time.Microsecond
				require.Less(t, time.Since(began), ideal*3/2+20*time.Second)
				require.NoError(t, consumer.Close())
			})
		})
	}
}
