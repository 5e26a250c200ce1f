package scenario

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

func TestNewProducerRejectsUnsupportedConfig(t *testing.T) {
	ctx := testContext(t)
	client := openSingleBroker(ctx, t)
	_, err := client.NewProducer(samsa.ProducerConfig{Compression: 5})
	require.ErrorIs(t, err, samsa.ErrUnsupported)
	require.ErrorContains(t, err, "Compression")
	require.ErrorContains(t, err, "codec 5")
	for _, cfg := range []samsa.ProducerConfig{{Idempotent: true, Acks: samsa.AcksLeader}, {Idempotent: true, AllowDuplicates: true}} {
		_, err = client.NewProducer(cfg)
		require.ErrorContains(t, err, "Idempotent")
	}
	_, err = client.NewProducer(samsa.ProducerConfig{Idempotent: true})
	require.NoError(t, err)
}

func TestSendFailsForLargeRecordUnknownTopicAndClosedProducer(t *testing.T) {
	ctx := testContext(t)
	client := openSingleBroker(ctx, t)
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t", MaxBatchBytes: 1000}))
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	_, err = producer.Send(ctx, samsa.Record{Topic: "t", Value: make([]byte, 2000)})
	require.ErrorIs(t, err, samsa.ErrTooLarge)
	require.NotErrorIs(t, err, samsa.ErrOutcomeUnknown)
	short, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
	defer cancel()
	_, err = producer.Send(short, samsa.Record{Topic: "nowhere", Value: []byte("v")})
	require.ErrorIs(t, err, samsa.ErrUnknownTopic)
	require.ErrorIs(t, err, context.DeadlineExceeded)
	_, err = producer.SendAll(ctx, []samsa.Record{{Topic: "t", Value: []byte("v")}, {Topic: "t", Value: make([]byte, 2000)}})
	batch, ok := errors.AsType[*samsa.BatchError](err)
	require.True(t, ok)
	require.NoError(t, batch.Errs[0])
	require.ErrorIs(t, batch.Errs[1], samsa.ErrTooLarge)
	require.NoError(t, producer.Close())
	require.NoError(t, producer.Close())
	_, err = producer.Send(ctx, samsa.Record{Topic: "t", Value: []byte("v")})
	require.ErrorIs(t, err, samsa.ErrClosed)
}

func TestSendReturnsOutcomeUnknownOnlyIfRecordMayBeWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		cluster := samsatest.Start(t, 3)
		require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "t"}))
		producer, err := cluster.Client().NewProducer(samsa.ProducerConfig{DeliveryTimeout: 5 * time.Second})
		require.NoError(t, err)
		_, err = producer.Send(ctx, samsa.Record{Topic: "t", Value: []byte("1")})
		require.NoError(t, err)

		// Without followers the leader appends the record but cannot commit it. It may still be
		// committed later.
		leader, err := cluster.Leader(ctx, "t", 0)
		require.NoError(t, err)
		for _, id := range cluster.Brokers() {
			if id != leader {
				require.NoError(t, cluster.Kill(id))
			}
		}
		short, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_, err = producer.Send(short, samsa.Record{Topic: "t", Value: []byte("2")})
		require.ErrorIs(t, err, samsa.ErrOutcomeUnknown)
		require.ErrorIs(t, err, context.DeadlineExceeded)

		// With all brokers down, the record cannot have been written.
		require.NoError(t, cluster.Kill(leader))
		_, err = producer.Send(ctx, samsa.Record{Topic: "t", Value: []byte("3")})
		require.ErrorIs(t, err, samsa.ErrTimeout)
		require.NotErrorIs(t, err, samsa.ErrOutcomeUnknown)
	})
}

