package scenario

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

// newSlowCluster returns three voters that have one record of the orders topic. Its heartbeats are slow,
// which makes virtual hours cheap.
func newSlowCluster(t *testing.T, selfHealing bool) *voterCluster {
	c := newVoterCluster(t, 3)
	c.configure = func(cfg *samsa.Config) {
		cfg.HeartbeatInterval, cfg.SessionTimeout, cfg.ElectionTimeout, cfg.DisableSelfHealing = time.Minute, 4*time.Minute, 2*time.Minute, !selfHealing
	}
	for _, v := range c.voters {
		c.disks[v.ID] = logtest.NewDisk(log.NewMemFS())
	}
	c.openBrokers(1, 2, 3)
	t.Cleanup(c.closeAll)
	c.waitReady(t.Context(), 1, 2, 3)
	require.NoError(t, c.brokers[1].Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: ordersTopic}))
	require.NoError(t, c.sendOrder(1, "before"))
	return c
}

func (c *voterCluster) sendOrder(through samsa.BrokerID, value string) error {
	producer, err := c.brokers[through].Client().NewProducer(samsa.ProducerConfig{})
	require.NoError(c.t, err)
	defer producer.Close()
	_, err = producer.Send(c.t.Context(), samsa.Record{Topic: ordersTopic, Value: []byte(value)})
	return err
}

// requireMembersAfterAnHour checks that the given brokers have the votes and the replicas.
func (c *voterCluster) requireMembersAfterAnHour(want ...samsa.BrokerID) {
	c.t.Helper()
	time.Sleep(75 * time.Minute)
	info, err := c.brokers[1].Client().Topic(ordersTopic).Partition(0).Info(c.t.Context())
	require.NoError(c.t, err)
	require.ElementsMatch(c.t, want, info.Replicas)
	require.Equal(c.t, want, voterIDs(c.brokers[1].Quorum()))
}

func TestLostBrokerIsReplacedUntilItReturns(t *testing.T) {
	for _, disk := range []string{"old disk", "empty disk"} {
		t.Run(disk, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newSlowCluster(t, true)
				c.openBrokers(4)
				require.NoError(t, c.brokers[3].Close())
				c.requireMembersAfterAnHour(1, 2, 4)
				require.NoError(t, c.sendOrder(4, "replaced"))
				if disk == "empty disk" {
					delete(c.disks, 3)
				}
				c.openBrokers(3)
				c.waitReady(t.Context(), 3)
				time.Sleep(time.Minute)
				names, err := c.disks[3].ReadDir("data")
				require.NoError(t, err)
				require.NotContains(t, names, ordersTopic+"-0")
				c.requireMembersAfterAnHour(1, 2, 3)
				require.Empty(t, c.brokers[3].Quorum().Problem)

				require.NoError(t, c.brokers[2].Close()) // the former stand-in gets a vote for the second time
				c.requireMembersAfterAnHour(1, 3, 4)
				require.NoError(t, c.brokers[1].Close())
				time.Sleep(10 * time.Minute)
				require.NoError(t, c.sendOrder(3, "after"))
				require.Equal(t, []string{"before", "replaced", "after"}, storedOrders(t.Context(), t, c.brokers[3].Client()))
			})
		})
	}
}

func TestLostBrokerStaysWithoutSelfHealing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSlowCluster(t, false)
		c.openBrokers(4)
		require.NoError(t, c.brokers[3].Close())
		c.requireMembersAfterAnHour(1, 2, 3)
	})
}

