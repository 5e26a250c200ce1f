package scenario

import (
	"context"
	"fmt"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/samsatest"
)

// A broker stops when its disk fails. Its partitions fail over as quickly as after a crash, whether
// the broker was the leader, a follower or the controller.
func TestDiskFailureFailsOverBeforeSessionTimeout(t *testing.T) {
	const topic = "orders"
	for _, tt := range []struct {
		name string
		file string // the file whose next sync fails
	}{
		{"partition log", "00000000000000000000.log"},
		{"metadata log", "00000000000000000001.log"},
	} {
		for id := samsa.BrokerID(1); id <= 3; id++ {
			t.Run(fmt.Sprintf("%s on broker %d", tt.name, id), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					ctx := t.Context()
					cluster := samsatest.Start(t, 3)
					require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: topic}))
					require.NoError(t, cluster.WaitISR(ctx, topic, 3))
					producer, err := cluster.Client().NewProducer(samsa.ProducerConfig{})
					require.NoError(t, err)
					cluster.Disk(id).Inject(logtest.Fault{Op: logtest.Sync, Name: tt.file, Err: syscall.EIO})
					var created error
					var creating sync.WaitGroup
					creating.Go(func() { created = cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "payments"}) })
					longest := maxSendLatency(ctx, t, producer, topic, 5*time.Second)
					creating.Wait()
					require.NoError(t, created)
					require.Less(t, longest, 500*time.Millisecond)
					require.ErrorIs(t, cluster.Broker(id).Err(), syscall.EIO)
				})
			})
		}
	}
}

// maxSendLatency sends records sequentially for the given total time, and returns the highest latency
// of a send.
func maxSendLatency(ctx context.Context, t *testing.T, producer *samsa.Producer, topic string, total time.Duration) time.Duration {
	t.Helper()
	var longest time.Duration
	for began := time.Now(); time.Since(began) < total; time.Sleep(5 * time.Millisecond) {
		sent := time.Now()
		_, err := producer.Send(ctx, samsa.Record{Topic: topic})
		require.NoError(t, err)
		longest = max(longest, time.Since(sent))
	}
	return longest
}

// One sync fails while another hangs. The broker must still report that it has stopped, so that the
// program can exit.
func TestBrokerReportsFailureWhileDiskHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := samsatest.Start(t, 1)
		client, disk := cluster.Client(), cluster.Disk(1)
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders"}))
		producer, err := client.NewProducer(samsa.ProducerConfig{DeliveryTimeout: time.Second})
		require.NoError(t, err)
		release := disk.Hold(logtest.Sync, "00000000000000000001.log") // the metadata log
		defer release()
		go func() { _ = client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "payments"}) }()
		synctest.Wait()
		disk.Inject(logtest.Fault{Op: logtest.Sync, Name: "00000000000000000000.log", Err: syscall.EIO})
		_, err = producer.Send(t.Context(), samsa.Record{Topic: "orders"})
		require.Error(t, err)
		began := time.Now()
		<-cluster.Broker(1).Done()
		require.LessOrEqual(t, time.Since(began), 15*time.Second)
		require.ErrorIs(t, cluster.Broker(1).Err(), syscall.EIO)
	})
}
