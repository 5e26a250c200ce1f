package scenario

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// Each run of a command sends one unkeyed record with a new producer. The records must still be
// spread over all partitions.
func TestShortLivedProducersUseAllPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		client := samsatest.Start(t, 1).Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "runs", Partitions: 4}))
		const runs = 400
		sent := make([]int, 4)
		for range runs {
			producer, err := client.NewProducer(samsa.ProducerConfig{})
			require.NoError(t, err)
			rec, err := producer.Send(ctx, samsa.Record{Topic: "runs", Value: []byte("done")})
			require.NoError(t, err)
			require.NoError(t, producer.Close())
			sent[rec.Partition]++
		}
		for n, records := range sent {
			// The chance that one of four partitions gets fewer than 50 of 400 records is about 1
			// in 10^10.
			require.Greater(t, records, 50, "partition %d of %v", n, sent)
		}
	})
}

// Five megabytes take 40 s at 1 Mbit/s, which exceeds the delivery timeout. All records still
// arrive, because the producer only has as many in flight as the link can carry in time.
func TestProducerDeliversAllRecordsOverSlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		cluster := samsatest.Start(t, 1)
		client := cluster.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "runs", Partitions: 4}))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		cluster.Bandwidth(0, 1, 1_000_000)
		recs := make([]samsa.Record, 500)
		for i := range recs {
			recs[i] = samsa.Record{Topic: "runs", Key: fmt.Append(nil, i), Value: make([]byte, 10_000)}
		}
		begin := time.Now()
		_, err = producer.SendAll(ctx, recs)
		require.NoError(t, err)
		require.Greater(t, time.Since(begin), 40*time.Second)
		require.Less(t, time.Since(begin), 50*time.Second, "few records are sent twice")
	})
}
