package scenario

import (
	"context"
	"fmt"
	"log/slog"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/service/health"
)

// startAndDamageMetadata starts the brokers, creates a topic, and flips a bit in each metadata log.
func (c *voterCluster) startAndDamageMetadata(ctx context.Context, ids ...samsa.BrokerID) {
	for _, id := range ids {
		c.disks[id] = logtest.NewDisk(log.NewMemFS())
	}
	c.startBrokers(ctx, ids...)
	require.NoError(c.t, c.brokers[1].Client().CreateTopic(ctx, samsa.TopicConfig{Name: "orders"}))
	for _, id := range ids {
		require.NoError(c.t, c.disks[id].(*logtest.Disk).FlipBit(fmt.Sprintf("data/__cluster/quorum-log/%020d.log", 1), 64, 1))
	}
}

func (c *voterCluster) healthProblems() []health.Problem {
	return health.Check(c.t.Context(), health.Config{Client: c.brokers[1].Client()}).Problems
}

func TestMetadataIsRepairedDailyAndAtClose(t *testing.T) {
	for _, ids := range [][]samsa.BrokerID{{1}, {1, 2, 3}} {
		for _, daily := range []bool{true, false} {
			withVoterCluster(t, len(ids), func(ctx context.Context, t *testing.T, c *voterCluster) {
				logs := newLogRecorder(slog.LevelWarn)
				c.configure = func(cfg *samsa.Config) { cfg.Logger = slog.New(logs) }
				c.startAndDamageMetadata(ctx, ids...)
				if daily {
					time.Sleep(25 * time.Hour)
					require.Empty(t, c.healthProblems())
				} else {
					c.closeBrokers(ids...)
				}
				require.Equal(t, len(ids), logs.countMessages("metadata file found damaged and rewritten"))
				c.closeBrokers(ids...)
				c.startBrokers(testContext(t), ids...)
				require.Equal(t, []string{"orders"}, unexported.KnownTopics(c.brokers[1].Client()))
			})
		}
	}
}

func TestUnrepairedMetadataIsReportedInHealth(t *testing.T) {
	for cause, disabled := range map[string]bool{"self-healing is disabled": true, "the rewrite failed": false} {
		withVoterCluster(t, 1, func(ctx context.Context, t *testing.T, c *voterCluster) {
			logs := newLogRecorder(slog.LevelError)
			c.configure = func(cfg *samsa.Config) { cfg.Logger, cfg.DisableSelfHealing = slog.New(logs), disabled }
			c.startAndDamageMetadata(ctx, 1)
			endFault := c.disks[1].(*logtest.Disk).Inject(logtest.Fault{Op: logtest.Create, Name: "log-rewrite*", Every: 1, Err: syscall.ENOSPC})
			time.Sleep(25 * time.Hour)
			problems := c.healthProblems()
			require.Len(t, problems, 1)
			require.Equal(t, health.Damaged, problems[0].Kind)
			require.Contains(t, problems[0].Message, cause)
			c.churnTopics(testContext(t), 40) // the broker keeps working, also past a snapshot

			endFault()
			time.Sleep(2 * time.Minute)
			require.Equal(t, disabled, c.brokers[1].Quorum().Damage != "")
			require.Equal(t, 1, logs.countMessages("metadata file damaged"))
		})
	}
}
