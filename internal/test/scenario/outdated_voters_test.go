package scenario

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
)

func makeStandalone(cfg *samsa.Config) { cfg.Addr, cfg.Transport, cfg.Voters = "", nil, nil }

// omitVotersOnFirstBroker leaves broker 1 configured as it was before its cluster grew.
func omitVotersOnFirstBroker(cfg *samsa.Config) {
	if cfg.ID == 1 {
		cfg.Voters = nil
	}
}

func (c *voterCluster) addVoters(ctx context.Context, via samsa.BrokerID, ids ...samsa.BrokerID) {
	c.t.Helper()
	for _, id := range ids {
		require.NoError(c.t, c.brokers[via].Client().AddVoter(ctx, id))
	}
}

func (c *voterCluster) removeVoters(ctx context.Context, via samsa.BrokerID, ids ...samsa.BrokerID) {
	c.t.Helper()
	for _, id := range ids {
		require.NoError(c.t, c.brokers[via].Client().RemoveVoter(ctx, id))
	}
}

// requireDefaultReplicas creates a topic with default settings, and checks its number of replicas.
func (c *voterCluster) requireDefaultReplicas(ctx context.Context, via samsa.BrokerID, topic string, want int) {
	c.t.Helper()
	client := c.brokers[via].Client()
	require.NoError(c.t, client.EnsureTopic(ctx, samsa.TopicConfig{Name: topic}))
	info, err := client.Topic(topic).Partition(0).Info(ctx)
	require.NoError(c.t, err)
	require.Len(c.t, info.Replicas, want)
}

func TestStandaloneBrokerGainsVotersAndBecomesStandaloneAgain(t *testing.T) {
	for name, listed := range map[string]int{"only the first broker is listed": 1, "all future voters are listed": 3} {
		t.Run(name, func(t *testing.T) {
			withVoterCluster(t, listed, func(ctx context.Context, t *testing.T, c *voterCluster) {
				c.configure = makeStandalone
				c.startBrokers(ctx, 1)
				c.requireDefaultReplicas(ctx, 1, "first", 1)
				cluster := c.brokers[1].Quorum().Cluster
				c.closeBrokers(1)

				c.configure = omitVotersOnFirstBroker
				c.openBrokers(2, 3)
				time.Sleep(time.Second) // they must not found a cluster without broker 1
				c.startBrokers(ctx, 1)
				c.waitReady(ctx, 2, 3)
				c.addVoters(ctx, 1, 2, 3)
				c.waitVoting(1, 2, 3)
				c.closeBrokers(1, 2, 3)
				c.startBrokers(ctx, 2, 3)
				c.startBrokers(ctx, 1)
				c.destroyBrokers(3)
				c.startBrokers(ctx, 3)
				c.waitVoting(1, 2, 3)
				require.Equal(t, cluster, c.brokers[3].Quorum().Cluster)

				c.removeVoters(ctx, 1, 2, 3)
				c.closeBrokers(1, 2, 3)
				c.configure = makeStandalone
				c.startBrokers(ctx, 1)
				require.Equal(t, []string{"first"}, unexported.KnownTopics(c.brokers[1].Client()))
			})
		})
	}
}

func TestDefaultReplicasFollowQuorumAfterShrinking(t *testing.T) {
	withVoterCluster(t, 3, func(ctx context.Context, t *testing.T, c *voterCluster) {
		c.startBrokers(ctx, 1, 2, 3)
		c.removeVoters(ctx, 2, 1, 3)
		for _, id := range []samsa.BrokerID{1, 3} {
			require.NoError(t, c.brokers[id].Shutdown(ctx))
			require.NoError(t, c.brokers[2].Client().RemoveBroker(ctx, id))
		}
		c.requireDefaultReplicas(ctx, 2, "before-restart", 1)
		c.closeBrokers(2)
		c.startBrokers(ctx, 2)
		c.requireDefaultReplicas(ctx, 2, "after-restart", 1)
	})
}

// Brokers 2 and 3 move one after the other, and then have to find each other without broker 1,
// which is the only one that their configurations list.
func TestVotersAreFoundAtTheirRegisteredAddresses(t *testing.T) {
	withVoterCluster(t, 1, func(ctx context.Context, _ *testing.T, c *voterCluster) {
		c.startBrokers(ctx, 1, 2, 3)
		c.addVoters(ctx, 1, 2, 3)
		c.configure = func(cfg *samsa.Config) { cfg.Addr += "-moved" }
		for _, id := range []samsa.BrokerID{2, 3} {
			c.closeBrokers(id)
			c.startBrokers(ctx, id)
		}
		c.waitReady(ctx, 2)
		c.closeBrokers(1, 2, 3)
		c.startBrokers(ctx, 2, 3)
	})
}

