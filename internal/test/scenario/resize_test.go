package scenario

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport"
)

// A growingCluster starts with broker 1 as its only voter. No broker's Config.Voters is ever updated.
type growingCluster struct {
	t       *testing.T
	network *transport.Network
	disks   map[samsa.BrokerID]log.FS
	brokers map[samsa.BrokerID]*samsa.Broker
	client  *samsa.Client
}

func withGrowingCluster(t *testing.T, run func(ctx context.Context, t *testing.T, c *growingCluster)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		c := &growingCluster{t: t, network: transport.NewNetwork(), disks: map[samsa.BrokerID]log.FS{}, brokers: map[samsa.BrokerID]*samsa.Broker{}}
		c.start(1)
		var err error
		c.client, err = samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{"1"}, Transport: c.network})
		require.NoError(t, err)
		defer c.client.Close()
		run(ctx, t, c)
	})
}

func (c *growingCluster) start(ids ...samsa.BrokerID) {
	for _, id := range ids {
		if c.disks[id] == nil {
			c.disks[id] = log.NewMemFS()
		}
		b, err := samsa.Open(c.t.Context(), samsa.Config{
			ID: id, Addr: fmt.Sprint(id), Transport: c.network, FS: c.disks[id], Voters: []samsa.Voter{{ID: 1, Addr: "1"}},
		})
		require.NoError(c.t, err)
		c.t.Cleanup(func() { _ = b.Close() })
		c.brokers[id] = b
	}
}

func (c *growingCluster) stop(ids ...samsa.BrokerID) {
	for _, id := range ids {
		require.NoError(c.t, c.brokers[id].Close())
	}
}

// requireShape checks the voters, and the replication of the orders topic.
func requireShape(ctx context.Context, t *testing.T, client *samsa.Client, voters []samsa.BrokerID, replicas, minISR int) {
	t.Helper()
	require.Equal(t, voters, client.Cluster().Voters)
	require.Empty(t, client.Cluster().UnderReplicated)
	info := mustInfo(ctx, t, client, ordersTopic)
	require.Equal(t, [2]int{replicas, minISR}, [2]int{info.Config.Replicas, info.Config.MinISR})
	for _, p := range info.Partitions {
		require.Len(t, p.ISR, replicas)
	}
}

// sendSteadily sends numbered records until stop is called, which returns their count. No send may
// fail.
func sendSteadily(ctx context.Context, t *testing.T, client *samsa.Client) (stop func() int) {
	producer := ordersProducer(t, client, samsa.ProducerConfig{})
	sending, cancel := context.WithCancel(ctx)
	sent, done := 0, make(chan struct{})
	go func() {
		defer close(done)
		for ; sending.Err() == nil; sent++ {
			number := []byte(strconv.Itoa(sent))
			if _, err := producer.Send(ctx, samsa.Record{Topic: ordersTopic, Key: number, Value: number}); !assert.NoError(t, err) {
				return
			}
			time.Sleep(37 * time.Millisecond)
		}
	}()
	return sync.OnceValue(func() int { cancel(); <-done; return sent })
}

