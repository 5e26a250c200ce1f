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
	"github.com/samsalog/samsa/internal/cluster"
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

// sendToPartition sends one record to a partition.
func sendToPartition(ctx context.Context, t *testing.T, client *samsa.Client, topic string, p int, value string) {
	t.Helper()
	producer, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(t, err)
	_, err = producer.Send(ctx, samsa.Record{Topic: topic, Partition: samsa.PartitionID(p), Value: []byte(value)})
	require.NoError(t, err)
	require.NoError(t, producer.Close())
}

// The consumer has a fetch session with each of three brokers. Brokers are killed and restarted, so
// that partitions change leaders while they are part of a session.
func TestFetchSessionsFollowLeaderChanges(t *testing.T) {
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
		if f.Kind == cluster.KindReadSession {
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

// A read permission is revoked while the partitions are in a fetch session. The broker must return
// no further records.
func TestRevokedPermissionAppliesToFetchSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions = 20
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		var rules allowList
		network := transport.NewNetwork()
		broker, err := samsa.Open(ctx, samsa.Config{Addr: "a", Transport: network, Authorize: rules.authorize})
		require.NoError(t, err)
		own := broker.Client()
		require.NoError(t, own.CreateTopic(ctx, samsa.TopicConfig{Name: "wages", Partitions: partitions}))
		client, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{"a"}, Transport: network})
		require.NoError(t, err)
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Partitions: allPartitions("wages", partitions)})
		require.NoError(t, err)
		rules.allow(samsa.Request{Operation: samsa.OpRead, Topic: "wages"})
		for p := range 2 {
			sendToPartition(ctx, t, own, "wages", p, "v")
			_, err = consumer.Poll(ctx, 1)
			require.NoError(t, err)
		}
		synctest.Wait()
		rules.allow()
		sendToPartition(ctx, t, own, "wages", 7, "secret")
		for range 3 {
			_, err = consumer.Poll(ctx, 1)
			require.ErrorIs(t, err, samsa.ErrDenied)
		}
		rules.allow(samsa.Request{Operation: samsa.OpRead, Topic: "wages"})
		recs, err := consumer.Poll(ctx, 1)
		for err != nil { // errors from fetches that were denied earlier
			require.ErrorIs(t, err, samsa.ErrDenied)
			recs, err = consumer.Poll(ctx, 1)
		}
		require.Equal(t, "secret", string(recs[0].Value))
		require.NoError(t, consumer.Close())
		require.NoError(t, client.Close())
		require.NoError(t, broker.Close())
	})
}
