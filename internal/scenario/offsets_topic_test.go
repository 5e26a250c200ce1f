package scenario

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

// worker is a producer and a group consumer on the "jobs" topic.
type worker struct {
	producer *samsa.Producer
	consumer *samsa.Consumer
}

func newWorker(t *testing.T, client *samsa.Client) worker {
	t.Helper()
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "workers", Topics: []string{"jobs"}})
	require.NoError(t, err)
	return worker{producer, consumer}
}

// mustRoundTrip retries roundTrip until it succeeds, as a service would, and fails the test if ctx
// ends first.
func (w worker) mustRoundTrip(ctx context.Context, t *testing.T, when string) {
	t.Helper()
	for {
		err := w.roundTrip(ctx)
		if err == nil {
			return
		}
		require.NoError(t, ctx.Err(), "%s: %v", when, err)
	}
}

// roundTrip sends a record, reads one, and commits it.
func (w worker) roundTrip(ctx context.Context) error {
	if _, err := w.producer.Send(ctx, samsa.Record{Topic: "jobs"}); err != nil {
		return err
	}
	records, err := w.consumer.Poll(ctx, 1)
	if err != nil {
		return err
	}
	return w.consumer.Commit(ctx, records...)
}

// The group is first used while one of three brokers is down. Then each other broker is down in
// turn, so that all three never run at the same time. The group must work with any two.
func TestGroupWorksWithOneBrokerAlwaysDown(t *testing.T) {
	for away := samsa.BrokerID(1); away <= 3; away++ {
		t.Run(fmt.Sprint("first without broker ", away), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
				defer cancel()
				cluster := samsatest.Start(t, 3)
				client := cluster.Client()
				require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "jobs"}))
				w := newWorker(t, client)
				require.NoError(t, cluster.Kill(away))
				w.mustRoundTrip(ctx, t, "at first")
				for range 3 {
					next := away%3 + 1
					require.NoError(t, cluster.Kill(next))
					require.NoError(t, cluster.Restart(ctx, away))
					away = next
					w.mustRoundTrip(ctx, t, fmt.Sprintf("without broker %d", away))
				}
			})
		})
	}
}

// Two brokers hold replicas, and the third only votes. Groups keep working when one of the two is
// lost.
func TestGroupWorksWithTwoBrokersAndVoterOnlyNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		network := transport.NewNetwork()
		voters := []samsa.Voter{{ID: 1, Addr: "a"}, {ID: 2, Addr: "b"}, {ID: 3, Addr: "c"}}
		brokers := make(chan *samsa.Broker, len(voters))
		for _, v := range voters {
			go func() {
				b, err := samsa.Open(ctx, samsa.Config{ID: v.ID, Addr: v.Addr, Transport: network, Voters: voters, VoterOnly: v.ID == 3})
				if err != nil {
					t.Error(err)
				}
				brokers <- b
			}()
		}
		byID := make(map[samsa.BrokerID]*samsa.Broker)
		for range voters {
			b := <-brokers
			require.NotNil(t, b)
			defer b.Close()
			byID[b.ID()] = b
		}
		client, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{"a", "b", "c"}, Transport: network})
		require.NoError(t, err)
		defer client.Close()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "jobs", MinISR: 1}))
		w := newWorker(t, client)
		w.mustRoundTrip(ctx, t, "with both brokers")
		require.NoError(t, byID[1].Close())
		w.mustRoundTrip(ctx, t, "with one of them")
	})
}