func TestResizeUnderLoadLosesAndDoublesNothing(t *testing.T) {
	withGrowingCluster(t, func(ctx context.Context, t *testing.T, c *growingCluster) {
		client, original := c.client, samsa.TopicConfig{Name: ordersTopic, Partitions: 5, Replicas: 1, MinISR: 1}
		require.NoError(t, client.CreateTopic(ctx, original))
		stopSending := sendSteadily(ctx, t, client)
		defer stopSending()
		time.Sleep(time.Second)
		require.NoError(t, client.Group("mail").Reset(ctx, samsa.StartLatest, ordersTopic))
		committed := committedOffsets(t, client.Group("mail"))
		require.Len(t, committed, original.Partitions)

		// The caller gives up, and the only broker restarts, before the other brokers exist.
		short, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
		defer cancel()
		err := client.Resize(short, samsa.ResizeConfig{Brokers: brokerIDs(1, 2, 3)})
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorContains(t, err, "the resize continues in the cluster; broker 2 has not joined")
		c.stop(1)
		c.start(1, 2, 3)
		waitUntil(ctx, t, "the resize completes without a caller", func() bool {
			time.Sleep(100 * time.Millisecond)
			status, err := client.ResizeStatus(ctx)
			return err == nil && !status.Running
		})
		requireShape(ctx, t, client, brokerIDs(1, 2, 3), 3, 2)
		require.NoError(t, client.CreateTopic(ctx, original))

		// The controller stops in the middle.
		c.start(4, 5)
		resized := make(chan error, 1)
		go func() { resized <- client.Resize(ctx, samsa.ResizeConfig{Brokers: brokerIDs(1, 2, 3, 4, 5)}) }()
		waitUntil(ctx, t, "a fourth voter", func() bool { return len(c.brokers[2].Quorum().Voters) > 3 })
		controller := c.brokers[2].Quorum().Leader
		c.stop(controller)
		time.Sleep(time.Second)
		c.start(controller)
		require.NoError(t, <-resized)
		requireShape(ctx, t, client, brokerIDs(1, 2, 3, 4, 5), 3, 2)
		for _, b := range client.Cluster().Brokers {
			require.InDelta(t, (5+8)*3/5.0, b.Replicas, 1, "broker %d", b.ID)
		}

		// A broker drains itself, and then the cluster shrinks to a broker that was added.
		require.NoError(t, c.brokers[1].Client().Drain(ctx, 1, samsa.ResizeConfig{}))
		require.NotContains(t, c.brokers[1].Client().Cluster().Voters, samsa.BrokerID(1))
		require.Zero(t, c.brokers[1].Client().Cluster().Brokers[0].Replicas)
		require.NoError(t, client.Resize(ctx, samsa.ResizeConfig{Brokers: brokerIDs(4)}))
		c.stop(1, 2, 3, 5)
		waitUntil(ctx, t, "the drained brokers are unregistered", func() bool { time.Sleep(time.Second); return len(client.Cluster().Brokers) == 1 })
		c.stop(4)
		c.start(4) // its Config.Voters names only broker 1
		require.NoError(t, c.brokers[4].Ready(ctx))
		require.NoError(t, client.EnsureTopic(ctx, original))
		requireShape(ctx, t, client, brokerIDs(4), 1, 1)
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: ordersTopic, Replicas: 3, MinISR: 2}))

		sent := stopSending()
		seen := make(map[string]bool)
		for _, p := range unexported.KnownPartitions(client, ordersTopic) {
			for rec, err := range p.Range(ctx, 0, -1) {
				require.NoError(t, err)
				require.False(t, seen[string(rec.Value)], "record %s is there twice", rec.Value)
				seen[string(rec.Value)] = true
			}
		}
		require.Len(t, seen, sent)
		require.Equal(t, committed, committedOffsets(t, client.Group("mail")))
	})
}

func TestResizeReportsPlanAndProgressAndCanBeCancelled(t *testing.T) {
	withGrowingCluster(t, func(ctx context.Context, t *testing.T, c *growingCluster) {
		const size, rate = 2 << 20, 512 << 10
		client, producer := c.client, ordersProducer(t, c.client, samsa.ProducerConfig{})
		for range 32 {
			_, err := producer.Send(ctx, samsa.Record{Topic: ordersTopic, Value: make([]byte, size/32)})
			require.NoError(t, err)
		}
		c.start(2, 3)
		require.NoError(t, errors.Join(c.brokers[2].Ready(ctx), c.brokers[3].Ready(ctx)))
		cfg := samsa.ResizeConfig{Brokers: brokerIDs(1, 2, 3), BytesPerSecond: rate}
		plan, err := client.PlanResize(ctx, cfg)
		require.NoError(t, err)
		require.InEpsilon(t, 2*size, plan.Bytes, 0.1)
		require.Equal(t, samsa.ResizePlan{
			Brokers: cfg.Brokers, Voters: cfg.Brokers, AddVoters: brokerIDs(2, 3), Partitions: 1, Bytes: plan.Bytes,
			Topics: []samsa.TopicResize{{Name: ordersTopic, ReplicasBefore: 1, ReplicasAfter: 3, MinISRBefore: 1, MinISRAfter: 2, Partitions: 1, Bytes: plan.Bytes}},
		}, plan)
		status, err := client.ResizeStatus(ctx)
		require.NoError(t, err)
		require.Zero(t, status, "a plan changes nothing")

		resized := make(chan error, 1)
		go func() { resized <- client.Resize(ctx, cfg) }()
		waitUntil(ctx, t, "the copy begins", func() bool { return len(client.Cluster().UnderReplicated) > 0 })
		require.NoError(t, client.CancelResize(ctx))
		require.ErrorIs(t, <-resized, samsa.ErrResizeInterrupted)
		requireShape(ctx, t, client, cfg.Brokers, 1, 1)

		var reports []samsa.ResizeProgress
		cfg.OnProgress = func(p samsa.ResizeProgress) { reports = append(reports, p) }
		began := time.Now()
		require.NoError(t, client.Resize(ctx, cfg))
		require.Greater(t, time.Since(began), size/rate*time.Second/2)
		requireShape(ctx, t, client, cfg.Brokers, 3, 2)
		require.Greater(t, len(reports), 2)
		require.Less(t, reports[len(reports)-2].BytesLeft, reports[0].BytesLeft)
		require.Equal(t, samsa.ResizeProgress{Partitions: 1, Bytes: reports[0].Bytes}, reports[len(reports)-1])
	})
}

