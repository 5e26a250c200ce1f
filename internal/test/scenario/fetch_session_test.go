package scenario

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport"
)

// allPartitions lists the given number of partitions of a topic. Callers pass enough of them for
// the consumer to use a fetch session.
func allPartitions(topic string, partitions int) []samsa.TopicPartition {
	all := make([]samsa.TopicPartition, partitions)
	for i := range all {
		all[i] = samsa.TopicPartition{Topic: topic, Partition: samsa.PartitionID(i)}
	}
	return all
}

// The consumer has a fetch session with each of three brokers. Brokers are killed and restarted, so
// that partitions change leaders while they are part of a session.
func TestFetchSessionsFollowLeaderChanges(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	synctest.Test(t, func(t *testing.T) {
		const partitions = 60
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		c := samsatest.Start(t, 3)
		client := c.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "rides", Partitions: partitions, Replicas: 3}))
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Partitions: allPartitions("rides", partitions)})
		require.NoError(t, err)
		defer consumer.Close()
		next := make([]samsa.Offset, partitions)
		round := func() {
			for p := range partitions {
				sendToPartition(ctx, t, client, "rides", p, fmt.Sprint(next[p]))
			}
			for got := 0; got < partitions; {
				recs, err := consumer.Poll(ctx, 10)
				require.NoError(t, err)
				for _, r := range recs {
					require.Equal(t, next[r.Partition], r.Offset)
					require.Equal(t, fmt.Sprint(r.Offset), string(r.Value))
					next[r.Partition]++
				}
				got += len(recs)
			}
		}
		round()
		for _, id := range c.Brokers() {
			require.NoError(t, c.Kill(id))
			round()
			require.NoError(t, c.Restart(ctx, id))
			require.NoError(t, c.WaitISR(ctx, "rides", 3))
			round()
		}
	})
}

// noFetchSessionsTransport makes a broker behave like a release without fetch sessions, until
// upgraded is set.
type noFetchSessionsTransport struct {
	transport.Transport
	sessionFetches atomic.Int64 // number of session fetches received
	upgraded       atomic.Bool
}

func (tr *noFetchSessionsTransport) Join(addr transport.Addr, handler transport.Handler) (transport.Node, error) {
	return tr.Transport.Join(addr, func(ctx context.Context, from transport.Addr, f transport.Frame) (transport.Frame, error) {
		if f.Kind == protocol.ReadSession.Kind {
			if tr.sessionFetches.Add(1); !tr.upgraded.Load() {
				return transport.Frame{}, transport.ErrUnknownKind
			}
		}
		return handler(ctx, from, f)
	})
}

func TestConsumerFetchesWithoutSessionFromOlderBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions = 20
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		network := transport.NewNetwork()
		link := &noFetchSessionsTransport{Transport: network}
		cfg := samsa.Config{Addr: "a", Transport: link, Dir: "d", FS: log.NewMemFS()}
		broker, err := samsa.Open(ctx, cfg)
		require.NoError(t, err)
		client, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{"a"}, Transport: network})
		require.NoError(t, err)
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "rides", Partitions: partitions}))
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Partitions: allPartitions("rides", partitions)})
		require.NoError(t, err)
		round := func() {
			for p := range partitions {
				sendToPartition(ctx, t, client, "rides", p, "v")
				recs, err := consumer.Poll(ctx, 1)
				require.NoError(t, err)
				require.EqualValues(t, p, recs[0].Partition)
			}
		}
		round()
		round()
		require.EqualValues(t, 1, link.sessionFetches.Load(), "a session is attempted only once")

		require.NoError(t, broker.Close())
		link.upgraded.Store(true)
		broker, err = samsa.Open(ctx, cfg)
		require.NoError(t, err)
		round()
		require.Greater(t, link.sessionFetches.Load(), int64(partitions), "sessions are used after the upgrade")
		require.NoError(t, consumer.Close())
		require.NoError(t, client.Close())
		require.NoError(t, broker.Close())
	})
}

// A consumer has paused its partitions, so it has no fetch in flight. When it closes, the broker
// must drop its fetch session immediately rather than after the two-minute expiry.
func TestConsumerCloseEndsFetchSession(t *testing.T) {
	for name, cfg := range map[string]samsa.ConsumerConfig{
		"in a group":      {Group: "g", Topics: []string{"rides"}},
		"without a group": {Partitions: allPartitions("rides", 20)},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				cluster := samsatest.Start(t, 1)
				client := cluster.Client()
				require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "rides", Partitions: 20}))
				sendToPartition(ctx, t, client, "rides", 0, "v")
				consumer, err := client.NewConsumer(cfg)
				require.NoError(t, err)
				_, err = consumer.Poll(ctx, 1)
				require.NoError(t, err)
				time.Sleep(time.Second)
				require.NoError(t, consumer.Pause(allPartitions("rides", 20)...))
				time.Sleep(10 * time.Second)
				require.Positive(t, cluster.Broker(1).Stats().Parked)

				began := time.Now()
				require.NoError(t, consumer.Close())
				require.Less(t, time.Since(began), 100*time.Millisecond)
				time.Sleep(100 * time.Millisecond)
				require.Zero(t, cluster.Broker(1).Stats().Parked)
			})
		})
	}
}
