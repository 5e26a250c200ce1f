package scenario

import (
	"context"
	"errors"
	"fmt"
	"math/rand"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// A failed fsync is fatal to the broker, but not to the process. The broker stops and reports the
// cause, and other brokers take over its partitions.
func TestFailedSyncTakesTheBrokerOffline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		cluster := samsatest.Start(t, 3)
		setUpOrdersTopic(ctx, t, cluster)
		l := startProducerLoad(ctx, t, cluster.Client(), 4)
		l.waitAcked(500)
		id, err := cluster.Leader(ctx, ordersTopic, 0)
		require.NoError(t, err)
		broker := cluster.Broker(id)
		require.NoError(t, broker.Err())
		broken := errors.New("medium error")
		cluster.Disk(id).FailNth(logtest.Sync, 1, broken)
		<-broker.Done()
		require.ErrorIs(t, broker.Err(), broken)
		require.ErrorIs(t, broker.Ready(ctx), samsa.ErrClosed)
		l.waitAcked(l.ackedCount.Load() + 500)

		// Only data that the broker had not reported as synced may be lost.
		require.NoError(t, cluster.PowerFail(id))
		require.NoError(t, cluster.Restart(ctx, id))
		require.NoError(t, cluster.WaitISR(ctx, ordersTopic, 3))
		acked := l.stopSenders()
		requireAckedReadable(ctx, t, cluster.Client(), "fresh", acked)
		closeAndCompareReplicas(ctx, t, cluster)
	})
}

// A broker that stops after a fatal error also closes its client, so that no call blocks forever.
func TestFailedBrokerClosesItsClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := logtest.NewDisk(log.NewMemFS())
		broker, err := samsa.Open(t.Context(), samsa.Config{FS: disk})
		require.NoError(t, err)
		client := broker.Client()
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "t"}))
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"t"}})
		require.NoError(t, err)
		ended := make(chan error, 2)
		go func() {
			for _, err := range consumer.Records(context.Background()) {
				ended <- err
			}
		}()
		go func() {
			for _, err := range client.Topic("t").Partition(0).Records(context.Background(), 0) {
				ended <- err
			}
		}()
		synctest.Wait()
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		disk.Fail(errors.New("medium error"))
		_, err = producer.Send(t.Context(), samsa.Record{Topic: "t"})
		require.Error(t, err)
		require.ErrorIs(t, <-ended, samsa.ErrClosed)
		require.ErrorIs(t, <-ended, samsa.ErrClosed)
		require.ErrorIs(t, client.CreateTopic(context.Background(), samsa.TopicConfig{Name: "u"}), samsa.ErrClosed)
		_ = broker.Close() // fails because the disk does
		for _, err := range client.Topic("t").Partition(0).Records(context.Background(), 0) {
			require.ErrorIs(t, err, samsa.ErrClosed)
		}
	})
}

// A broker stops when its disk fails. Its partitions fail over as quickly as after a crash, whether
// the broker was the leader, a follower or the controller.
func TestDiskFailureFailsOverBeforeSessionTimeout(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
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

// The broker crashes at each of its file operations in turn, and restarts. Everything that it
// serves after the restart must survive a power failure, even though the crashed process may have
// left directory entries unsynced.
func TestDataRecoveredAfterCrashSurvivesPowerFailure(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	var calls int
	synctest.Test(t, func(t *testing.T) {
		r := newRestorableCluster(t, 1)
		require.NoError(t, r.runFileOperations())
		calls = r.disks[1].Mutations()
	})
	t.Logf("%d file operations", calls)
	for call := 1; call <= calls; call += calls / sample.Of(calls) {
		for _, then := range []string{"stop", "crash", "write"} {
			t.Run(fmt.Sprint(call, " ", then), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					r := newRestorableCluster(t, 1)
					r.disks[1].Crash(call)
					_ = r.runFileOperations()
					r.crashBrokers(1)

					client := r.startBrokers(1)
					var loss *rand.Rand // nil loses all unsynced data
					want := r.partitionOffsets(client)
					switch then {
					case "stop":
						require.NoError(t, r.brokers[1].Close())
					case "write":
						require.NoError(t, r.sendToPartitions(client, len(want), 1))
						want, loss = r.partitionOffsets(client), rand.New(rand.NewSource(int64(call)))
					}
					r.crashBrokers(1)
					require.NoError(t, r.disks[1].PowerFail(loss))

					client = r.startBrokers(1)
					require.Equal(t, want, r.partitionOffsets(client))
					require.NoError(t, r.sendToPartitions(client, len(want), 1))
				})
			})
		}
	}
}

// runFileOperations takes broker 1 through the operations that create, rename and remove files. It
// stops at the first error.
func (r *restorableCluster) runFileOperations() error {
	client := func() *samsa.Client { return r.brokers[1].Client() }
	open := func() error { return r.openBroker(1) }
	stop := func() error { return r.brokers[1].Close() }
	create := func() error { return client().CreateTopic(r.ctx, samsa.TopicConfig{Name: "t", SegmentBytes: 1 << 10}) }
	fill := func() error { return r.sendToPartitions(client(), 1, 5) }
	trim := func() error {
		ctx, cancel := context.WithTimeout(r.ctx, time.Second) // DeleteBefore retries while the disk fails
		defer cancel()
		_, err := client().Topic("t").Partition(0).DeleteBefore(ctx, -1)
		return err
	}
	grow := func() error { return client().AddPartitions(r.ctx, "t", 2) }
	drop := func() error { return client().DeleteTopic(r.ctx, "t") }
	for _, step := range []func() error{open, create, fill, trim, grow, stop, open, fill, drop, create, fill, stop} {
		if err := step(); err != nil {
			return err
		}
		synctest.Wait()
	}
	return nil
}

// sendToPartitions sends n records to each of the given number of partitions of topic "t".
func (r *restorableCluster) sendToPartitions(client *samsa.Client, partitions, n int) error {
	for p := range partitions {
		producer, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
		for i := 0; err == nil && i < n; i++ {
			_, err = producer.Send(r.ctx, samsa.Record{Topic: "t", Partition: samsa.PartitionID(p), Value: make([]byte, 400)})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// partitionOffsets reads topic "t" and returns, for each partition, its log start offset followed
// by the offsets of its records.
func (r *restorableCluster) partitionOffsets(client *samsa.Client) (all [][]samsa.Offset) {
	for n := samsa.PartitionID(0); ; n++ {
		p := client.Topic("t").Partition(n)
		start, err := p.OffsetAt(r.ctx, time.UnixMilli(1))
		if errors.Is(err, samsa.ErrUnknownTopic) || errors.Is(err, samsa.ErrUnknownPartition) {
			return all
		}
		require.NoError(r.t, err)
		offsets := []samsa.Offset{start}
		for rec, err := range p.Range(r.ctx, start, -1) {
			require.NoError(r.t, err)
			offsets = append(offsets, rec.Offset)
		}
		all = append(all, offsets)
	}
}