// All brokers list only broker 1, which is then drained.
func TestBrokersFindClusterAfterAllListedVotersAreGone(t *testing.T) {
	withVoterCluster(t, 1, func(ctx context.Context, _ *testing.T, c *voterCluster) {
		c.startBrokers(ctx, 1, 2, 3, 4, 5)
		c.closeBrokers(5) // a broker without a vote, which misses all changes
		c.addVoters(ctx, 1, 2, 3, 4)
		c.removeVoters(ctx, 2, 1)
		c.closeBrokers(1, 2, 3, 4)
		c.startBrokers(ctx, 2, 3, 4, 5)
		c.destroyBrokers(4)
		c.startBrokers(ctx, 4)
		c.waitVoting(2, 3, 4)
	})
}

func TestFirstBrokerOfGrownClusterStopsAfterFoundingSecondCluster(t *testing.T) {
	withVoterCluster(t, 3, func(ctx context.Context, t *testing.T, c *voterCluster) {
		logs := newLogRecorder(slog.LevelWarn)
		c.configure = func(cfg *samsa.Config) { omitVotersOnFirstBroker(cfg); cfg.Logger = slog.New(logs) }
		c.startBrokers(ctx, 1, 2, 3)
		c.addVoters(ctx, 1, 2, 3)
		time.Sleep(time.Second)
		require.Equal(t, 1, logs.countMessages("Config.Voters is outdated"))
		c.destroyBrokers(1)
		c.waitReady(ctx, 2, 3)

		c.net.Cut("broker-2", "broker-1")
		c.net.Cut("broker-3", "broker-1")
		c.startBrokers(ctx, 1)
		c.net.Heal()
		time.Sleep(time.Second)
		stopped := c.brokers[1].Err()
		c.closeBrokers(1)
		_, refused := samsa.Open(ctx, samsa.Config{Addr: brokerAddr(1), Transport: c.net, FS: c.disks[1], Dir: "data"})
		for _, err := range []error{stopped, refused} {
			require.ErrorContains(t, err, "founded a new cluster")
			require.ErrorContains(t, err, "{2 broker-2} {3 broker-3}")
			require.ErrorContains(t, err, "list those voters in Config.Voters")
		}

		c.destroyBrokers(1)
		c.configure = nil
		c.startBrokers(ctx, 1)
		c.waitVoting(1, 2, 3)
	})
}

// The voters of an earlier cluster cannot stop a cluster that is in use.
func TestEstablishedSingleBrokerOutlivesVotersOfEarlierCluster(t *testing.T) {
	for name, establish := range map[string]func(context.Context, *voterCluster){
		"restarted": func(ctx context.Context, c *voterCluster) {
			c.closeBrokers(1)
			c.startBrokers(ctx, 1)
		},
		"long running": func(context.Context, *voterCluster) { time.Sleep(11 * time.Minute) },
	} {
		t.Run(name, func(t *testing.T) {
			withVoterCluster(t, 3, func(ctx context.Context, t *testing.T, c *voterCluster) {
				c.startBrokers(ctx, 1, 2, 3)
				c.closeBrokers(2, 3)
				c.destroyBrokers(1)
				c.configure = omitVotersOnFirstBroker
				c.startBrokers(ctx, 1)
				establish(ctx, c)
				ctx = testContext(t)
				c.startBrokers(ctx, 2, 3)
				time.Sleep(2 * time.Second)
				c.waitReady(ctx, 1)
				require.NotEqual(t, c.brokers[2].Quorum().Cluster, c.brokers[1].Quorum().Cluster)
			})
		})
	}
}

// The controller keeps inviting broker 2, whose address now belongs to broker 1 of a new cluster.
func TestNewClusterFormsAtAddressOfStoppedBroker(t *testing.T) {
	withVoterCluster(t, 1, func(ctx context.Context, t *testing.T, old *voterCluster) {
		old.startBrokers(ctx, 1, 2)
		require.NoError(t, old.brokers[2].Shutdown(ctx))
		time.Sleep(6 * time.Second) // until its subscription has expired

		c := newVoterCluster(t, 0)
		defer c.closeAll()
		c.net, c.voters = old.net, []samsa.Voter{{ID: 1, Addr: brokerAddr(2)}, {ID: 2, Addr: brokerAddr(3)}}
		c.configure = func(cfg *samsa.Config) { cfg.Addr = brokerAddr(cfg.ID + 1) }
		c.openBrokers(1)
		time.Sleep(2500 * time.Millisecond)
		require.Zero(t, c.brokers[1].Quorum().Cluster)
		c.startBrokers(ctx, 2)
		c.waitVoting(1, 2)
		require.NotEqual(t, old.brokers[1].Quorum().Cluster, c.brokers[1].Quorum().Cluster)
	})
}
