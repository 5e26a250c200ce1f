package scenario

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

var slowSyncDelays = []time.Duration{100 * time.Millisecond, 500 * time.Millisecond, time.Second, 2 * time.Second, 5 * time.Second}

// All disks become slow under traffic. The application keeps making progress at the speed of the
// disks.
func TestTrafficContinuesWhenAllDisksBecomeSlow(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	for _, sync := range slowSyncDelays {
		t.Run(sync.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := samsatest.Start(t, 3)
				tr := startTraffic(t, cluster, 100, 100*time.Millisecond)
				setSyncDelay(cluster, sync)
				defer setSyncDelay(cluster, 0)
				tr.waitForMoreDeliveries(10, 100*sync)
				setSyncDelay(cluster, 0)
				tr.stopAndDrain(time.Minute)
			})
		})
	}
}

// A broker dies while all disks are slow. The other brokers take over, and it catches up after its
// restart.
func TestFailoverWorksWhileDisksAreSlow(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	for _, sync := range slowSyncDelays {
		t.Run(sync.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := samsatest.Start(t, 3)
				tr := startTraffic(t, cluster, 100, 100*time.Millisecond)
				setSyncDelay(cluster, sync)
				defer setSyncDelay(cluster, 0)
				victim := cluster.Client().Cluster().Controller%3 + 1
				require.NoError(t, cluster.Kill(victim))
				tr.waitForMoreDeliveries(3, 100*sync)
				require.NoError(t, cluster.Restart(t.Context(), victim))
				tr.waitInSync(trafficTopic, 100*sync)
				setSyncDelay(cluster, 0)
				tr.stopAndDrain(time.Minute)
			})
		})
	}
}

// Each step of a transaction takes longer than the first attempt of its request may.
func TestTransactionCommitsOnSlowDisks(t *testing.T) {
	sample.SkipInPlainRun(t)
	synctest.Test(t, func(t *testing.T) {
		cluster := samsatest.Start(t, 3)
		require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "out"}))
		transactor, err := cluster.Client().NewTransactor(samsa.TransactorConfig{Timeout: 5 * time.Minute, Producer: samsa.ProducerConfig{DeliveryTimeout: 5 * time.Minute}})
		require.NoError(t, err)
		require.NoError(t, transactor.Init(t.Context()))
		setSyncDelay(cluster, 5*time.Second)
		defer setSyncDelay(cluster, 0)
		require.NoError(t, transactor.Do(t.Context(), func(tx *samsa.Tx) error { return tx.Send(samsa.Record{Topic: "out"}) }))
	})
}

func setSyncDelay(cluster *samsatest.Cluster, sync time.Duration) {
	for _, id := range cluster.Brokers() {
		cluster.Disk(id).Delay(sync)
	}
}

// All disks sync slowly. A group is created, a second member joins, and both consume with one
// commit per second. No member loses its partitions, unless the commits before a revocation take
// longer than the rebalance timeout.
func TestGroupWorksOnSlowDisks(t *testing.T) {
	sample.SkipInPlainRun(t)
	for _, brokers := range []int{1, 3} {
		for _, sync := range []time.Duration{100 * time.Millisecond, 1700 * time.Millisecond, 5 * time.Second} {
			if sample.Of(2) < 2 && sync < time.Second {
				continue
			}
			t.Run(fmt.Sprintf("%d brokers, %v", brokers, sync), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { runGroupOnSlowDisks(t, brokers, sync) })
			})
		}
	}
}

func runGroupOnSlowDisks(t *testing.T, brokers int, sync time.Duration) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	cluster := samsatest.Start(t, brokers)
	client := cluster.Client()
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t", Partitions: 2}))
	for _, id := range cluster.Brokers() {
		cluster.Disk(id).Delay(sync)
		defer cluster.Disk(id).Delay(0)
	}
	var lost atomic.Int32
	got := make(chan error, 100) // nil for each record
	read := func() {
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{
			Group: "g", Topics: []string{"t"}, OnLost: func([]samsa.TopicPartition) { lost.Add(1) },
		})
		require.NoError(t, err)
		go func() {
			for _, err := range consumer.Records(ctx) {
				got <- err
			}
		}()
	}
	sendAndReceive := func() {
		sendToEachPartition(t, ctx, client, "t", 2)
		for range 2 {
			select {
			case err := <-got:
				require.NoError(t, err)
			case <-ctx.Done():
				require.FailNow(t, "a record was not delivered")
			}
		}
	}
	read()
	sendAndReceive()
	began := time.Now()
	read()
	require.NoError(t, cluster.WaitAssigned(ctx, "g", 2))
	require.Less(t, time.Since(began), time.Minute+10*sync)
	for range 20 {
		sendAndReceive()
		time.Sleep(3 * time.Second)
	}
	if sync < 5*time.Second {
		require.Zero(t, lost.Load())
	}
}

