package scenario

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func keepInMemory(cfg *samsa.Config) {
	cfg.Dir = ""
	cfg.FS = nil
	cfg.InMemory = true
}

func TestFirstBrokerOfGrownClusterRejoinsWithNewDisk(t *testing.T) {
	for name, tt := range map[string]struct {
		inMemory, withoutVote, leaderless bool
		away                              time.Duration
	}{
		"at once":      {},
		"later":        {away: 5003 * time.Millisecond},
		"in memory":    {inMemory: true},
		"without vote": {withoutVote: true, away: time.Second},
		"no leader":    {leaderless: true, away: 2500 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			withVoterCluster(t, 1, func(ctx context.Context, t *testing.T, c *voterCluster) {
				logs := newLogRecorder(slog.LevelError)
				c.configure = func(cfg *samsa.Config) {
					if cfg.Logger = slog.New(logs); tt.inMemory {
						keepInMemory(cfg)
					}
				}
				c.startBrokers(ctx, 1, 2, 3)
				c.addVoters(ctx, 1, 2, 3)
				require.NoError(t, c.brokers[1].Client().CreateTopic(ctx, samsa.TopicConfig{Name: "orders", Replicas: 3}))
				voters := brokerIDs(1, 2, 3)
				if tt.withoutVote {
					c.removeVoters(ctx, 2, 1)
					voters = voters[1:]
				}
				c.destroyBrokers(1)
				if tt.leaderless {
					c.closeBrokers(3)
				}
				time.Sleep(tt.away)

				c.openBrokers(1)
				if tt.leaderless {
					require.Error(t, readyWithin(t, c.brokers[1], 3*time.Second))
					c.openBrokers(3)
				}
				c.waitReady(ctx, 1)
				require.Equal(t, c.brokers[2].Quorum().Cluster, c.brokers[1].Quorum().Cluster)
				sendToPartition(ctx, t, c.brokers[1].Client(), "orders", 0, "tea")
				c.waitVoting(voters...)
				require.NoError(t, c.brokers[1].InSync(ctx))

				c.closeBrokers(1)
				c.startBrokers(ctx, 1)
				require.Zero(t, logs.countMessages(""))
			})
		})
	}
}

func TestNewSoleVoterWaitsOnlyIfAClusterMayExist(t *testing.T) {
	for name, tt := range map[string]struct {
		neighbor  bool
		configure func(*samsa.Config)
		want      time.Duration
	}{
		"first on its network": {},
		"among others":         {neighbor: true, want: time.Second},
		"in memory":            {neighbor: true, configure: keepInMemory},
		"standalone":           {configure: func(cfg *samsa.Config) { cfg.Addr, cfg.Transport, cfg.Voters = "", nil, nil }},
		"no delay":             {neighbor: true, configure: func(cfg *samsa.Config) { cfg.FoundingDelay = -1 }},
		"longer delay":         {configure: func(cfg *samsa.Config) { cfg.FoundingDelay = 5 * time.Second }, want: 5 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withVoterCluster(t, 1, func(ctx context.Context, t *testing.T, c *voterCluster) {
				if tt.neighbor {
					c.openBrokers(2)
				}
				c.configure = tt.configure
				began := time.Now()
				c.startBrokers(ctx, 1)
				require.Equal(t, tt.want, time.Since(began).Truncate(100*time.Millisecond))
			})
		})
	}
}

func TestNewSoleVoterIgnoresClusterThatKnowsItsAddressByAnotherID(t *testing.T) {
	withVoterCluster(t, 1, func(ctx context.Context, t *testing.T, c *voterCluster) {
		c.startBrokers(ctx, 1, 2, 3)
		c.addVoters(ctx, 1, 2, 3)
		c.destroyBrokers(3)
		c.configure = func(cfg *samsa.Config) { cfg.ID, cfg.Voters = 1, nil }
		c.startBrokers(ctx, 3)
		require.NotEqual(t, c.brokers[1].Quorum().Cluster, c.brokers[3].Quorum().Cluster)
	})
}
