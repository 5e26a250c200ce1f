package scenario

import (
	"context"
	"fmt"
	"math/rand"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/stretchr/testify/require"
)

// The seed picks the survivor, the moment of the failure, and how the survivor goes down.
func TestRecoveryKeepsAcknowledgedRecordsAndOffsets(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	for seed := range sample.Of(60) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			withRecoverableCluster(t, 3, func(t *testing.T, c *recoverableCluster) { loseTwoOfThreeUnderLoad(t, c, seed) })
		})
	}
}

func loseTwoOfThreeUnderLoad(t *testing.T, c *recoverableCluster, seed int) {
	const partitions = 3
	rng := rand.New(rand.NewSource(int64(seed)))
	survivor := samsa.BrokerID(1 + seed%3)
	lost := slices.DeleteFunc(brokerIDs(1, 2, 3), func(id samsa.BrokerID) bool { return id == survivor })
	client := c.dial(1, 2, 3) // stays up throughout
	topic := samsa.TopicConfig{Name: ordersTopic, Partitions: partitions, Replicas: 3, MinISR: 2}
	require.NoError(t, client.CreateTopic(c.ctx, topic))
	c.send(client, ordersTopic, "first")
	commit := func(offset samsa.Offset) {
		require.NoError(t, client.Group("billing").Commit(c.ctx, samsa.Position{Topic: ordersTopic, Offset: offset, Epoch: -1}))
	}
	commit(1)
	c.waitUntilWhole(survivor, 1, 2, 3)
	oldCluster := client.Cluster().ID

	// Each partition has one sender, whose sends block during the outage and must then succeed.
	producer, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(t, err)
	load, stopLoad := context.WithCancel(c.ctx)
	var senders sync.WaitGroup
	defer senders.Wait()
	defer stopLoad()
	acknowledged, sendErrs := [partitions][]string{{"first"}}, [partitions]error{}
	for p := range samsa.PartitionID(partitions) {
		senders.Go(func() {
			for i := 0; load.Err() == nil && sendErrs[p] == nil; i++ {
				if _, sendErrs[p] = producer.Send(c.ctx, samsa.Record{Topic: ordersTopic, Partition: p, Value: fmt.Append(nil, i)}); sendErrs[p] == nil {
					acknowledged[p] = append(acknowledged[p], fmt.Sprint(i))
				}
				time.Sleep(time.Duration(1+i/8) * time.Millisecond)
			}
		})
	}
	time.Sleep(time.Duration(10_000+rng.Intn(20_000)) * time.Microsecond)
	switch seed / 3 % 3 {
	case 0:
		c.crash(1, 2, 3)
	case 1:
		c.crash(1, 2, 3)
		require.NoError(t, c.disk(survivor).PowerFail(rng))
	case 2:
		c.crash(lost...)
		time.Sleep(time.Duration(rng.Intn(4000)) * time.Millisecond)
		require.NoError(t, c.brokers[survivor].Close())
	}
	c.destroy(lost...)

	plan := c.recoverQuorum(survivor)
	require.Equal(t, survivor, plan.Founder)
	require.Equal(t, lost, plan.FormerVoters)
	require.Equal(t, oldCluster, plan.OldCluster)
	for _, p := range plan.Partitions {
		if p.Outcome != samsa.RecoveryKept { // a torn write makes a replica suspect
			require.Contains(t, p.Reason, "unsynced records", "%+v", p)
		}
	}

	began := time.Now()
	own := c.start(survivor)
	require.NoError(t, own.CreateTopic(c.ctx, topic), "the settings are unchanged")
	positions, err := own.Group("billing").Info(c.ctx)
	require.NoError(t, err)
	require.Equal(t, samsa.Offset(1), positions.Partitions[0].Committed)
	require.Less(t, time.Since(began), time.Second, "no election waits for the lost brokers")
	commit(0)
	c.waitFor("the dialled client follows the new cluster", func() bool { return client.Cluster().ID == plan.NewCluster })
	require.Empty(t, client.Cluster().BelowMinISR)
	require.NotEmpty(t, client.Cluster().UnderReplicated)

	c.start(lost...)
	c.waitUntilWhole(survivor, 1, 2, 3)
	stopLoad()
	senders.Wait()
	require.Equal(t, [partitions]error{}, sendErrs)

	// The returned brokers carry the cluster without the founder.
	c.destroy(survivor)
	for p := range samsa.PartitionID(partitions) {
		require.Equal(t, acknowledged[p], c.values(client, ordersTopic, p))
	}
}

