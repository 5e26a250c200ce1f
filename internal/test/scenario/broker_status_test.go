package scenario

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport"
)

// createTopicWithRecord creates a topic, and sends one record to it.
func createTopicWithRecord(t *testing.T, client *samsa.Client, topic string) {
	t.Helper()
	require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: topic}))
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	_, err = producer.Send(t.Context(), samsa.Record{Topic: topic, Value: make([]byte, 1000)})
	require.NoError(t, err)
	require.NoError(t, producer.Close())
}

func brokerStatusOf(t *testing.T, client *samsa.Client, id samsa.BrokerID) samsa.BrokerStatus {
	t.Helper()
	status, err := client.BrokerStatus(t.Context(), id)
	require.NoError(t, err)
	return status
}

func TestBrokerStatusReportsDiskReplicasAndDamage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := samsatest.Start(t, 1)
		client, disk := cluster.Client(), cluster.Disk(1)
		createTopicWithRecord(t, client, "orders")
		status := brokerStatusOf(t, client, 1)
		size := status.Replicas[0].Bytes
		require.Greater(t, size, int64(1000))
		require.Equal(t, samsa.BrokerStatus{ID: 1, Epoch: client.Cluster().Brokers[0].Epoch, Voting: true, DiskFree: -1, DiskTotal: -1, Replicas: []samsa.ReplicaStatus{
			{Topic: "orders", Leader: true, Bytes: size, HighWatermark: 1, End: 1},
		}, Limits: cluster.Broker(1).Limits()}, status)

		synctest.Wait()
		disk.Limit(disk.Used())
		status = brokerStatusOf(t, client, 1)
		require.Equal(t, []int64{0, disk.Used()}, []int64{status.DiskFree, status.DiskTotal})
		disk.Limit(-1)

		require.NoError(t, disk.FlipBit("samsa/orders-0/00000000000000000000.log", 500, 0))
		time.Sleep(15 * time.Second) // for the first scrub
		require.Contains(t, brokerStatusOf(t, client, 1).Replicas[0].Damage, "checksum")

		_, err := client.BrokerStatus(t.Context(), 2)
		require.ErrorContains(t, err, "has not registered")
	})
}

// hangingRoomFS is a file system whose free space cannot be queried until resume is closed.
type hangingRoomFS struct {
	*logtest.Disk
	hang, resume chan struct{}
}

func (d hangingRoomFS) Room(string) (int64, error) {
	select {
	case <-d.hang:
		<-d.resume
	default:
	}
	return 1 << 40, nil
}

func TestBrokerStatusRespondsWhileDiskHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := hangingRoomFS{logtest.NewDisk(log.NewMemFS()), make(chan struct{}), make(chan struct{})}
		broker, err := samsa.Open(t.Context(), samsa.Config{FS: disk})
		require.NoError(t, err)
		defer broker.Close()
		createTopicWithRecord(t, broker.Client(), "orders")

		close(disk.hang)
		begun := time.Now()
		for range 3 {
			status := brokerStatusOf(t, broker.Client(), 1)
			require.Equal(t, time.Second, time.Since(begun), "only the first call waits")
			require.Equal(t, time.Second, status.DiskWait)
			require.EqualValues(t, -1, status.DiskFree)
			require.EqualValues(t, 1, status.Replicas[0].End)
		}
		close(disk.resume)
		synctest.Wait()
		require.EqualValues(t, 1<<40, brokerStatusOf(t, broker.Client(), 1).DiskFree)
	})
}

func TestBrokerStatusHidesForbiddenTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, err := samsatest.New(t.Context(), samsatest.Config{Brokers: 1, Broker: samsa.Config{Authorize: func(r samsa.Request) error {
			if r.Topic == "salaries" {
				return errors.New("confidential")
			}
			return nil
		}}})
		require.NoError(t, err)
		defer cluster.Close()
		createTopicWithRecord(t, cluster.Broker(1).Client(), "salaries")
		createTopicWithRecord(t, cluster.Client(), "orders")
		status := brokerStatusOf(t, cluster.Client(), 1)
		require.Len(t, status.Replicas, 1)
		require.Equal(t, "orders", status.Replicas[0].Topic)
		require.Equal(t, 1, status.HiddenReplicas)
		require.Len(t, brokerStatusOf(t, cluster.Broker(1).Client(), 1).Replicas, 2)
	})
}

// withoutBrokerStatus makes brokers reject the status request, as those of earlier releases do.
type withoutBrokerStatus struct{ transport.Transport }

func (w withoutBrokerStatus) Join(addr transport.Addr, h transport.Handler) (transport.Node, error) {
	return w.Transport.Join(addr, func(ctx context.Context, from transport.Addr, f transport.Frame) (transport.Frame, error) {
		if f.Kind == protocol.BrokerStatus.Kind {
			return transport.Frame{}, transport.ErrUnknownKind
		}
		return h(ctx, from, f)
	})
}

func TestBrokerStatusOfEarlierReleaseIsUnsupported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transport.NewNetwork()
		broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true, Addr: "a", Transport: withoutBrokerStatus{network}})
		require.NoError(t, err)
		defer broker.Close()
		require.NoError(t, broker.Ready(t.Context()))
		client, err := samsa.Dial(t.Context(), samsa.DialConfig{Addrs: []string{"a"}, Transport: network})
		require.NoError(t, err)
		defer client.Close()
		begun := time.Now()
		_, err = client.BrokerStatus(t.Context(), 1)
		require.ErrorIs(t, err, samsa.ErrUnsupported)
		require.Zero(t, time.Since(begun))
	})
}
