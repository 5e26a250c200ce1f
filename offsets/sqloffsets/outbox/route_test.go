package outbox

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

func TestKeylessRowsSkipOfflinePartitions(t *testing.T) {
	inVirtualTime(t, samsatest.Config{Brokers: 3}, func(f *fixture) {
		require.NoError(f, f.client.CreateTopic(f.ctx, samsa.TopicConfig{Name: "clicks", Partitions: 3, Replicas: 1}))
		f.relay(f.outbox)
		f.add("orders k a") // the receipts get the replication of this topic
		f.awaitBacklog(f.outbox, 0)
		require.NoError(f, f.cluster.Kill(3))
		time.Sleep(15 * time.Second)
		for range 30 {
			began := time.Now()
			require.NoError(f, f.begin(f.outbox, samsa.Record{Topic: "clicks", Value: []byte("home")}).Commit())
			f.awaitBacklog(f.outbox, 0)
			require.Less(f, time.Since(began), 5*time.Second)
		}
	})
}

func TestKeylessRowsOfOneBatchAreSpreadPerTopic(t *testing.T) {
	inVirtualTime(t, samsatest.Config{Brokers: 1}, func(f *fixture) {
		names := []string{"clicks", "views"}
		var recs []samsa.Record
		for _, name := range names {
			require.NoError(f, f.client.CreateTopic(f.ctx, samsa.TopicConfig{Name: name, Partitions: 4}))
			recs = append(recs, samsa.Record{Topic: name, Value: []byte("home")})
		}
		require.NoError(f, f.begin(f.outbox, slices.Repeat(recs, 12)...).Commit())
		f.relay(f.outbox)
		f.awaitBacklog(f.outbox, 0)
		for _, name := range names {
			counts := make([]int, 4)
			for _, rec := range f.read(name) {
				counts[rec.Partition]++
			}
			require.Equal(f, []int{3, 3, 3, 3}, counts, name)
		}
	})
}

func TestRotationKeepsUnassignedRecordsWithKeyTogether(t *testing.T) {
	turns, keyed := newRotation(), &samsa.Record{Topic: "clicks", Key: []byte("ann")}
	first := turns.take(keyed)
	turns.take(&samsa.Record{Topic: "clicks"})
	require.Equal(t, first, turns.take(keyed))
}