func TestRecoveryRestoresMinISRWhenReplicaReturns(t *testing.T) {
	withRecoverableCluster(t, 3, func(t *testing.T, c *recoverableCluster) {
		c.createOn(c.brokers[1].Client(), "t", 1, 2)
		c.crash(1, 2, 3)
		c.destroy(2, 3)
		c.recoverQuorum(1)
		c.send(c.start(1), "t", "alone")
		c.crash(1)
		client := c.start(1)
		c.send(client, "t", "alone after a restart")
		c.start(2, 3)
		c.waitUntilWhole(1, 1, 2, 3)

		c.crash(2)
		c.waitFor("broker 2 leaves the ISR", func() bool { return len(client.Cluster().BelowMinISR) == 1 })
		producer, err := client.NewProducer(samsa.ProducerConfig{DeliveryTimeout: time.Second})
		require.NoError(t, err)
		_, err = producer.Send(c.ctx, samsa.Record{Topic: "t"})
		require.ErrorIs(t, err, samsa.ErrNotEnoughReplicas)
	})
}

// Two disks were replaced in turn, and the first replacement never got its vote back.
func TestRecoveryBesideBrokersWithReplacedDisks(t *testing.T) {
	withRecoverableCluster(t, 3, func(t *testing.T, c *recoverableCluster) {
		client := c.brokers[1].Client()
		c.createOn(client, "everywhere", 1, 2, 3)
		c.createOn(client, "elsewhere", 2, 3)
		c.send(client, "everywhere", "a")
		c.send(client, "elsewhere", "b")
		require.NoError(t, client.RemoveVoter(c.ctx, 2))
		c.destroy(2)
		c.start(2)
		c.waitUntilWhole(1, 1, 3)
		c.destroy(3)
		c.open(3)
		time.Sleep(time.Second) // broker 3 follows the old cluster, and broker 2 has its metadata

		c.crash(1)
		plan := c.recoverQuorum(1)
		require.Equal(t, samsa.RecoveryNoReplica, planEntry(t, plan, "elsewhere").Outcome)
		client = c.start(1)
		for _, id := range brokerIDs(2, 3) {
			require.ErrorContains(t, c.stopReason(id), "start this broker again")
		}
		c.start(2, 3)
		c.waitUntilWhole(1, 1, 3)
		require.Equal(t, []string{"a"}, c.values(client, "everywhere", 0))
		require.Equal(t, []string{"b"}, c.values(client, "elsewhere", 0))
	})
}

func TestRecoveryOfFiveBrokers(t *testing.T) {
	// Brokers 1 and 2 survive. Broker 1 has missed the last records, and the topic "late".
	setUp := func(c *recoverableCluster) {
		client := c.brokers[2].Client()
		c.createOn(client, "both", 1, 2, 3)
		c.createOn(client, "second", 2, 4, 5)
		c.createOn(client, "neither", 3, 4, 5)
		for _, topic := range []string{"both", "second", "neither"} {
			c.send(client, topic, "a")
		}
		require.NoError(c.t, c.brokers[1].Shutdown(c.ctx))
		c.send(client, "both", "b")
		c.createOn(client, "late", 2, 4)
		c.send(client, "late", "c")
		c.crash(1, 2, 3, 4, 5)
		c.destroy(3, 4, 5)
	}
	t.Run("directories together", func(t *testing.T) {
		withRecoverableCluster(t, 5, func(t *testing.T, c *recoverableCluster) {
			setUp(c)
			plan := c.recoverQuorum(1, 2)
			require.Equal(t, samsa.BrokerID(2), plan.Founder)
			require.Greater(t, plan.Directories[1].MetadataOffset, plan.Directories[0].MetadataOffset)
			require.Equal(t, samsa.RecoveryPartition{Topic: "both", Outcome: samsa.RecoveryKept, Leader: 2, End: 2}, planEntry(t, plan, "both"))
			require.Equal(t, samsa.RecoveryNoReplica, planEntry(t, plan, "neither").Outcome)

			client := c.start(1, 2, 3, 4, 5)
			require.Equal(t, []samsa.TopicPartition{{Topic: "neither"}}, client.Cluster().Offline, "empty replicas do not lead unasked")
			_, err := client.ElectUnclean(c.ctx, "neither", 0, 0)
			require.NoError(t, err)
			c.waitUntilWhole(2, 1, 2, 3, 4, 5)
			require.Equal(t, []string{"a", "b"}, c.values(client, "both", 0))
			require.Equal(t, []string{"c"}, c.values(client, "late", 0))
			require.Empty(t, c.values(client, "neither", 0))
		})
	})
	t.Run("less complete founder, other survivor rejoins", func(t *testing.T) {
		withRecoverableCluster(t, 5, func(t *testing.T, c *recoverableCluster) {
			setUp(c)
			cfg := c.recoveryConfig(1)
			plan, err := samsa.PlanRecovery(c.ctx, cfg)
			require.NoError(t, err)
			require.Equal(t, samsa.RecoveryMayHaveLost, planEntry(t, plan, "both").Outcome)
			require.Contains(t, planEntry(t, plan, "both").Reason, "complete replicas were on brokers [2 3]")
			cfg.Rejoining = brokerIDs(2)
			plan, err = samsa.RecoverQuorum(c.ctx, cfg)
			require.NoError(t, err)
			require.Equal(t, samsa.RecoveryAwaitsBroker, planEntry(t, plan, "both").Outcome)

			client := c.start(1)
			c.open(2)
			require.ErrorIs(t, c.stopReason(2), samsa.ErrOldDirectory)
			for range 2 {
				rejoined := c.recoverQuorum(2)
				require.Zero(t, rejoined.Founder)
				require.Equal(t, plan.NewCluster, rejoined.NewCluster)
			}
			c.start(2)
			c.send(client, "second", "d")
			require.Equal(t, []string{"a", "d"}, c.values(client, "second", 0))
			require.Equal(t, []string{"a", "b"}, c.values(client, "both", 0))
			c.waitFor("broker 2 votes", func() bool { return slices.Equal(client.Cluster().Voters, brokerIDs(1, 2)) })
			files, err := c.disk(2).ReadDir("data-2/late-0")
			require.NoError(t, err)
			require.Contains(t, files, "00000000000000000000.log", "a topic that the founder never saw is kept")
			require.Contains(t, c.logs.String(), "replica has records of a partition that the metadata has lost")
		})
	})
}