func TestSendRejectsFarFutureTimestamp(t *testing.T) {
	ctx := testContext(t)
	client := openSingleBroker(ctx, t)
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t"}))
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	_, err = producer.Send(ctx, samsa.Record{Topic: "t", Time: time.Now().Add(2 * time.Hour)})
	require.ErrorIs(t, err, samsa.ErrInvalidTimestamp)
	require.False(t, errors.Is(err, samsa.ErrOutcomeUnknown))
	_, err = producer.Send(ctx, samsa.Record{Topic: "t", Time: time.Now().Add(time.Minute)})
	require.NoError(t, err)
}

func TestSendAsyncCopiesValueAndOmitsItFromCallback(t *testing.T) {
	ctx := testContext(t)
	client := openSingleBroker(ctx, t)
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t"}))
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	buf := []byte("hello")
	results := make(chan samsa.Record, 1)
	producer.SendAsync(ctx, samsa.Record{Topic: "t", Value: buf}, func(rec samsa.Record, err error) { results <- rec })
	copy(buf, "XXXXX")
	rec := <-results
	require.Nil(t, rec.Value)
	require.Equal(t, "t", rec.Topic)
	for rec, err := range client.Topic("t").Partition(0).Records(ctx, 0) {
		require.NoError(t, err)
		require.Equal(t, "hello", string(rec.Value))
		break
	}
}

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

func TestShutdownDeliversAcceptedRecords(t *testing.T) {
	withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		var p *samsa.Producer
		for range 2 {
			p = ordersProducer(t, c.Broker(1).Client(), samsa.ProducerConfig{Linger: 20 * time.Second})
			for range 500 {
				p.SendAsync(ctx, samsa.Record{Topic: ordersTopic}, nil)
			}
		}
		require.NoError(t, c.Broker(1).Shutdown(ctx))
		require.EqualValues(t, 1000, mustInfo(ctx, t, c.Client(), ordersTopic).Partitions[0].End)
		_, err := p.Send(ctx, samsa.Record{Topic: ordersTopic})
		require.ErrorIs(t, err, samsa.ErrClosed)
	})
}

func TestShutdownCountsDroppedRecords(t *testing.T) {
	for _, limit := range []time.Duration{time.Second, 10 * time.Second} { // below and above DeliveryTimeout
		withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
			p := ordersProducer(t, c.Broker(1).Client(), samsa.ProducerConfig{DeliveryTimeout: 2 * time.Second})
			c.Isolate(1)
			for range 21 {
				p.SendAsync(ctx, samsa.Record{Topic: ordersTopic}, nil)
				p.SendAsync(ctx, samsa.Record{Topic: ordersTopic}, func(samsa.Record, error) {})
			}
			p.SendAsync(ctx, samsa.Record{Topic: ordersTopic, Value: make([]byte, 2<<20)}, nil)                          // rejected before Shutdown, but counted
			p.SendAsync(ctx, samsa.Record{Topic: ordersTopic, Value: make([]byte, 2<<20)}, func(samsa.Record, error) {}) // reported to its callback, so not counted
			go p.Close()
			synctest.Wait()
			short, cancel := context.WithTimeout(ctx, limit)
			defer cancel()
			err := c.Broker(1).Shutdown(short)
			require.ErrorContains(t, err, "dropped 43 records")
			if limit == time.Second {
				require.ErrorIs(t, err, context.DeadlineExceeded)
			}
		})
	}
}

func TestSendAsyncContextLimitsOnlyTheCall(t *testing.T) {
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		p := ordersProducer(t, c.Client(), samsa.ProducerConfig{BufferBytes: 1000})
		rec := samsa.Record{Topic: ordersTopic, Value: make([]byte, 600)}
		c.Delay(0, 1, 2*time.Second)
		var queued, blocked error
		request, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		p.SendAsync(request, rec, func(_ samsa.Record, err error) { queued = err })
		p.SendAsync(request, rec, func(_ samsa.Record, err error) { blocked = err })
		require.Error(t, request.Err(), "the second call has waited for buffer space")
		require.NoError(t, p.Flush(ctx))
		require.NoError(t, queued)
		require.ErrorIs(t, blocked, context.DeadlineExceeded)
		c.Heal()
		require.EqualValues(t, 1, mustInfo(ctx, t, c.Client(), ordersTopic).Partitions[0].End)
	})
}

