package scenario

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/journal"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/samsatest"
)

// loadUntilJournalsAreUsed returns the acknowledged records of a load that has put records into
// every broker's journal.
func loadUntilJournalsAreUsed(ctx context.Context, t *testing.T, c *samsatest.Cluster) map[uint64]samsa.Record {
	setUpOrdersTopic(ctx, t, c)
	l := startProducerLoad(ctx, t, c.Client(), 8)
	l.waitAcked(200)
	for _, id := range c.Brokers() {
		require.True(t, hasJournal(c.Disk(id)))
	}
	return l.stopSenders()
}

func TestRecordsInJournalsSurvivePowerFailureOfAllBrokers(t *testing.T) {
	withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		acked := loadUntilJournalsAreUsed(ctx, t, c)
		require.NoError(t, c.PowerFailAll())
		for _, id := range c.Brokers() {
			require.NoError(t, c.Restart(ctx, id))
		}
		require.NoError(t, c.WaitISR(ctx, ordersTopic, 3))
		requireAckedReadable(ctx, t, c.Client(), "fresh", acked)
		closeAndCompareReplicas(ctx, t, c)
	})
}

func TestReplicasAreRebuiltAfterJournalIsLost(t *testing.T) {
	withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		acked := loadUntilJournalsAreUsed(ctx, t, c)
		require.NoError(t, c.PowerFailAll())
		require.NoError(t, c.Disk(1).Remove("samsa/"+topicDirs(t, c, 1, "__journal")[1]))
		for _, id := range c.Brokers() {
			require.NoError(t, c.Restart(ctx, id))
		}
		require.True(t, hasJournal(c.Disk(1)), "it is kept for the damaged replicas")
		require.NoError(t, c.WaitISR(ctx, ordersTopic, 3))
		requireAckedReadable(ctx, t, c.Client(), "fresh", acked)
		closeAndCompareReplicas(ctx, t, c)
	})
}

// writeInTurn sends enough records to two partitions of a topic to make both use the journal.
func writeInTurn(t *testing.T, broker *samsa.Broker, topic string) {
	require.NoError(t, broker.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: topic, Partitions: 2}))
	synctest.Wait()
	for range 10 {
		sendToEachPartition(t, t.Context(), broker.Client(), topic, 2)
	}
}

func hasJournal(disk log.FS) bool {
	names, _ := disk.ReadDir("samsa")
	return journal.IDs(names) != nil
}

func TestJournalIsRemovedWhenIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := rareHeartbeatConfig
		cfg.FS = logtest.NewDisk(unzipToMemFS(t, "testdata/stored/version-4-stopped.zip"))
		broker, err := samsa.Open(t.Context(), cfg)
		require.NoError(t, err)
		defer broker.Close()
		writeInTurn(t, broker, "early")
		require.True(t, hasJournal(cfg.FS))
		time.Sleep(62 * time.Second)
		require.False(t, hasJournal(cfg.FS))
	})
}

func TestFailedBackgroundSyncStopsBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := logtest.NewDisk(log.NewMemFS())
		broker, err := samsa.Open(t.Context(), samsa.Config{FS: disk})
		require.NoError(t, err)
		writeInTurn(t, broker, "t")
		broken := errors.New("medium error")
		disk.Inject(logtest.Fault{Op: logtest.Sync, Name: "*.log", Err: broken})
		<-broker.Done()
		require.ErrorIs(t, broker.Err(), broken)
		_ = broker.Close()

		require.NoError(t, disk.PowerFail(nil))
		broker, err = samsa.Open(t.Context(), samsa.Config{FS: disk})
		require.NoError(t, err)
		defer broker.Close()
		requireEveryPartitionEndsAt(t.Context(), t, broker.Client(), "t", 10)
	})
}

func requireEveryPartitionEndsAt(ctx context.Context, t *testing.T, client *samsa.Client, topic string, end int) {
	t.Helper()
	for p := range mustInfo(ctx, t, client, topic).Config.Partitions {
		offsets, err := rangeOffsets(ctx, client.Topic(topic).Partition(samsa.PartitionID(p)), 0, -1)
		require.NoError(t, err)
		require.Len(t, offsets, end)
	}
}
