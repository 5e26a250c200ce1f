package scenario

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/replica/quorum"
)

// withVoterCluster runs a test in a bubble, with a cluster whose brokers have not been opened yet.
func withVoterCluster(t *testing.T, voters int, run func(ctx context.Context, t *testing.T, c *voterCluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := newVoterCluster(t, voters)
		defer c.closeAll()
		run(testContext(t), t, c)
	})
}

func (c *voterCluster) startBrokers(ctx context.Context, ids ...samsa.BrokerID) {
	c.t.Helper()
	c.openBrokers(ids...)
	c.waitReady(ctx, ids...)
}

func (c *voterCluster) closeBrokers(ids ...samsa.BrokerID) {
	c.t.Helper()
	for _, id := range ids {
		require.NoError(c.t, c.brokers[id].Close())
	}
}

// destroyBrokers stops the brokers and discards their directories.
func (c *voterCluster) destroyBrokers(ids ...samsa.BrokerID) {
	c.t.Helper()
	c.closeBrokers(ids...)
	for _, id := range ids {
		delete(c.disks, id)
	}
}

// waitVoting waits until each of the brokers votes, in a quorum that consists of exactly them.
func (c *voterCluster) waitVoting(ids ...samsa.BrokerID) {
	c.t.Helper()
	for _, id := range ids {
		c.waitQuorum(id, func(s samsa.QuorumStatus) bool {
			return isVoting(s) && slices.Equal(voterIDs(s), ids) && len(s.Learners) == 0
		})
	}
}

func isVoting(s samsa.QuorumStatus) bool { return s.Role == quorum.Follower || s.Role == quorum.Leader }

// countMessages returns the number of log messages that start with prefix.
func (h *logRecorder) countMessages(prefix string) (n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, r := range h.records {
		if strings.HasPrefix(r.Message, prefix) {
			n++
		}
	}
	return n
}

// Each broker is replaced as soon as the previous one is ready, so Ready must include the vote.
func TestVotersWithEmptyDirectoriesAreReplacedInTurn(t *testing.T) {
	for name, configure := range map[string]func(*samsa.Config){
		"disks":      func(*samsa.Config) {},
		"in memory":  keepInMemory,
		"voter only": func(cfg *samsa.Config) { cfg.VoterOnly = cfg.ID == 3 },
	} {
		t.Run(name, func(t *testing.T) {
			withVoterCluster(t, 3, func(ctx context.Context, t *testing.T, c *voterCluster) {
				logs := newLogRecorder(slog.LevelWarn)
				c.configure = func(cfg *samsa.Config) { configure(cfg); cfg.Logger = slog.New(logs) }
				c.startBrokers(ctx, 1, 2, 3)
				require.NoError(t, c.brokers[1].Client().CreateTopic(ctx, samsa.TopicConfig{Name: "t"}))
				for _, id := range []samsa.BrokerID{3, 1, 2, 3} {
					c.destroyBrokers(id)
					c.startBrokers(ctx, id)
					require.True(t, isVoting(c.brokers[id].Quorum()))
				}
				c.waitVoting(1, 2, 3)
				require.Equal(t, []string{"t"}, unexported.KnownTopics(c.brokers[3].Client()))
				require.Zero(t, logs.countMessages("vote"))
			})
		})
	}
}

func TestTwoOfFiveVotersGetTheirVotesBackTogether(t *testing.T) {
	withVoterCluster(t, 5, func(ctx context.Context, _ *testing.T, c *voterCluster) {
		c.startBrokers(ctx, 1, 2, 3, 4, 5)
		c.destroyBrokers(1, 4)
		c.startBrokers(ctx, 1, 4)
		c.waitVoting(1, 2, 3, 4, 5)
		c.closeBrokers(2, 3)
		c.waitReady(ctx, 1, 4, 5)
	})
}

// replacementSteps holds the states of the leader while it replaces one of three voters.
var replacementSteps = map[string]func(samsa.QuorumStatus) bool{
	"learner added":     func(s samsa.QuorumStatus) bool { return len(s.Learners) == 1 && len(s.Voters) == 3 },
	"old voter removed": func(s samsa.QuorumStatus) bool { return len(s.Learners) == 1 && len(s.Voters) == 2 },
}