func TestRecoveredBrokerShrinksToSingleBroker(t *testing.T) {
	withRecoverableCluster(t, 3, func(t *testing.T, c *recoverableCluster) {
		c.createOn(c.brokers[1].Client(), "t", 1, 2, 3)
		c.send(c.brokers[1].Client(), "t", "a")
		c.crash(1, 2, 3)
		c.recoverQuorum(1)
		client := c.start(1)
		require.NoError(t, client.Resize(c.ctx, samsa.ResizeConfig{Brokers: brokerIDs(1)}))
		c.waitUntilWhole(1, 1)
		c.createOn(client, "new", 1)
		c.send(client, "new", "b")
		require.Equal(t, []string{"a"}, c.values(client, "t", 0))
	})
}

func TestDialledConsumerContinuesAfterRecovery(t *testing.T) {
	withRecoverableCluster(t, 3, func(t *testing.T, c *recoverableCluster) {
		client := c.dial(2)
		c.createOn(client, "t", 2, 3, 1)
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"t"}})
		require.NoError(t, err)
		defer consumer.Close()
		c.send(client, "t", "before")
		var got []string
		for rec, err := range consumer.Records(c.ctx) {
			require.NoError(t, err)
			if got = append(got, string(rec.Value)); len(got) == 2 {
				break
			}
			c.crash(1, 2, 3)
			c.recoverQuorum(1)
			c.send(c.start(1), "t", "after")
		}
		require.Equal(t, []string{"before", "after"}, got)
	})
}

func TestPartitionsCreatedAfterRecoveryAcceptWrites(t *testing.T) {
	withRecoverableCluster(t, 5, func(t *testing.T, c *recoverableCluster) {
		c.crash(1, 2, 3, 4, 5)
		c.destroy(2, 3, 4, 5)
		c.recoverQuorum(1)
		client := c.start(1)
		require.NoError(t, client.EnsureTopic(c.ctx, samsa.TopicConfig{Name: "t", Partitions: 2}))
		require.NoError(t, client.AddPartitions(c.ctx, "t", 4))
		require.Empty(t, client.Cluster().BelowMinISR)
		for p := range 4 {
			sendToPartition(c.ctx, t, client, "t", p, "alone")
		}

		// Brokers that have returned are waited for like any others.
		c.start(2, 3, 4, 5)
		c.waitUntilWhole(1, 1, 2, 3, 4, 5)
		require.NoError(t, c.brokers[5].Shutdown(c.ctx))
		require.NoError(t, client.CreateTopic(c.ctx, samsa.TopicConfig{Name: "u", Replicas: 5, MinISR: 5}))
		require.Equal(t, []samsa.TopicPartition{{Topic: "u"}}, client.Cluster().BelowMinISR)
	})
}

func TestLostBrokersAreNotListedAsStopping(t *testing.T) {
	withRecoverableCluster(t, 3, func(t *testing.T, c *recoverableCluster) {
		c.crash(1, 2, 3)
		c.recoverQuorum(1)
		for _, b := range c.start(1).Cluster().Brokers {
			require.Equal(t, b.ID != 1, b.Fenced)
			require.False(t, b.Stopping)
		}
	})
}

// Each start after a crash makes the only replica of such a topic suspect.
func TestRecoveryOfTopicThatIsNotSynced(t *testing.T) {
	withRecoverableCluster(t, 3, func(t *testing.T, c *recoverableCluster) {
		client := c.brokers[1].Client()
		require.NoError(t, client.CreateTopic(c.ctx, samsa.TopicConfig{Name: "t", MinISR: 3, Durability: samsa.Replicated}))
		c.send(client, "t", "a")
		c.crash(1, 2, 3)
		c.destroy(2, 3)
		c.recoverQuorum(1)
		c.send(c.start(1), "t", "b")
		c.crash(1)
		client = c.start(1)
		c.send(client, "t", "c")
		require.Equal(t, []string{"a", "b", "c"}, c.values(client, "t", 0))
	})
}