// forEachClose runs test for a dialled client and for a broker's own, each with the call that closes it.
func forEachClose(t *testing.T, test func(ctx context.Context, t *testing.T, c *samsatest.Cluster, client *samsa.Client, stop func() error)) {
	withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		client, err := c.Dial(ctx)
		require.NoError(t, err)
		test(ctx, t, c, client, client.Close)
	})
	withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		test(ctx, t, c, c.Broker(1).Client(), c.Broker(1).Close)
	})
}

func TestCloseDeliversLingeringRecords(t *testing.T) {
	forEachClose(t, func(ctx context.Context, t *testing.T, c *samsatest.Cluster, client *samsa.Client, stop func() error) {
		p := ordersProducer(t, client, samsa.ProducerConfig{Linger: 20 * time.Second})
		for range 100 {
			p.SendAsync(ctx, samsa.Record{Topic: ordersTopic}, nil)
		}
		require.NoError(t, stop())
		require.EqualValues(t, 100, mustInfo(ctx, t, c.Client(), ordersTopic).Partitions[0].End)
	})
}

func TestCloseCountsDroppedRecordsWithoutCallback(t *testing.T) {
	forEachClose(t, func(ctx context.Context, t *testing.T, c *samsatest.Cluster, client *samsa.Client, stop func() error) {
		p := ordersProducer(t, client, samsa.ProducerConfig{})
		consumer := consumerWithUncommittedRecord(ctx, t, client)
		defer consumer.Close()
		for _, id := range c.Brokers() {
			c.Isolate(id)
		}
		failed := 0
		for range 3 {
			p.SendAsync(ctx, samsa.Record{Topic: ordersTopic}, nil)
			p.SendAsync(ctx, samsa.Record{Topic: ordersTopic}, func(_ samsa.Record, err error) {
				if err != nil {
					failed++
				}
			})
		}
		began := time.Now()
		require.ErrorContains(t, stop(), "dropped 3 records")
		require.InDelta(t, 5, time.Since(began).Seconds(), 0.1, "the consumer and the producer share the time")
		require.Equal(t, 3, failed)
		require.NoError(t, stop())
	})
}

func TestKillDropsQueuedRecordsAtOnce(t *testing.T) {
	withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		p := ordersProducer(t, c.Broker(1).Client(), samsa.ProducerConfig{Linger: 20 * time.Second})
		p.SendAsync(ctx, samsa.Record{Topic: ordersTopic}, nil)
		began := time.Now()
		require.NoError(t, c.Kill(1))
		require.Less(t, time.Since(began), 5*time.Second, "the time that Close gives a producer")
		require.Zero(t, mustInfo(ctx, t, c.Client(), ordersTopic).Partitions[0].End)
	})
}

func TestErrorOfSendWithoutCallbackIsReturnedOnce(t *testing.T) {
	for _, first := range []string{"Flush", "Producer.Close", "Client.Close", "Broker.Close", "Shutdown"} {
		withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
			broker := c.Broker(1)
			p := ordersProducer(t, broker.Client(), samsa.ProducerConfig{DeliveryTimeout: time.Second})
			for range 5 {
				p.SendAsync(ctx, samsa.Record{Topic: "misspelled"}, nil)
				p.SendAsync(ctx, samsa.Record{Topic: "misspelled"}, func(samsa.Record, error) {})
				p.SendAsync(ctx, samsa.Record{Topic: ordersTopic}, nil)
			}
			time.Sleep(time.Minute)
			stop := map[string]func() error{
				"Flush": func() error { return p.Flush(ctx) }, "Producer.Close": p.Close, "Client.Close": broker.Client().Close,
				"Broker.Close": broker.Close, "Shutdown": func() error { return broker.Shutdown(ctx) },
			}[first]
			err := stop()
			require.ErrorContains(t, err, "dropped 5 records", first)
			require.ErrorIs(t, err, samsa.ErrUnknownTopic, first)
			require.NoError(t, stop(), first)
			require.NoError(t, broker.Shutdown(ctx), first)
		})
	}
}