// Storing a vote takes far longer than the election timeout, on every voter.
func TestControllerIsElectedOnSlowDisks(t *testing.T) {
	sample.SkipInPlainRun(t)
	for _, sync := range []time.Duration{time.Second, 5 * time.Second} {
		t.Run(sync.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := samsatest.Start(t, 3)
				time.Sleep(10 * time.Second)
				for _, id := range cluster.Brokers() {
					cluster.Disk(id).Delay(sync)
					defer cluster.Disk(id).Delay(0)
				}
				old := cluster.Broker(1).Quorum().Leader
				cluster.Isolate(old)
				defer cluster.Heal()
				survivor := cluster.Broker(old%3 + 1)
				for deadline := time.Now().Add(300 * sync); slices.Contains([]samsa.BrokerID{0, old}, survivor.Quorum().Leader); time.Sleep(time.Second) {
					require.True(t, time.Now().Before(deadline), "no controller in term %d", survivor.Quorum().Term)
				}
				require.Less(t, survivor.Quorum().Term, samsa.Epoch(12))
			})
		})
	}
}

const allSyncOps = logtest.Sync | logtest.SyncDir

// The syncs of one broker's disk hang without returning an error. Other brokers take over within
// two session timeouts, and the application continues. When the disk recovers or the broker
// restarts, its replicas catch up.
func TestClusterFailsOverFromHungDisk(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	for _, role := range []struct {
		name       string
		leader     bool // the broker leads a partition of the topic
		controller bool
	}{{"leader", true, false}, {"follower", false, false}, {"controller", true, true}} {
		for _, after := range []string{"recovery", "restart"} {
			if sample.Of(2) < 2 && (after == "restart") != role.controller {
				continue // a plain run covers each role and each ending, but not every pair
			}
			t.Run(role.name+", then "+after, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					cluster := samsatest.Start(t, 3)
					tr := startTraffic(t, cluster, 100, 100*time.Millisecond)
					controller := cluster.Client().Cluster().Controller
					victim := controller
					if !role.controller {
						victim = controller%3 + 1
					}
					if !role.leader {
						tr.moveLeadersFrom(victim)
					}
					release := cluster.Disk(victim).Hold(allSyncOps, "")
					defer release()
					tr.waitForMoreDeliveries(10, 30*time.Second)
					time.Sleep(20 * time.Second)
					tr.waitForMoreDeliveries(10, time.Second)
					if after == "restart" {
						require.NoError(t, cluster.Kill(victim))
						require.NoError(t, cluster.Restart(t.Context(), victim))
					}
					release()
					if after != "restart" && cluster.Broker(victim).Err() != nil { // the broker stopped on its own
						require.NoError(t, cluster.Kill(victim))
						require.NoError(t, cluster.Restart(t.Context(), victim))
					}
					tr.waitInSync(trafficTopic, time.Minute)
					tr.stopAndDrain(time.Minute)
					require.Less(t, tr.longestDeliveryGap, 10*time.Second, "between two deliveries")
				})
			})
		}
	}
}

// The disk of the only broker hangs. Each call returns by its caller's deadline, and Close, which
// has no deadline, returns within a bounded time.
func TestCallsReturnWhileTheDiskHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := samsatest.Start(t, 1)
		client := cluster.Client()
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: trafficTopic}))
		producer, err := client.NewProducer(samsa.ProducerConfig{DeliveryTimeout: 3 * time.Second})
		require.NoError(t, err)
		send := func(ctx context.Context) error {
			_, err := producer.Send(ctx, samsa.Record{Topic: trafficTopic, Value: []byte("tea")})
			return err
		}
		require.NoError(t, send(t.Context()))
		release := cluster.Disk(1).Hold(allSyncOps, "")
		defer time.AfterFunc(time.Minute, release).Stop() // lets a stuck call return, which fails the test
		defer func() {
			release()
			synctest.Wait() // let the disk calls return before the cluster closes
		}()
		broker := cluster.Broker(1)
		for _, call := range []struct {
			name              string
			do                func(ctx context.Context) error
			ctxTimeout, limit time.Duration // the context's timeout, and the longest the call may take
			want              error
		}{
			{"Send until its ctx ends", send, time.Second, time.Second, samsa.ErrOutcomeUnknown},
			{"Send until its DeliveryTimeout", send, time.Hour, 3 * time.Second, samsa.ErrTimeout},
			{"Shutdown", broker.Shutdown, time.Second, time.Second, context.DeadlineExceeded},
			{"Close", func(context.Context) error { return broker.Close() }, time.Hour, 15 * time.Second, nil},
		} {
			begin := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), call.ctxTimeout)
			err := call.do(ctx)
			cancel()
			require.Less(t, time.Since(begin), call.limit+100*time.Millisecond, call.name)
			if call.want != nil {
				require.ErrorIs(t, err, call.want, call.name)
			}
		}
	})
}
