package scenario

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// ordersProducer creates the orders topic if it is missing, and returns a new producer.
func ordersProducer(t *testing.T, client *samsa.Client, cfg samsa.ProducerConfig) *samsa.Producer {
	t.Helper()
	require.NoError(t, client.EnsureTopic(t.Context(), samsa.TopicConfig{Name: orders}))
	p, err := client.NewProducer(cfg)
	require.NoError(t, err)
	return p
}

func TestShutdownDeliversAcceptedRecords(t *testing.T) {
	withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		var p *samsa.Producer
		for range 2 {
			p = ordersProducer(t, c.Broker(1).Client(), samsa.ProducerConfig{Linger: 20 * time.Second})
			for range 500 {
				p.SendAsync(ctx, samsa.Record{Topic: orders}, nil)
			}
		}
		require.NoError(t, c.Broker(1).Shutdown(ctx))
		require.EqualValues(t, 1000, mustInfo(ctx, t, c.Client(), orders).Partitions[0].End)
		_, err := p.Send(ctx, samsa.Record{Topic: orders})
		require.ErrorIs(t, err, samsa.ErrClosed)
	})
}

func TestShutdownCountsDroppedRecords(t *testing.T) {
	for _, limit := range []time.Duration{time.Second, 10 * time.Second} { // below and above DeliveryTimeout
		withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
			p := ordersProducer(t, c.Broker(1).Client(), samsa.ProducerConfig{DeliveryTimeout: 2 * time.Second})
			c.Isolate(1)
			for range 21 {
				p.SendAsync(ctx, samsa.Record{Topic: orders}, nil)
				p.SendAsync(ctx, samsa.Record{Topic: orders}, func(samsa.Record, error) {})
			}
			p.SendAsync(ctx, samsa.Record{Topic: orders, Value: make([]byte, 2<<20)}, nil)                          // rejected before Shutdown, but counted
			p.SendAsync(ctx, samsa.Record{Topic: orders, Value: make([]byte, 2<<20)}, func(samsa.Record, error) {}) // reported to its callback, so not counted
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

func TestCloseCountsDroppedRecordsWithoutCallback(t *testing.T) {
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		check := func(client *samsa.Client, stop func() error) {
			p := ordersProducer(t, client, samsa.ProducerConfig{Linger: time.Second})
			request, cancel := context.WithCancel(ctx)
			for range 3 {
				p.SendAsync(request, samsa.Record{Topic: orders}, nil)
				p.SendAsync(request, samsa.Record{Topic: orders}, func(samsa.Record, error) {})
			}
			cancel()
			require.ErrorContains(t, stop(), "dropped 3 records")
			require.NoError(t, stop())
		}
		check(c.Client(), c.Client().Close)
		check(c.Broker(1).Client(), c.Broker(1).Close)
	})
}

func TestFailedSendWithoutCallbackIsReturnedOnce(t *testing.T) {
	for _, first := range []string{"Flush", "Producer.Close", "Client.Close", "Broker.Close", "Shutdown"} {
		withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
			broker := c.Broker(1)
			p := ordersProducer(t, broker.Client(), samsa.ProducerConfig{DeliveryTimeout: time.Second})
			for range 5 {
				p.SendAsync(ctx, samsa.Record{Topic: "misspelled"}, nil)
				p.SendAsync(ctx, samsa.Record{Topic: "misspelled"}, func(samsa.Record, error) {})
				p.SendAsync(ctx, samsa.Record{Topic: orders}, nil)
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
		p.SendAsync(ctx, samsa.Record{Topic: orders}, nil)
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
		broker, err := samsa.Open(t.Context(), samsa.Config{Logger: slog.New(logged)})
		require.NoError(t, err)
		defer broker.Close()
		p := ordersProducer(t, broker.Client(), samsa.ProducerConfig{Linger: time.Second})
		for range 2 {
			time.Sleep(2 * time.Minute)
			request, cancel := context.WithCancel(t.Context())
			for range 50 {
				p.SendAsync(request, samsa.Record{Topic: orders}, nil)
			}
			p.SendAsync(context.WithoutCancel(request), samsa.Record{Topic: orders}, nil)
			cancel()
		}
		require.ErrorContains(t, p.Close(), "dropped 100 records")
		require.Len(t, logged.timesForTopic(orders), 4)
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
				require.NoError(t, client.AddPartitions(ctx, orders, i+2))
				for k := range 8 {
					key := fmt.Append(nil, k)
					sent, err := send(ctx, []samsa.Record{{Topic: orders, Key: key}})
					require.NoError(t, err)
					want, _ := samsa.ByKey.Partition(key, i+2)
					require.Equal(t, want, sent[0].Partition)
				}
			}
			require.NoError(t, client.DeleteTopic(ctx, orders))
			require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: orders}))
			time.Sleep(11 * time.Second)
			rec, err := p.Send(ctx, samsa.Record{Topic: orders})
			require.NoError(t, err, "an idle producer loses no record to the old topic")
			require.Zero(t, rec.Offset)
		}
	})
}

func TestProducerWaitsOnceForMissingTopic(t *testing.T) {
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		p := ordersProducer(t, c.Client(), samsa.ProducerConfig{DeliveryTimeout: time.Second})
		recs := slices.Repeat([]samsa.Record{{Topic: "later"}, {Topic: orders}}, 100)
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
		_, err := p.SendAll(ctx, []samsa.Record{{Topic: orders, Headers: headers}, {Topic: orders, Headers: headers[1:]}})
		require.ErrorIs(t, err, samsa.ErrTooLarge)
		require.ErrorContains(t, err, "1 of 2 records")
	})
}

// Close must not block on a mutex here: that would stop virtual time, and the loop body would never
// wake up.
func TestKillAndCloseWaitForLoopBodyInVirtualTime(t *testing.T) {
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		client := c.Broker(1).Client()
		_, err := ordersProducer(t, client, samsa.ProducerConfig{}).Send(ctx, samsa.Record{Topic: orders})
		require.NoError(t, err)
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{orders}})
		require.NoError(t, err)
		var closing sync.WaitGroup
		var killed error
		for _, err := range consumer.Records(ctx) {
			require.NoError(t, err)
			closing.Go(func() { _ = client.Close() })
			closing.Go(func() { killed = c.Kill(1) })
			time.Sleep(time.Second)
			break
		}
		closing.Wait()
		require.NoError(t, killed)
	})
}
