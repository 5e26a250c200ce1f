package outbox

import (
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
