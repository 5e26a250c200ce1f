package scenario

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

const allSyncOps = logtest.Sync | logtest.SyncDir

// The syncs of one broker's disk hang without returning an error. Other brokers take over within
// two session timeouts, and the application continues. When the disk recovers or the broker
// restarts, its replicas catch up.
func TestClusterFailsOverFromHungDisk(t *testing.T) {
	for _, role := range []struct {
		name       string
		leader     bool // the broker leads a partition of the topic
		controller bool
	}{{"leader", true, false}, {"follower", false, false}, {"controller", true, true}} {
		for _, after := range []string{"recovery", "restart"} {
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
					tr.waitForMore(10, 30*time.Second)
					time.Sleep(20 * time.Second)
					tr.waitForMore(10, time.Second)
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
					tr.finish(time.Minute)
					require.Less(t, tr.longestGap, 10*time.Second, "between two deliveries")
				})
			})
		}
	}
}

// moveLeadersFrom transfers the leadership of the topic's partitions away from a broker.
func (tr *traffic) moveLeadersFrom(from samsa.BrokerID) {
	for p := range samsa.PartitionID(trafficPartitions) {
		leader, err := tr.cluster.Leader(tr.t.Context(), trafficTopic, p)
		require.NoError(tr.t, err)
		if leader == from {
			require.NoError(tr.t, tr.cluster.Client().TransferLeader(tr.t.Context(), trafficTopic, p, from%3+1))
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
