package scenario

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
)

// A partialOutage is a cluster in which some of the six partitions of the orders topic are unavailable.
type partialOutage struct {
	*samsatest.Cluster
	available   []samsa.PartitionID
	unavailable []samsa.PartitionID
}

// withPartialOutage kills broker 3. The topic's MinISR equals its number of replicas, so with one replica the
// affected partitions have no leader, and with two they have a leader that refuses records.
func withPartialOutage(t *testing.T, replicas int, run func(ctx context.Context, t *testing.T, c *partialOutage)) {
	withCluster(t, 3, func(ctx context.Context, t *testing.T, cluster *samsatest.Cluster) {
		c := &partialOutage{Cluster: cluster}
		require.NoError(t, c.Client().CreateTopic(ctx, samsa.TopicConfig{Name: ordersTopic, Partitions: 6, Replicas: replicas, MinISR: replicas}))
		topic, _ := routerView(c.Client()).Topic(ordersTopic)
		for p, state := range topic.Partitions {
			if slices.Contains(state.Replicas, 3) {
				c.unavailable = append(c.unavailable, samsa.PartitionID(p))
			} else {
				c.available = append(c.available, samsa.PartitionID(p))
			}
		}
		require.NotEmpty(t, c.available)
		require.NotEmpty(t, c.unavailable)
		require.NoError(t, c.Kill(3))
		time.Sleep(15 * time.Second)
		run(ctx, t, c)
	})
}

func producerOf(t *testing.T, client *samsa.Client, cfg samsa.ProducerConfig) *samsa.Producer {
	t.Helper()
	producer, err := client.NewProducer(cfg)
	require.NoError(t, err)
	return producer
}

// sendKeyless sends n records without a key, one at a time, and returns their partitions.
func sendKeyless(ctx context.Context, t *testing.T, producer *samsa.Producer, n int) (partitions []samsa.PartitionID) {
	t.Helper()
	for range n {
		rec, err := producer.Send(ctx, samsa.Record{Topic: ordersTopic})
		require.NoError(t, err)
		partitions = append(partitions, rec.Partition)
	}
	return partitions
}

func TestKeylessRecordsSkipUnavailablePartitionsUntilTheyReturn(t *testing.T) {
	for name, replicas := range map[string]int{"no leader": 1, "below MinISR": 2} {
		t.Run(name, func(t *testing.T) {
			withPartialOutage(t, replicas, func(ctx context.Context, t *testing.T, c *partialOutage) {
				producer := producerOf(t, c.Client(), samsa.ProducerConfig{})
				require.ElementsMatch(t, slices.Repeat(c.available, 3), sendKeyless(ctx, t, producer, 3*len(c.available)))

				require.NoError(t, c.Restart(ctx, 3))
				time.Sleep(5 * time.Second)
				require.ElementsMatch(t, slices.Concat(c.available, c.unavailable), sendKeyless(ctx, t, producer, 6))
			})
		})
	}
}

func TestKeylessRecordsWithAcksLeaderNeedOnlyALeader(t *testing.T) {
	withPartialOutage(t, 2, func(ctx context.Context, t *testing.T, c *partialOutage) {
		producer := producerOf(t, c.Client(), samsa.ProducerConfig{Acks: samsa.AcksLeader})
		require.ElementsMatch(t, slices.Concat(c.available, c.unavailable), sendKeyless(ctx, t, producer, 6))
	})
}

func TestBulkAndTransactionalSendsSkipOfflinePartitions(t *testing.T) {
	withPartialOutage(t, 1, func(ctx context.Context, t *testing.T, c *partialOutage) {
		producer := producerOf(t, c.Client(), samsa.ProducerConfig{})
		transactor, err := c.Client().NewTransactor(samsa.TransactorConfig{})
		require.NoError(t, err)
		recs := slices.Repeat([]samsa.Record{{Topic: ordersTopic}}, 3)
		for range 6 {
			_, err = producer.SendAll(ctx, recs)
			require.NoError(t, err)
			_, err = producer.SendTogether(ctx, recs)
			require.NoError(t, err)
			require.NoError(t, transactor.Do(ctx, func(tx *samsa.Tx) error { return tx.Send(recs...) }))
		}
	})
}

func TestPartitionForKeylessSelectsAvailablePartitionsEvenly(t *testing.T) {
	withPartialOutage(t, 1, func(_ context.Context, t *testing.T, c *partialOutage) {
		router := unexported.Router(c.Client())
		topic, _ := router.View.Topic(ordersTopic)
		var chosen []samsa.PartitionID
		for turn := range 6 * len(c.available) {
			chosen = append(chosen, router.PartitionForKeyless(topic, turn))
		}
		require.ElementsMatch(t, slices.Repeat(c.available, 6), chosen)
	})
}

func TestPartitionForKeylessAvoidsFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.SetupConfig(t, samsatest.Config{Topics: []samsa.TopicConfig{{Name: ordersTopic, Partitions: 3, Replicas: 1}}})
		router := unexported.Router(c.Client())
		topic, _ := router.View.Topic(ordersTopic)
		producer := producerOf(t, c.Client(), samsa.ProducerConfig{Partitioner: samsa.Manual, DeliveryTimeout: 2 * time.Second})
		fillDiskOf := func(p samsa.PartitionID) {
			info, err := c.Client().Topic(ordersTopic).Partition(p).Info(t.Context())
			require.NoError(t, err)
			disk := c.Disk(info.Leader)
			disk.Limit(disk.Used() + 1<<20)
			for err == nil {
				_, err = producer.Send(t.Context(), samsa.Record{Topic: ordersTopic, Partition: p, Value: make([]byte, 200_000)})
			}
		}
		choose := func() (chosen []samsa.PartitionID) {
			for turn := range 6 {
				chosen = append(chosen, router.PartitionForKeyless(topic, turn))
			}
			return chosen
		}
		fillDiskOf(0)
		require.ElementsMatch(t, []samsa.PartitionID{1, 1, 1, 2, 2, 2}, choose())
		fillDiskOf(1)
		fillDiskOf(2)
		require.ElementsMatch(t, []samsa.PartitionID{0, 0, 1, 1, 2, 2}, choose())
	})
}

func TestUnavailablePartitionBlocksNoOtherBelowBufferBytes(t *testing.T) {
	for name, replicas := range map[string]int{"no leader": 1, "below MinISR": 2} {
		t.Run(name, func(t *testing.T) {
			withPartialOutage(t, replicas, func(ctx context.Context, t *testing.T, c *partialOutage) {
				producer := producerOf(t, c.Client(), samsa.ProducerConfig{Partitioner: samsa.Manual})
				rec := samsa.Record{Topic: ordersTopic, Partition: c.unavailable[0], Value: make([]byte, 200_000)}
				began := time.Now()
				for range 20 {
					producer.SendAsync(ctx, rec, nil)
				}
				rec.Partition = c.available[0]
				_, err := producer.Send(ctx, rec)
				require.NoError(t, err)
				require.Less(t, time.Since(began), 100*time.Millisecond)

				require.NoError(t, c.Restart(ctx, 3))
				require.NoError(t, producer.Flush(ctx))
			})
		})
	}
}

// A fixedPartitioner sends all records to one partition.
type fixedPartitioner samsa.PartitionID

func (p fixedPartitioner) Partition([]byte, int) (samsa.PartitionID, bool) {
	return samsa.PartitionID(p), true
}

func TestChosenPartitionIsKeptWhileItIsOffline(t *testing.T) {
	withPartialOutage(t, 1, func(ctx context.Context, t *testing.T, c *partialOutage) {
		offline := c.unavailable[0]
		key := []byte{0}
		for p, _ := samsa.Murmur2.Partition(key, 6); p != offline; p, _ = samsa.Murmur2.Partition(key, 6) {
			key[0]++
		}
		for partitioner, rec := range map[samsa.Partitioner]samsa.Record{
			samsa.ByKey:               {Topic: ordersTopic, Key: key},
			samsa.Manual:              {Topic: ordersTopic, Partition: offline},
			fixedPartitioner(offline): {Topic: ordersTopic},
		} {
			producer := producerOf(t, c.Client(), samsa.ProducerConfig{Partitioner: partitioner, DeliveryTimeout: time.Second})
			_, err := producer.Send(ctx, rec)
			require.ErrorIs(t, err, samsa.ErrTimeout)
		}
	})
}

func TestKeylessRecordWaitsIfAllPartitionsAreOffline(t *testing.T) {
	withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		require.NoError(t, c.Client().CreateTopic(ctx, samsa.TopicConfig{Name: ordersTopic, Partitions: 2, Replicas: 3, MinISR: 3}))
		require.NoError(t, c.Kill(3))
		time.Sleep(15 * time.Second)
		producer := producerOf(t, c.Client(), samsa.ProducerConfig{})
		producer.SendAsync(ctx, samsa.Record{Topic: ordersTopic}, nil)
		time.Sleep(time.Second)
		require.NoError(t, c.Restart(ctx, 3))
		require.NoError(t, producer.Flush(ctx))
	})
}

func TestKeylessOutputOfAHandlerSkipsOfflinePartitions(t *testing.T) {
	withPartialOutage(t, 1, func(ctx context.Context, t *testing.T, c *partialOutage) {
		require.NoError(t, c.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "carts", Replicas: 2}))
		carts := service.JSON[int]("carts", nil)
		orders := service.JSON[int](ordersTopic, nil)
		app, err := service.Open(ctx, service.Config{Client: c.Client(), Logger: slog.New(slog.DiscardHandler)})
		require.NoError(t, err)
		service.Handle(app, "checkout", carts, func(ctx context.Context, n int) error { return orders.Send(ctx, app, n) })
		handled := make(chan int, 30)
		service.Handle(app, "shipping", orders, func(_ context.Context, n int) error {
			handled <- n
			return nil
		})
		defer c.Go(t, app.Run)()
		for n := range cap(handled) {
			require.NoError(t, carts.Send(ctx, app, n))
			select {
			case got := <-handled:
				require.Equal(t, n, got)
			case <-time.After(5 * time.Second):
				t.Fatalf("the output for record %d was not committed", n)
			}
		}
	})
}
