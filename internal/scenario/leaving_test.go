package scenario

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/samsatest"
)

// A program polls twice, which marks the records of the first Poll as processed, and then closes
// its client or broker. Its next run immediately resumes with the records of the second Poll.
func TestConsumerResumesImmediatelyAfterCleanStop(t *testing.T) {
	for how, end := range map[string]func(context.Context, *samsa.Broker) error{
		"Client.Close":    func(_ context.Context, b *samsa.Broker) error { return b.Client().Close() },
		"Broker.Close":    func(_ context.Context, b *samsa.Broker) error { return b.Close() },
		"Broker.Shutdown": func(ctx context.Context, b *samsa.Broker) error { return b.Shutdown(ctx) },
	} {
		t.Run(how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				disk := log.NewMemFS()
				run := func(send, polls int) (last samsa.Offset, took time.Duration) {
					began := time.Now()
					broker, err := samsa.Open(ctx, samsa.Config{FS: disk})
					require.NoError(t, err)
					client := broker.Client()
					require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "jobs"}))
					producer, err := client.NewProducer(samsa.ProducerConfig{})
					require.NoError(t, err)
					for range send {
						_, err = producer.Send(ctx, samsa.Record{Topic: "jobs"})
						require.NoError(t, err)
					}
					consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "workers", Topics: []string{"jobs"}})
					require.NoError(t, err)
					for range polls {
						recs, err := consumer.Poll(ctx, 5)
						require.NoError(t, err)
						last = recs[0].Offset
					}
					took = time.Since(began)
					require.NoError(t, end(ctx, broker))
					require.NoError(t, broker.Close())
					return last, took
				}
				last, _ := run(10, 2)
				require.EqualValues(t, 5, last)
				last, took := run(0, 1)
				require.EqualValues(t, 5, last)
				require.Less(t, took, time.Second)
			})
		})
	}
}

// Three programs, each with a broker and a group member, are shut down one at a time. The remaining
// members take over immediately, and no shutdown waits for a program that has already stopped.
func TestMembersTakeOverDuringSequentialShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		cluster := samsatest.Start(t, 3)
		client := cluster.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "jobs", Partitions: 6}))
		got := make(chan samsa.Record, 100)
		for _, id := range cluster.Brokers() {
			consumer, err := cluster.Broker(id).Client().NewConsumer(samsa.ConsumerConfig{Group: "workers", Topics: []string{"jobs"}})
			require.NoError(t, err)
			go func() {
				for rec, err := range consumer.Records(ctx) {
					if err == nil {
						got <- rec
					}
				}
			}()
		}
		require.NoError(t, cluster.WaitAssigned(ctx, "workers", 3))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		for _, id := range cluster.Brokers() {
			began := time.Now()
			require.NoError(t, cluster.Broker(id).Shutdown(ctx))
			require.Less(t, time.Since(began), 10*time.Second)
			if id > 1 {
				continue // acks=all needs two brokers
			}
			began = time.Now()
			for range 20 {
				_, err := producer.Send(ctx, samsa.Record{Topic: "jobs"})
				require.NoError(t, err)
			}
			for range 20 {
				<-got
			}
			require.Less(t, time.Since(began), time.Second)
		}
	})
}

// The consumers of a killed broker cannot leave their groups, and must not delay Kill by trying for
// long.
func TestKillDoesNotWaitForConsumersToLeave(t *testing.T) {
	for _, idle := range []time.Duration{0, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			cluster := samsatest.Start(t, 3)
			require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "jobs", Partitions: 6}))
			for _, id := range cluster.Brokers() {
				consumer, err := cluster.Broker(id).Client().NewConsumer(samsa.ConsumerConfig{Group: "workers", Topics: []string{"jobs"}})
				require.NoError(t, err)
				go func() {
					for range consumer.Records(ctx) {
					}
				}()
			}
			require.NoError(t, cluster.WaitAssigned(ctx, "workers", 3))
			time.Sleep(idle)
			for _, id := range cluster.Brokers() {
				began := time.Now()
				require.NoError(t, cluster.Kill(id))
				require.Less(t, time.Since(began), 2*time.Second) // a hanging call may take one second
			}
		})
	}
}
