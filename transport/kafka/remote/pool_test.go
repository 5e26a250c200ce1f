package remote

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// connCounter is a franz-go hook that counts clients and connections.
type connCounter struct{ clients, opened, closed atomic.Int32 }

func (c *connCounter) OnNewClient(*kgo.Client)                         { c.clients.Add(1) }
func (c *connCounter) OnBrokerDisconnect(kgo.BrokerMetadata, net.Conn) { c.closed.Add(1) }
func (c *connCounter) OnBrokerConnect(kgo.BrokerMetadata, time.Duration, net.Conn, error) {
	c.opened.Add(1)
}

func TestIdleConsumersDelayNoOtherReader(t *testing.T) {
	inVirtualTime(t, 1, func(ctx context.Context, t *testing.T, kafka *virtualKafka) {
		var counts connCounter
		client := kafka.dial(kgo.WithHooks(&counts))
		startIdleConsumers(t, client, "quiet", 8)
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Topics: []string{"busy"}, AllPartitions: true})
		require.NoError(t, err)
		time.Sleep(100 * time.Millisecond)
		began := time.Now()
		for i := range 5 {
			sendValues(ctx, t, client, "busy", fmt.Sprint(i))
			_, err = consumer.Poll(ctx, 1)
			require.NoError(t, err)
			requireConsecutiveValues(ctx, t, client, "busy", i+1)
		}
		require.Less(t, time.Since(began), 50*time.Millisecond)
		require.Greater(t, counts.opened.Load(), int32(9), "hooks see the pooled connections")
		require.EqualValues(t, 1, counts.clients.Load(), "a metrics hook would register twice for a second client")
	})
}

func TestStalledBatchDelaysNoOtherPartition(t *testing.T) {
	inVirtualTime(t, 1, func(ctx context.Context, t *testing.T, kafka *virtualKafka) {
		client := kafka.dial()
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		var stalled atomic.Bool
		kafka.ControlKey(kmsg.Produce.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
			if !stalled.Swap(true) {
				kafka.SleepControl(func() { time.Sleep(5 * time.Second) }) // as if a follower were down
			}
			return nil, nil, false
		})
		producer.SendAsync(ctx, samsa.Record{Topic: "quiet"}, nil)
		time.Sleep(time.Second)
		began := time.Now()
		_, err = producer.Send(ctx, samsa.Record{Topic: "busy"})
		require.NoError(t, err)
		require.Zero(t, time.Since(began))
		require.NoError(t, producer.Flush(ctx))
	})
}

func TestCanceledFetchesReuseFewConnections(t *testing.T) {
	inVirtualTime(t, 1, func(ctx context.Context, t *testing.T, kafka *virtualKafka) {
		var counts connCounter
		k := kafka.transport(kgo.WithHooks(&counts))
		kafka.dialWith(k)
		quiet, _ := k.sharedConn.metadata.topicByName("quiet")
		req := partition.ReadRequest{MaxWaitMs: 500, MaxBytes: 1000, Partitions: []partition.ReadPartition{{ID: partition.ID{Topic: quiet.ID}, Epoch: -1, MaxBytes: 1000}}}
		for range 200 {
			short, cancel := context.WithTimeout(ctx, 3*time.Millisecond)
			_, _, err := k.sharedConn.fetchRecords(short, transport.Addr(kafka.ListenAddrs()[0]), req)
			cancel()
			require.ErrorIs(t, err, context.DeadlineExceeded)
		}
		require.Less(t, counts.opened.Load(), int32(16))
		require.Zero(t, counts.closed.Load())
	})
}

func TestUnusedConnectionsAndStateAreEvicted(t *testing.T) {
	inVirtualTime(t, 1, func(ctx context.Context, t *testing.T, kafka *virtualKafka) {
		k := kafka.transport()
		client := kafka.dialWith(k)
		l := k.sharedConn
		sizes := func() []int {
			synctest.Wait()
			for _, mu := range []*sync.Mutex{&l.pool.mu, &l.sequencer.mu, &l.mu} {
				mu.Lock()
				defer mu.Unlock()
			}
			return []int{len(l.pool.groups), len(l.sequencer.producers), len(l.coordinators), len(l.members)}
		}
		sendValues(ctx, t, client, "busy", "a")
		for _, cfg := range []samsa.ConsumerConfig{{Group: "accepted"}, {Group: "rejected", Assignor: "unknown"}} {
			cfg.Topics = []string{"busy"}
			consumer, err := client.NewConsumer(cfg)
			require.NoError(t, err)
			_, err = consumer.Poll(ctx, 1)
			require.Equal(t, cfg.Assignor != "", err != nil, "%v", err)
			require.NoError(t, consumer.Close())
		}
		require.Equal(t, []int{2, 1, 2, 1}, sizes())
		time.Sleep(producerIdleTimeout + evictionInterval + time.Second)
		require.Equal(t, []int{0, 0, 0, 0}, sizes())
		sendValues(ctx, t, client, "busy", "b")
	})
}