func TestDrainRemovesDeadBrokerAndDefaultsFollow(t *testing.T) {
	withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		client := c.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: ordersTopic, Partitions: 3}))
		require.NoError(t, c.Kill(3))
		require.NoError(t, client.Drain(ctx, 3, samsa.ResizeConfig{}))
		require.Len(t, client.Cluster().Brokers, 2)
		require.NoError(t, client.Drain(ctx, 3, samsa.ResizeConfig{}), "the call is idempotent")

		require.NoError(t, client.Drain(ctx, 1, samsa.ResizeConfig{}))
		require.NoError(t, c.KillAll())
		require.NoError(t, c.Restart(ctx, 2)) // its Config.Voters still lists all three
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "new"}))
		require.Equal(t, 1, mustInfo(ctx, t, client, "new").Config.Replicas)
		requireShape(ctx, t, client, brokerIDs(2), 1, 1)
		require.ErrorIs(t, client.Drain(ctx, 2, samsa.ResizeConfig{}), samsa.ErrInvalidReplicas)
	})
}

func TestResizeOfBrokerWithoutAddressNamesTheRemedy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := openSingleBroker(t.Context(), t)
		err := client.Resize(t.Context(), samsa.ResizeConfig{Brokers: brokerIDs(1, 2, 3)})
		require.ErrorIs(t, err, samsa.ErrInvalidVoters)
		require.ErrorContains(t, err, "restart it on the same directory with Config.Addr and Config.Transport")
		require.ErrorContains(t, err, "if it is an App, with Config.Broker.Addr")
		require.NoError(t, client.Resize(t.Context(), samsa.ResizeConfig{Brokers: brokerIDs(1)}))
	})
}

func TestStandaloneBrokerGrowsAndBecomesStandaloneAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, disk := testContext(t), log.NewMemFS()
		sendAlone := func() {
			b, err := samsa.Open(ctx, samsa.Config{FS: disk})
			require.NoError(t, err)
			defer b.Close()
			require.NoError(t, b.Client().CreateTopic(ctx, samsa.TopicConfig{Name: ordersTopic, Replicas: 1}))
			sendToPartition(ctx, t, b.Client(), ordersTopic, 0, "order")
		}
		sendAlone()
		c := &growingCluster{t: t, network: transport.NewNetwork(), disks: map[samsa.BrokerID]log.FS{1: disk}, brokers: map[samsa.BrokerID]*samsa.Broker{}}
		c.start(1, 2, 3)
		client := c.brokers[1].Client()
		require.NoError(t, client.Resize(ctx, samsa.ResizeConfig{Brokers: brokerIDs(1, 2, 3)}))
		requireShape(ctx, t, client, brokerIDs(1, 2, 3), 3, 2)
		require.NoError(t, client.Resize(ctx, samsa.ResizeConfig{Brokers: brokerIDs(1)}))
		require.EqualValues(t, 1, mustInfo(ctx, t, client, ordersTopic).Partitions[0].HighWatermark)
		c.stop(1, 2, 3)
		sendAlone()
	})
}

func TestElectUncleanDoesNotTrustUnfencedDeadLeader(t *testing.T) {
	withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		client := c.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: ordersTopic, Replicas: 1}))
		dead := client.Cluster().Controller%3 + 1
		require.NoError(t, client.Reassign(ctx, ordersTopic, 0, brokerIDs(dead)))
		require.NoError(t, client.Topic(ordersTopic).Partition(0).AwaitReassigned(ctx))
		c.Pause(dead) // it is fenced only after the session timeout
		defer c.Resume(dead)
		_, err := client.ElectUnclean(ctx, ordersTopic, 0, 0)
		require.ErrorIs(t, err, samsa.ErrIneligible)
	})
}