func TestOverlappingFlushesBothReportAFailure(t *testing.T) {
	withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		p := ordersProducer(t, c.Broker(1).Client(), samsa.ProducerConfig{DeliveryTimeout: time.Second})
		c.Isolate(1)
		p.SendAsync(ctx, samsa.Record{Topic: ordersTopic}, nil)
		other := make(chan error)
		go func() { other <- p.Flush(ctx) }()
		require.ErrorIs(t, p.Flush(ctx), samsa.ErrTimeout)
		require.ErrorIs(t, <-other, samsa.ErrTimeout)
		require.NoError(t, p.Flush(ctx))
	})
}

func TestFailedSendWithoutCallbackIsLoggedAndCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logged := newLogRecorder(slog.LevelError)
		broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true, Logger: slog.New(logged)})
		require.NoError(t, err)
		defer broker.Close()
		p := ordersProducer(t, broker.Client(), samsa.ProducerConfig{Linger: time.Second})
		for range 2 {
			time.Sleep(2 * time.Minute)
			ended, cancel := context.WithCancel(t.Context())
			cancel()
			for range 50 {
				p.SendAsync(ended, samsa.Record{Topic: ordersTopic}, nil)
			}
			p.SendAsync(t.Context(), samsa.Record{Topic: ordersTopic}, nil)
		}
		require.ErrorContains(t, p.Close(), "dropped 100 records")
		require.Len(t, logged.timesForTopic(ordersTopic), 4)
		var counts []int64
		for _, r := range logged.records {
			for a := range r.Attrs {
				if a.Key == "records" {
					counts = append(counts, a.Value.Int64())
				}
			}
		}
		require.Equal(t, []int64{1, 49, 1, 49}, counts, "the rest follows after a minute, or at Close")
		sent := broker.Client().Stats().Sent.Topics[0]
		require.EqualValues(t, 100, sent.Failed)
		require.EqualValues(t, 2, sent.Records)
	})
}

func TestProducerRoutesByCurrentMetadata(t *testing.T) {
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		for _, client := range []*samsa.Client{c.Client(), c.Broker(1).Client()} {
			p := ordersProducer(t, client, samsa.ProducerConfig{})
			one := func(ctx context.Context, recs []samsa.Record) ([]samsa.Record, error) {
				rec, err := p.Send(ctx, recs[0])
				return []samsa.Record{rec}, err
			}
			for i, send := range []func(context.Context, []samsa.Record) ([]samsa.Record, error){one, one, p.SendAll, p.SendTogether} {
				require.NoError(t, client.AddPartitions(ctx, ordersTopic, i+2))
				for k := range 8 {
					key := fmt.Append(nil, k)
					sent, err := send(ctx, []samsa.Record{{Topic: ordersTopic, Key: key}})
					require.NoError(t, err)
					want, _ := samsa.Murmur2.Partition(key, i+2)
					require.Equal(t, want, sent[0].Partition)
				}
			}
			require.NoError(t, client.DeleteTopic(ctx, ordersTopic))
			require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: ordersTopic}))
			time.Sleep(11 * time.Second)
			rec, err := p.Send(ctx, samsa.Record{Topic: ordersTopic})
			require.NoError(t, err, "an idle producer loses no record to the old topic")
			require.Zero(t, rec.Offset)
		}
	})
}

func TestProducerWaitsOnceForMissingTopic(t *testing.T) {
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		p := ordersProducer(t, c.Client(), samsa.ProducerConfig{DeliveryTimeout: time.Second})
		recs := slices.Repeat([]samsa.Record{{Topic: "later"}, {Topic: ordersTopic}}, 100)
		began := time.Now()
		_, err := p.SendAll(ctx, recs)
		require.ErrorContains(t, err, "100 of 200 records")
		p.SendAsync(ctx, recs[0], func(_ samsa.Record, failure error) { err = failure })
		require.ErrorIs(t, err, samsa.ErrUnknownTopic)
		require.Less(t, time.Since(began), 2*time.Second)

		require.NoError(t, c.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "later"}))
		_, err = p.SendAll(ctx, recs)
		require.NoError(t, err)
	})
}

