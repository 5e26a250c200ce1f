package scenario

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// The current controller is shut down and restarted under load, three times in a row. Producers and
// consumers see no error, and neither they nor admin requests have to wait for an election timeout.
func TestRollingRestartDoesNotStallClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		cluster := samsatest.Start(t, 3)
		setUpOrders(ctx, t, cluster)
		reader, err := cluster.Client().NewConsumer(samsa.ConsumerConfig{Group: "live", Topics: []string{orders}})
		require.NoError(t, err)
		read := make(map[samsa.PartitionID]samsa.Offset)
		var reading sync.WaitGroup
		readCtx, stopReading := context.WithCancel(ctx)
		reading.Go(func() {
			for rec, err := range reader.Records(readCtx) {
				if err != nil {
					t.Errorf("live reader: %v", err)
					return
				}
				if rec.Offset > read[rec.Partition] {
					t.Errorf("live reader: partition %d goes from %d to %d", rec.Partition, read[rec.Partition], rec.Offset)
				}
				read[rec.Partition] = max(read[rec.Partition], rec.Offset+1)
			}
		})
		l := &producerLoad{t: t, client: cluster.Client(), ackedRecords: make(map[uint64]samsa.Record), pause: 20 * time.Millisecond}
		l.start(ctx, 6)
		l.waitAcked(100)
		admin := startAdminLoad(readCtx, t, cluster.Client())
		controllers := 0
		for range cluster.Brokers() {
			id := cluster.Client().Cluster().Controller
			if cluster.Broker(id).Quorum().Leading {
				controllers++
			}
			led := cluster.Broker(id).Stats().Leading
			l.takeLongestGap()
			admin.takeLongestGap()
			begun := time.Now()
			require.NoError(t, cluster.Broker(id).Shutdown(ctx))
			took := time.Since(begun)
			l.waitAcked(l.acked.Load() + 100)
			time.Sleep(3 * time.Second) // long enough for any election to finish
			producerGap, metadata := l.takeLongestGap(), admin.takeLongestGap()
			t.Logf("controller %d, leader of %d partitions, was shut down in %v; producers waited for %v, admin requests for %v", id, led, took, producerGap, metadata)
			require.Less(t, took, 200*time.Millisecond)
			require.Less(t, producerGap, 200*time.Millisecond)
			require.Less(t, metadata, 200*time.Millisecond)
			require.NoError(t, cluster.Kill(id)) // Restart requires Kill, even after Shutdown
			require.NoError(t, cluster.Restart(ctx, id))
			require.NoError(t, cluster.Broker(id).Ready(ctx))
			require.NoError(t, cluster.WaitISR(ctx, orders, 3))
			l.waitAcked(l.acked.Load() + 100)
		}
		require.Equal(t, 3, controllers)
		admin.finish()
		acked := l.finish()
		require.NoError(t, cluster.WaitLagZero(ctx, "live"))
		stopReading()
		reading.Wait()
		requireAckedReadable(ctx, t, cluster.Client(), "fresh", acked)
		closeAndCompareReplicas(ctx, t, cluster)
	})
}

// startAdminLoad alters a topic repeatedly. Each successful change shows that a controller is
// available.
func startAdminLoad(ctx context.Context, t *testing.T, client *samsa.Client) *producerLoad {
	o := &producerLoad{t: t, client: client}
	o.wg.Go(func() {
		for i := 1; !o.stop.Load(); i++ {
			if err := client.AlterTopic(ctx, samsa.TopicConfig{Name: orders, Retention: time.Duration(i) * time.Hour}); err != nil {
				t.Errorf("operator, change %d: %v", i, err)
				return
			}
			o.mu.Lock()
			o.recordAck(time.Now())
			o.mu.Unlock()
			time.Sleep(10 * time.Millisecond)
		}
	})
	return o
}
