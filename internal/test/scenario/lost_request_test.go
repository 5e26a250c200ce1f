package scenario

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A transport need not report a lost request. Each call loses its first request of every kind.
func TestClientCallsRetryLostRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transport.NewNetwork()
		broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true, Addr: "a", Transport: network})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, broker.Close()) })
		own, archive := broker.Client(), backup.Dir(t.TempDir())
		require.NoError(t, own.CreateTopic(t.Context(), samsa.TopicConfig{Name: "rides"}))
		require.NoError(t, produceOne(t.Context(), own, "rides"))
		require.NoError(t, consumeOne(t.Context(), own, samsa.ConsumerConfig{Group: "billing", Topics: []string{"rides"}}))
		_, err = backup.Once(t.Context(), own, archive, backup.Config{})
		require.NoError(t, err)

		client, err := samsa.Dial(t.Context(), samsa.DialConfig{Addrs: []string{"a"}, Transport: network})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, client.Close()) })
		rides, prices := client.Topic("rides").Partition(0), samsa.TopicConfig{Name: "prices", Compact: true}
		require.NoError(t, own.CreateTopic(t.Context(), prices))

		for _, c := range []struct {
			name string
			call func(context.Context) (any, error)
		}{
			{"CreateTopic", func(ctx context.Context) (any, error) {
				return nil, client.CreateTopic(ctx, samsa.TopicConfig{Name: "fares"})
			}},
			{"EnsureTopic", func(ctx context.Context) (any, error) { return nil, client.EnsureTopic(ctx, prices) }},
			{"AddPartitions", func(ctx context.Context) (any, error) { return nil, client.AddPartitions(ctx, "rides", 2) }},
			{"Partition.Info", func(ctx context.Context) (any, error) { return rides.Info(ctx) }},
			{"OffsetAt", func(ctx context.Context) (any, error) { return rides.OffsetAt(ctx, time.Now()) }},
			{"Range", func(ctx context.Context) (any, error) { return rangeOffsets(ctx, rides, 0, 1) }},
			{"DeleteBefore", func(ctx context.Context) (any, error) { return rides.DeleteBefore(ctx, 1) }},
			{"Groups", func(ctx context.Context) (any, error) { return client.Groups(ctx) }},
			{"Group.Info", func(ctx context.Context) (any, error) { return client.Group("billing").Info(ctx) }},
			{"OpenTable", func(ctx context.Context) (any, error) {
				table, err := samsa.JSON[int]("prices").OpenTable(ctx, client)
				if err != nil {
					return nil, err
				}
				return nil, table.Close()
			}},
			{"Restore", func(ctx context.Context) (any, error) {
				return backup.Restore(ctx, client, archive, backup.RestoreConfig{NewIDs: true, Rename: map[string]string{"rides": "copy"}})
			}},
		} {
			var lostKinds sync.Map
			network.Lose(func(from, to transport.Addr, f transport.Frame) bool {
				if from == to || to != "a" {
					return false
				}
				_, lostBefore := lostKinds.LoadOrStore(f.Kind, true)
				return !lostBefore
			})
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
			_, err := c.call(ctx)
			cancel()
			assert.NoError(t, err, c.name)
		}
	})
}

// The timeouts of retries grow during an outage. They must not delay the client once it has ended.
func TestClientResumesSoonAfterLongSilentOutage(t *testing.T) {
	for _, outage := range []time.Duration{100 * time.Second, 190 * time.Second, 16 * time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			ctx, network := t.Context(), transport.NewNetwork()
			broker, err := samsa.Open(ctx, samsa.Config{InMemory: true, Addr: "a", Transport: network})
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, broker.Close()) })
			client, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{"a"}, Transport: network})
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, client.Close()) })
			require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "rides"}))
			require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "prices", Compact: true}))
			table, err := samsa.JSON[int]("prices").OpenTable(ctx, client)
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, table.Close()) })

			healsAt := time.Now().Add(time.Second + outage)
			var calls sync.WaitGroup
			start := func(name string, call func() error) {
				calls.Go(func() {
					assert.NoError(t, call(), name)
					assert.WithinRange(t, time.Now(), healsAt, healsAt.Add(6*time.Second), "%s after %v", name, outage)
				})
			}
			start("consumer", func() error {
				return consumeOne(ctx, client, samsa.ConsumerConfig{Topics: []string{"rides"}, AllPartitions: true})
			})
			start("group member", func() error {
				return consumeOne(ctx, client, samsa.ConsumerConfig{Topics: []string{"rides"}, Group: "billing"})
			})
			time.Sleep(time.Second)
			network.Lose(func(from, to transport.Addr, _ transport.Frame) bool { return from != to })
			start("Table.Sync", func() error { return table.Sync(ctx) })
			start("Group.Info", func() error {
				_, err := client.Group("billing").Info(ctx)
				return err
			})
			start("CreateTopic", func() error { return client.CreateTopic(ctx, samsa.TopicConfig{Name: "fares"}) })
			assert.NoError(t, produceOne(ctx, broker.Client(), "rides"))
			time.Sleep(time.Until(healsAt))
			network.Heal()
			calls.Wait()
		})
	}
}
