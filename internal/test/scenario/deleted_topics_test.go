package scenario

import (
	"context"
	"log/slog"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/replica/quorum"
)

const lostPartitionMessage = "replica has records of a partition that the metadata has lost"

func (c *voterCluster) createTopicWithRecord(ctx context.Context, name string, replicas int) {
	require.NoError(c.t, c.brokers[1].Client().CreateTopic(ctx, samsa.TopicConfig{Name: name, Replicas: replicas}))
	sendToPartition(ctx, c.t, c.brokers[1].Client(), name, 0, "tea")
	time.Sleep(time.Second)
}

func (c *voterCluster) dataDirNames(id samsa.BrokerID) []string {
	names, err := c.disks[id].ReadDir("data")
	require.NoError(c.t, err)
	return names
}

func TestMetadataStaysSmallWithNonVoterAndAbsentBrokers(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	withVoterCluster(t, 3, func(ctx context.Context, t *testing.T, c *voterCluster) {
		logs := newLogRecorder(slog.LevelError)
		c.configure = func(cfg *samsa.Config) { cfg.Logger = slog.New(logs) }
		c.startBrokers(ctx, 1, 2, 3, 4, 5)
		c.createTopicWithRecord(ctx, "deleted", 5)
		c.closeBrokers(3, 5)
		require.NoError(t, c.brokers[1].Client().DeleteTopic(ctx, "deleted"))
		for range 15 {
			c.churnTopics(testContext(t), 10)
			time.Sleep(time.Second)
		}
		require.Less(t, treeSize(t, c.disks[1], "data/__cluster"), int64(70<<10))
		names, err := c.disks[1].ReadDir("data/__cluster")
		require.NoError(t, err)
		require.Regexp(t, `\.snap$`, names[0])
		require.Less(t, treeSize(t, c.disks[1], "data/__cluster/"+names[0]), int64(3<<10))

		c.startBrokers(testContext(t), 3, 5)
		time.Sleep(time.Second)
		require.NotContains(t, c.dataDirNames(3), "deleted-0")
		require.NotContains(t, c.dataDirNames(5), "deleted-0")
		require.Zero(t, logs.countMessages(lostPartitionMessage))
	})
}

func TestDeletionThatIsPendingDuringSnapshotCompletesAfterRestart(t *testing.T) {
	withVoterCluster(t, 1, func(ctx context.Context, t *testing.T, c *voterCluster) {
		logs, disk := newLogRecorder(slog.LevelInfo), logtest.NewDisk(log.NewMemFS())
		c.disks[1], c.configure = disk, func(cfg *samsa.Config) { cfg.Logger = slog.New(logs) }
		c.startBrokers(ctx, 1)
		c.createTopicWithRecord(ctx, "deleted", 1)
		endFault := disk.Inject(logtest.Fault{Op: logtest.Rename, Name: "partition", Every: 1, Err: syscall.EMFILE})
		require.NoError(t, c.brokers[1].Client().DeleteTopic(ctx, "deleted"))
		time.Sleep(5 * time.Second) // heartbeats must not confirm the deletion
		c.churnTopics(ctx, 40)
		c.closeBrokers(1)
		require.Positive(t, logs.countMessages("metadata snapshot taken"))
		require.Contains(t, c.dataDirNames(1), "deleted-0")

		endFault()
		c.startBrokers(ctx, 1)
		time.Sleep(time.Second)
		require.NotContains(t, c.dataDirNames(1), "deleted-0")
		require.Zero(t, logs.countMessages(lostPartitionMessage))
	})
}

func TestDownloadedSnapshotsKeepLostTopic(t *testing.T) {
	withVoterCluster(t, 1, func(ctx context.Context, t *testing.T, c *voterCluster) {
		logs, old := newLogRecorder(slog.LevelInfo), log.NewMemFS()
		c.configure = func(cfg *samsa.Config) { cfg.Logger = slog.New(logs) }
		c.startBrokers(ctx, 1, 2)
		c.closeBrokers(2, 1)
		require.NoError(t, quorum.CopyStored(c.disks[1], "data/__cluster", old, "old"))
		c.startBrokers(ctx, 1, 2)
		c.createTopicWithRecord(ctx, "lost", 2)
		c.closeBrokers(2, 1)
		require.NoError(t, quorum.CopyStored(old, "old", c.disks[1], "data/__cluster"))

		c.startBrokers(ctx, 1)
		for start := 1; start <= 2; start++ {
			c.churnTopics(testContext(t), 80)
			require.Greater(t, logs.countMessages("metadata snapshot taken"), start)
			c.startBrokers(testContext(t), 2)
			time.Sleep(time.Second)
			c.closeBrokers(2)
			require.Contains(t, c.dataDirNames(2), "lost-0")
			require.Equal(t, 1+start, logs.countMessages(lostPartitionMessage))
		}
	})
}

// Voter 3 starts its replicas from its own log, and then downloads a snapshot of the other history.
func TestReturningVoterKeepsLostTopicUnlessItIsEmpty(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	withVoterCluster(t, 3, func(ctx context.Context, t *testing.T, c *voterCluster) {
		logs, old := newLogRecorder(slog.LevelError), map[samsa.BrokerID]log.FS{1: log.NewMemFS(), 2: log.NewMemFS()}
		c.configure = func(cfg *samsa.Config) { cfg.Logger = slog.New(logs) }
		c.startBrokers(ctx, 1, 2, 3)
		c.closeBrokers(1, 2, 3)
		for id, disk := range old {
			require.NoError(t, quorum.CopyStored(c.disks[id], "data/__cluster", disk, "old"))
		}
		c.startBrokers(ctx, 1, 2, 3)
		require.NoError(t, c.brokers[1].Client().CreateTopic(ctx, samsa.TopicConfig{Name: "empty", Replicas: 3}))
		c.createTopicWithRecord(ctx, "lost", 3)
		third := c.brokers[3]
		c.closeBrokers(3, 2, 1)
		for id, disk := range old {
			require.NoError(t, quorum.CopyStored(disk, "old", c.disks[id], "data/__cluster"))
		}
		c.startBrokers(ctx, 1, 2)
		for c.brokers[1].Quorum().Term <= third.Quorum().Term { // a lower term would reveal the divergence
			c.closeBrokers(1, 2)
			c.startBrokers(testContext(t), 1, 2)
		}
		time.Sleep(time.Minute)
		c.churnTopics(testContext(t), 80)

		before := logs.countMessages(lostPartitionMessage)
		c.startBrokers(testContext(t), 3)
		time.Sleep(time.Second)
		require.Contains(t, c.dataDirNames(3), "lost-0")
		require.NotContains(t, c.dataDirNames(3), "empty-0")
		require.Equal(t, before+1, logs.countMessages(lostPartitionMessage))
	})
}
