package page_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/ops/page"
)

// The broker with the only replica of a partition crashes or hangs. The UI must still show the
// other partitions.
func TestViewsTolerateOfflinePartitions(t *testing.T) {
	sample.Heavy(t)
	t.Run("dead", func(t *testing.T) {
		testOfflinePartition(t, func(c *samsatest.Cluster, id samsa.BrokerID) { require.NoError(t, c.Kill(id)) })
	})
	t.Run("silent", func(t *testing.T) { testOfflinePartition(t, (*samsatest.Cluster).Pause) })
}

func testOfflinePartition(t *testing.T, fault func(*samsatest.Cluster, samsa.BrokerID)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		cluster, err := samsatest.New(ctx, samsatest.Config{Brokers: 3})
		require.NoError(t, err)
		client := cluster.Client()
		s := &testSite{t, client, page.New(page.Config{Client: client, ShowRecords: true})}
		s.createTopic(samsa.TopicConfig{Name: "orders", Partitions: 3, Replicas: 1})
		for i := range 30 {
			s.produceRecords(samsa.Record{Topic: "orders", Key: fmt.Append(nil, i)})
		}
		require.NoError(t, client.Group("mail").Reset(ctx, samsa.StartEarliest, "orders"))
		lost, err := cluster.Leader(ctx, "orders", 1)
		require.NoError(t, err)
		fault(cluster, lost)

		for range 2 { // once before and once after the controller fences the broker
			begun := time.Now()
			s.get(200, "topic", "orders")
			require.NotContains(t, s.get(200), "no problems")
			require.Less(t, time.Since(begun), 5*time.Second)
			html := s.get(200, "topic", "orders", "records", "")
			require.Contains(t, html, "Partition 1 ")
			require.Contains(t, html, "<summary>")
			s.get(200, "topic", "orders", "records", "", "from", "10m")
			s.get(200, "group", "mail")
			require.Less(t, time.Since(begun), 20*time.Second)
			time.Sleep(time.Minute)
		}
		require.Contains(t, s.get(200), "No leader. Start the brokers")
		require.Contains(t, s.get(200, "topic", "orders"), "no leader")
		require.NoError(t, cluster.Close())
	})
}