func TestTornReplicasElectALeaderWithoutTheLostBroker(t *testing.T) {
	for name, tt := range map[string]struct{ selfHealing, wiped, elects bool }{
		"both intact": {selfHealing: true, elects: true}, "one wiped": {selfHealing: true, wiped: true}, "no self-healing": {},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, dir := newSlowCluster(t, tt.selfHealing), "data/"+ordersTopic+"-0"
				synctest.Wait()
				c.net = transport.NewNetwork()
				for _, id := range []samsa.BrokerID{1, 2} {
					disk, err := c.disks[id].(*logtest.Disk).Clone("data", log.NewMemFS())
					require.NoError(t, err)
					require.NoError(t, log.MarkDataLoss(disk, dir))
					c.disks[id] = disk
					c.net.Cut(transport.Addr(brokerAddr(id)), transport.Addr(brokerAddr(3)))
				}
				if tt.wiped {
					names, err := c.disks[2].ReadDir(dir)
					require.NoError(t, err)
					for _, name := range names {
						require.NoError(t, c.disks[2].Remove(dir+"/"+name))
					}
				}
				c.closeAll()
				c.openBrokers(1, 2)
				time.Sleep(20 * time.Minute)
				c.waitReady(t.Context(), 1, 2)
				if !tt.elects {
					require.Error(t, c.sendOrder(1, "after"))
					return
				}
				require.NoError(t, c.sendOrder(1, "after"))
				require.Equal(t, []string{"before", "after"}, storedOrders(t.Context(), t, c.brokers[1].Client()))
			})
		})
	}
}

// Broker 2 leads for a moment and fails with a record of its own. The others then acknowledge an older
// record at that offset, and lose power before the controller has heard from their leader again.
func TestSurvivorElectionKeepsARecordThatADeposedLeaderLacks(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	for name, abandoned := range map[string]int{"the logs diverge": 1, "the logs cannot tell": 2} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx := t.Context()
				c := samsatest.SetupConfig(t, samsatest.Config{Topics: []samsa.TopicConfig{{Name: ordersTopic, Partitions: 1}}})
				absent := c.Client().Cluster().Controller
				leader, deposed := absent%3+1, (absent+1)%3+1
				admin := c.Broker(absent).Client()
				require.NoError(t, admin.Reassign(ctx, ordersTopic, 0, []samsa.BrokerID{leader, deposed, absent}))
				require.NoError(t, admin.TransferLeader(ctx, ordersTopic, 0, leader))
				send := func(through samsa.BrokerID, value string) <-chan error {
					producer, err := c.Broker(through).Client().NewProducer(samsa.ProducerConfig{})
					require.NoError(t, err)
					result := make(chan error, 1)
					go func() {
						_, err := producer.Send(ctx, samsa.Record{Topic: ordersTopic, Value: []byte(value)})
						result <- err
					}()
					time.Sleep(10 * time.Millisecond)
					return result
				}
				require.NoError(t, <-send(leader, "first"))
				time.Sleep(10 * time.Second)

				c.Cut(leader, deposed)
				c.Cut(deposed, leader)
				acknowledged := send(leader, "acknowledged")
				require.NoError(t, admin.TransferLeader(ctx, ordersTopic, 0, deposed))
				for range abandoned {
					send(deposed, "abandoned")
				}
				require.NoError(t, c.PowerFail(deposed))
				c.Heal()
				require.NoError(t, <-acknowledged)
				require.NoError(t, c.KillAll())
				c.Disk(leader).Revive()
				require.NoError(t, log.MarkDataLoss(c.Disk(leader), "samsa/"+ordersTopic+"-0"))

				require.NoError(t, c.Restart(ctx, leader))
				require.NoError(t, c.Restart(ctx, deposed))
				time.Sleep(2 * time.Minute)
				soon, cancel := context.WithTimeout(ctx, time.Second)
				defer cancel()
				info, _ := c.Broker(leader).Client().Topic(ordersTopic).Partition(0).Info(soon)
				require.Equal(t, abandoned == 1, info.Leader != 0, "elected without the third broker")
				require.NoError(t, c.Restart(ctx, absent))
				require.NoError(t, c.WaitISR(ctx, ordersTopic, 3))
				require.Equal(t, []string{"first", "acknowledged"}, storedOrders(ctx, t, c.Client()))
			})
		})
	}
}