func TestVoteRestorationSurvivesInterruptions(t *testing.T) {
	type interruption func(ctx context.Context, c *voterCluster, leader, lost samsa.BrokerID, oldDisk log.FS)
	interruptions := map[string]interruption{
		"second disk is lost": func(ctx context.Context, c *voterCluster, _, lost samsa.BrokerID, _ log.FS) {
			c.destroyBrokers(lost)
			time.Sleep(2 * time.Second)
			c.startBrokers(ctx, lost)
		},
		"old directory returns": func(ctx context.Context, c *voterCluster, _, lost samsa.BrokerID, oldDisk log.FS) {
			c.closeBrokers(lost)
			c.disks[lost] = oldDisk
			c.startBrokers(ctx, lost)
		},
		"controller restarts": func(ctx context.Context, c *voterCluster, leader, _ samsa.BrokerID, _ log.FS) {
			c.closeBrokers(leader)
			c.startBrokers(ctx, leader)
		},
	}
	for step, reached := range replacementSteps {
		for name, interrupt := range interruptions {
			t.Run(step+"/"+name, func(t *testing.T) {
				withVoterCluster(t, 3, func(ctx context.Context, _ *testing.T, c *voterCluster) {
					c.startBrokers(ctx, 1, 2, 3)
					leader := c.brokers[1].Quorum().Leader
					lost := leader%3 + 1
					oldDisk := c.disks[lost]
					c.destroyBrokers(lost)
					c.openBrokers(lost)
					c.waitQuorum(leader, reached)
					interrupt(ctx, c, leader, lost, oldDisk)
					c.waitVoting(1, 2, 3)
					c.closeBrokers(leader)
					c.waitReady(ctx, lost)
				})
			})
		}
	}
}

func TestRemovedVoterStaysRemovedWithEmptyDirectory(t *testing.T) {
	for step, reached := range replacementSteps {
		t.Run(step, func(t *testing.T) {
			withVoterCluster(t, 3, func(ctx context.Context, t *testing.T, c *voterCluster) {
				c.startBrokers(ctx, 1, 2, 3)
				leader := c.brokers[1].Quorum().Leader
				lost := leader%3 + 1
				remaining := slices.DeleteFunc([]samsa.BrokerID{1, 2, 3}, func(id samsa.BrokerID) bool { return id == lost })
				c.destroyBrokers(lost)
				c.openBrokers(lost)
				c.waitQuorum(leader, reached)
				require.NoError(t, c.brokers[leader].Client().RemoveVoter(ctx, lost))
				for range 2 {
					c.waitReady(ctx, lost)
					time.Sleep(time.Second)
					require.Equal(t, remaining, voterIDs(c.brokers[leader].Quorum()))
					require.Empty(t, c.brokers[leader].Quorum().Learners)
					require.Equal(t, quorum.Stranger, c.brokers[lost].Quorum().Role)
					c.destroyBrokers(lost)
					c.openBrokers(lost)
				}
			})
		})
	}
}

// The second process has another address than the one in the other brokers' Config.Voters.
func TestProcessWithDuplicateIDGetsVoteOnlyAfterFirstHasStopped(t *testing.T) {
	withVoterCluster(t, 3, func(ctx context.Context, t *testing.T, c *voterCluster) {
		c.startBrokers(ctx, 1, 2, 3)
		second := brokerOpener(t, c.net, c.voters)(3, "elsewhere", slog.DiscardHandler)
		short, cancel := context.WithTimeout(ctx, 3*time.Second)
		defer cancel()
		time.Sleep(time.Second)
		require.ErrorContains(t, c.brokers[1].Client().AddVoter(short, 3), "has not registered yet")
		require.True(t, isVoting(c.brokers[3].Quorum()))
		require.Equal(t, quorum.Stranger, second.Quorum().Role)

		c.closeBrokers(3)
		require.NoError(t, second.Ready(ctx))
		c.closeBrokers(2)
		require.NoError(t, second.Ready(ctx), "it is one of the two remaining voters")
	})
}

func TestRemoveVoterKeepsMajorityWhileAnotherVoteIsLost(t *testing.T) {
	withVoterCluster(t, 3, func(ctx context.Context, t *testing.T, c *voterCluster) {
		c.configure = func(cfg *samsa.Config) { cfg.DisableSelfHealing = true }
		c.startBrokers(ctx, 1, 2, 3)
		c.destroyBrokers(3)
		c.startBrokers(ctx, 3)
		client := c.brokers[1].Client()
		short, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		require.ErrorContains(t, client.RemoveVoter(short, 2), "restore or remove their votes first")
		require.NoError(t, client.AddVoter(ctx, 3))
		require.NoError(t, client.RemoveVoter(ctx, 2))
		c.waitVoting(1, 3)
	})
}
