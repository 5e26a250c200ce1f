package scenario

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// Each broker in turn is killed and restarted while it leads partitions that have delayed requests.
func TestNoRecordsLostWhenEachBrokerIsKilledInTurn(t *testing.T) {
	sample.SkipInPlainRun(t)
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		cluster := samsatest.Start(t, 3)
		setUpOrdersTopic(ctx, t, cluster)
		reader, err := cluster.Client().NewConsumer(samsa.ConsumerConfig{Group: "live", Topics: []string{ordersTopic}})
		require.NoError(t, err)
		var reading sync.WaitGroup
		readCtx, stopReading := context.WithCancel(ctx)
		reading.Go(func() {
			for _, err := range reader.Records(readCtx) {
				if err != nil {
					t.Errorf("live reader: %v", err)
				}
			}
		})
		l := startProducerLoad(ctx, t, cluster.Client(), 8)
		step := int64(sample.Of(1800) + 200)
		l.waitAcked(step)
		for i, id := range cluster.Brokers() {
			stats := cluster.Broker(id).Stats()
			for try := 0; stats.Parked == 0 && try < 1000; try++ {
				time.Sleep(10 * time.Microsecond) // delayed requests are short-lived under load
				stats = cluster.Broker(id).Stats()
			}
			require.Positive(t, stats.Leading, "broker %d leads no partition", id)
			require.Positive(t, stats.Parked, "broker %d has no delayed requests", id)
			before := time.Now()
			require.NoError(t, cluster.Kill(id))
			l.waitAcked(l.ackedCount.Load() + step)
			t.Logf("broker %d killed, led %d; %d records more after %v", id, stats.Leading, step, time.Since(before))
			require.NoError(t, cluster.Restart(ctx, id))
			require.NoError(t, cluster.WaitISR(ctx, ordersTopic, 3))
			l.waitAcked(int64(2*i+3) * step)
			ensureLeadsPartition(ctx, t, cluster, id%3+1)
		}
		acked := l.stopSenders()
		require.GreaterOrEqual(t, len(acked), int(5*step))
		stopReading()
		reading.Wait()
		requireAckedReadable(ctx, t, cluster.Client(), "fresh", acked)
		closeAndCompareReplicas(ctx, t, cluster)
	})
}

// ensureLeadsPartition makes broker next the leader of at least one partition. Leadership does not
// return to a restarted broker on its own, so the other brokers are restarted one at a time until
// it moves there.
func ensureLeadsPartition(ctx context.Context, t *testing.T, cluster *samsatest.Cluster, next samsa.BrokerID) {
	for _, id := range cluster.Brokers() {
		if cluster.Broker(next).Stats().Leading > 0 {
			return
		}
		if id != next {
			require.NoError(t, cluster.Kill(id))
			require.NoError(t, waitLeading(ctx, cluster, next))
			require.NoError(t, cluster.Restart(ctx, id))
			require.NoError(t, cluster.WaitISR(ctx, ordersTopic, 3))
		}
	}
}

func waitLeading(ctx context.Context, cluster *samsatest.Cluster, id samsa.BrokerID) error {
	for range 5000 {
		if cluster.Broker(id).Stats().Leading > 0 {
			return nil
		}
		time.Sleep(time.Millisecond)
	}
	return errors.Join(errors.New("the broker leads no partition"), ctx.Err())
}

// All brokers stop at the same time, first by a process crash and then by power failures that lose
// unsynced data. The cluster recovers without an operator.
func TestNoRecordsLostWhenAllBrokersCrashTogether(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		cluster := samsatest.Start(t, 3)
		setUpOrdersTopic(ctx, t, cluster)
		l := startProducerLoad(ctx, t, cluster.Client(), 8)
		step := int64(sample.Of(2500) + 200)
		l.waitAcked(step)
		for round, kill := range []func() error{cluster.KillAll, cluster.PowerFailAll, cluster.PowerFailAll} {
			before := time.Now()
			require.NoError(t, kill())
			for _, id := range cluster.Brokers() {
				require.NoError(t, cluster.Restart(ctx, id))
			}
			require.NoError(t, cluster.WaitISR(ctx, ordersTopic, 3))
			l.waitAcked(l.ackedCount.Load() + step)
			t.Logf("round %d: %d records more after %v", round, step, time.Since(before))
		}
		acked := l.stopSenders()
		require.GreaterOrEqual(t, len(acked), int(4*step))
		requireAckedReadable(ctx, t, cluster.Client(), "fresh", acked)
		closeAndCompareReplicas(ctx, t, cluster)
	})
}