func TestProducerRejectsOnlyTheRecordWithTooManyHeaders(t *testing.T) {
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		p := ordersProducer(t, c.Broker(1).Client(), samsa.ProducerConfig{})
		headers := make([]samsa.Header, log.MaxHeaders+1)
		_, err := p.SendAll(ctx, []samsa.Record{{Topic: ordersTopic, Headers: headers}, {Topic: ordersTopic, Headers: headers[1:]}})
		require.ErrorIs(t, err, samsa.ErrTooLarge)
		require.ErrorContains(t, err, "1 of 2 records")
	})
}

// sendKeyed sends a record with the given key, and returns the partition that it was written to.
func sendKeyed(t *testing.T, p *samsa.Producer, topic, key string) samsa.PartitionID {
	t.Helper()
	rec, err := p.Send(t.Context(), samsa.Record{Topic: topic, Key: []byte(key)})
	require.NoError(t, err)
	return rec.Partition
}

// Producers partition keys with the topic's key hash, also after a restart. The expected partitions
// match the Java client (murmur2) and Samsa's first release (xxhash64).
func TestProducerUsesTopicKeyHash(t *testing.T) {
	ctx := testContext(t)
	fsys := log.NewMemFS()
	var client *samsa.Client
	for range 2 {
		broker, err := samsa.Open(ctx, samsa.Config{FS: fsys, Dir: "d"})
		require.NoError(t, err)
		client = broker.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "kafka", Partitions: 6, KeyHash: samsa.Murmur2}))
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "own", Partitions: 6, KeyHash: samsa.XXHash64}))
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "kafka"}), "zero matches any hash")
		p, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		for key, want := range map[string]samsa.PartitionID{"a": 4, "21": 0, "foobar": 0, "order-1": 4} {
			require.Equal(t, want, sendKeyed(t, p, "kafka", key), key)
			own, _ := samsa.ByKey.Partition([]byte(key), 6)
			require.Equal(t, own, sendKeyed(t, p, "own", key), key)
		}
		info, err := client.Topic("kafka").Info(ctx)
		require.NoError(t, err)
		require.Equal(t, samsa.Murmur2, info.Config.KeyHash)

		err = client.CreateTopic(ctx, samsa.TopicConfig{Name: "own", KeyHash: samsa.Murmur2})
		require.ErrorIs(t, err, samsa.ErrTopicExists)
		require.ErrorContains(t, err, "KeyHash is xxhash64, not murmur2 (it cannot be changed)")
		err = client.AlterTopic(ctx, samsa.TopicConfig{Name: "own", KeyHash: samsa.Murmur2})
		require.ErrorIs(t, err, samsa.ErrInvalidTopic)
		require.ErrorContains(t, err, "KeyHash")
		require.NoError(t, broker.Close())
	}
}

// A new cluster accepts a KeyHash without waiting for the automatic upgrade of the metadata level.
func TestNewClusterAcceptsTopicWithKeyHashImmediately(t *testing.T) {
	ctx := testContext(t)
	c := samsatest.Start(t, 3)
	client := c.Client()
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "kafka", Partitions: 1000, Replicas: 1, KeyHash: samsa.Murmur2}))
	p, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	require.EqualValues(t, 326, sendKeyed(t, p, "kafka", "order-1"))
	records, err := p.SendTogether(ctx, []samsa.Record{{Topic: "kafka", Key: []byte("order-1")}, {Topic: "kafka", Key: []byte("order-1")}})
	require.NoError(t, err)
	require.EqualValues(t, 326, records[0].Partition)
}
