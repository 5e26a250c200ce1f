package storage

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service"
)

func TestSlowestPositionsCoverAllGroupsAndWantedPartitions(t *testing.T) {
	runUnhandled(t, 1, func(f *unhandledFixture) {
		const partitions = 20
		ctx, router := f.Context(), unexported.Router(f.client)
		id := func(topic string, n samsa.PartitionID) partition.ID {
			found, _ := router.View.Topic(topic)
			return partition.ID{Topic: found.ID, Partition: n}
		}
		commit := func(name, topic string, n samsa.PartitionID, offset samsa.Offset) {
			position := samsa.Position{Topic: topic, Partition: n, Offset: offset}
			require.NoError(f, f.client.Group(name).Commit(ctx, position))
		}
		f.runBriefly(func(app *service.App) {
			for _, name := range []string{"a", "b", "c"} {
				service.Handle(app, name, invoices.With(samsa.TopicConfig{Partitions: partitions}), f.handle)
			}
		})
		for name, offset := range map[string]samsa.Offset{"a": 9, "b": 7, "c": 8, "plain": 5} {
			commit(name, "invoices", 0, offset)
		}
		for _, name := range []string{"receipts", "first", "second", "third"} {
			require.NoError(f, f.client.EnsureTopic(ctx, samsa.TopicConfig{Name: name, Partitions: 2}))
		}
		commit("plain", "receipts", 0, 3)
		commit("plain", "third", 0, 3)
		for _, topics := range [][]string{{"receipts", "first"}, {"receipts", "second"}} {
			consumer, err := f.client.NewConsumer(samsa.ConsumerConfig{Group: "running", Topics: topics, Manual: true})
			require.NoError(f, err)
			defer consumer.Close()
			go func() { _, _ = consumer.Poll(ctx, 1) }()
		}
		time.Sleep(time.Minute)

		positions, err := router.Groups().SlowestPositions(ctx, func(id partition.ID) (samsa.Offset, bool) { return 100, id.Partition%2 == 0 })
		require.NoError(f, err)
		want := make(map[partition.ID]group.Position)
		for n := samsa.PartitionID(0); n < partitions; n += 2 {
			want[id("invoices", n)] = group.Position{Group: "a"}
		}
		want[id("invoices", 0)] = group.Position{Group: "b", Offset: 7}
		require.Equal(f, want, positions.Unhandled)

		require.EqualValues(f, 5, positions.Unread[id("invoices", 0)])
		for _, unread := range []partition.ID{id("invoices", partitions-1), id("receipts", 0), id("first", 1), id("second", 1), id("third", 1)} {
			require.Contains(f, positions.Unread, unread)
			require.Zero(f, positions.Unread[unread])
		}
	})
}
