package scenario

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/health"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

// startWithOneOrder starts three brokers, and stores one record on all of them.
func (c *voterCluster) startWithOneOrder(ctx context.Context) {
	c.startBrokers(ctx, 1, 2, 3)
	client := c.brokers[1].Client()
	require.NoError(c.t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "orders", MinISR: 1}))
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(c.t, err)
	_, err = producer.Send(ctx, samsa.Record{Topic: "orders"})
	require.NoError(c.t, err)
}

// A broker that has just died with its disk is still in the ISR. Leaving the partition to it must not
// delete the other replicas before its successor has copied the records.
func TestReplicasAreNotRemovedInFavourOfDeadISRMember(t *testing.T) {
	moves := map[string]func(context.Context, *samsa.Client, samsa.BrokerID) error{
		"resize": func(ctx context.Context, client *samsa.Client, to samsa.BrokerID) error {
			return client.Resize(ctx, samsa.ResizeConfig{Brokers: []samsa.BrokerID{to}})
		},
		"reassign": func(ctx context.Context, client *samsa.Client, to samsa.BrokerID) error {
			if err := client.Reassign(ctx, "orders", 0, []samsa.BrokerID{to}); err != nil {
				return err
			}
			return client.Topic("orders").Partition(0).AwaitReassigned(ctx)
		},
	}
	for name, move := range moves {
		for _, victim := range []samsa.BrokerID{1, 3} { // the controller, and a follower
			t.Run(fmt.Sprint(name, victim), func(t *testing.T) {
				withVoterCluster(t, 3, func(ctx context.Context, t *testing.T, c *voterCluster) {
					c.startWithOneOrder(ctx)
					addr := transport.Addr(brokerAddr(victim))
					c.net.Pause(addr)
					moved := make(chan error, 1)
					client := c.brokers[2].Client()
					go func() { moved <- move(ctx, client, victim) }()
					time.Sleep(5 * time.Second)
					c.destroyBrokers(victim)
					c.net.Resume(addr)
					c.openBrokers(victim)
					require.NoError(t, <-moved)

					info, err := client.Topic("orders").Partition(0).Info(ctx)
					require.NoError(t, err)
					require.Equal(t, []samsa.BrokerID{victim}, info.Replicas)
					require.EqualValues(t, 1, info.End)
				})
			})
		}
	}
}

func TestBrokerWithNewDiskRegistersWithoutWaitingForSessionTimeout(t *testing.T) {
	withVoterCluster(t, 3, func(ctx context.Context, t *testing.T, c *voterCluster) {
		c.configure = func(cfg *samsa.Config) { cfg.SessionTimeout = 30 * time.Second }
		c.startWithOneOrder(ctx)
		victim, begun := c.brokers[1].Quorum().Leader, time.Now()
		c.destroyBrokers(victim)
		c.startBrokers(ctx, victim)
		require.Less(t, time.Since(begun), 15*time.Second)
	})
}

// The old vote is removed before the new one is granted. Replacing the next disk in between would
// destroy the quorum, so the report must not be healthy then.
func TestReplacingDisksAsSoonAsReportIsHealthyKeepsQuorum(t *testing.T) {
	withVoterCluster(t, 3, func(ctx context.Context, t *testing.T, c *voterCluster) {
		c.startWithOneOrder(ctx)
		for id := samsa.BrokerID(1); id <= 3; id++ {
			c.destroyBrokers(id)
			c.openBrokers(id)
			for {
				report := health.Check(ctx, health.Config{Client: c.brokers[id%3+1].Client(), SkipGroups: true})
				require.NoError(t, ctx.Err(), "%v", report.Problems)
				if report.Healthy() {
					require.Len(t, report.Cluster.Voters, 3)
					break
				}
				time.Sleep(7 * time.Millisecond)
			}
		}
	})
}

func TestReportRecommendsRecoveryOnceMostVotersHaveLostTheirDisks(t *testing.T) {
	withVoterCluster(t, 3, func(ctx context.Context, t *testing.T, c *voterCluster) {
		c.startWithOneOrder(ctx)
		require.NoError(t, c.brokers[1].Client().TransferLeader(ctx, "orders", 0, 2))
		time.Sleep(time.Second)
		for id := range c.brokers { // so that nobody is fenced
			c.net.Pause(transport.Addr(brokerAddr(id)))
		}
		c.destroyBrokers(1, 2)
		for id := range c.brokers {
			c.net.Resume(transport.Addr(brokerAddr(id)))
		}
		c.openBrokers(1, 2)
		time.Sleep(10 * time.Second)

		report := health.Check(ctx, health.Config{Client: c.brokers[3].Client(), SkipGroups: true})
		require.Equal(t, health.NoController, report.Problems[0].Kind)
		require.Contains(t, report.Problems[0].Remedy, "Waiting does not help: brokers 1,2 started without", "%v", report.Problems)
		require.Equal(t, health.Offline, report.Problems[1].Kind)
		require.NotContains(t, fmt.Sprint(report.Problems), "voter add")
		require.NotContains(t, fmt.Sprint(report.Problems), "Start broker")
	})
}
