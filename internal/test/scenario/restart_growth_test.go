package scenario

import (
	"context"
	"log/slog"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/replica/quorum"
)

// churnTopics creates and deletes n topics. Forty are enough for a metadata snapshot.
func (c *voterCluster) churnTopics(ctx context.Context, n int) {
	client, name := c.brokers[1].Client(), strings.Repeat("tenant", 35)
	for range n {
		require.NoError(c.t, client.CreateTopic(ctx, samsa.TopicConfig{Name: name, Partitions: 4}))
		synctest.Wait() // the previous topic's replicas are deleted
		require.NoError(c.t, client.DeleteTopic(ctx, name))
	}
}

// A readMeter counts the bytes that are read from a file system.
type readMeter struct {
	log.FS
	bytes atomic.Int64
}

type meteredFile struct {
	log.File
	meter *readMeter
}

func (m *readMeter) Open(name string) (log.File, error) {
	f, err := m.FS.Open(name)
	if err != nil {
		return nil, err
	}
	return meteredFile{f, m}, nil
}

func (f meteredFile) ReadAt(p []byte, at int64) (int, error) {
	n, err := f.File.ReadAt(p, at)
	f.meter.bytes.Add(int64(n))
	return n, err
}

// treeSize returns the total size of the files below path.
func treeSize(t *testing.T, disk log.FS, path string) (bytes int64) {
	names, err := disk.ReadDir(path)
	if err != nil {
		f, err := disk.Open(path)
		require.NoError(t, err)
		defer f.Close()
		size, err := f.Size()
		require.NoError(t, err)
		return size
	}
	for _, name := range names {
		bytes += treeSize(t, disk, filepath.Join(path, name))
	}
	return bytes
}

// A broker whose metadata is older than its replicas keeps them, although it starts from a snapshot.
func TestOwnSnapshotRemovesNoReplicaThatTheMetadataHasLost(t *testing.T) {
	withVoterCluster(t, 1, func(ctx context.Context, t *testing.T, c *voterCluster) {
		logs, old := newLogRecorder(slog.LevelInfo), log.NewMemFS()
		c.configure = func(cfg *samsa.Config) { cfg.Logger = slog.New(logs) }
		c.startBrokers(ctx, 1)
		c.churnTopics(ctx, 40)
		c.closeBrokers(1)
		require.Positive(t, logs.countMessages("metadata snapshot taken"))
		require.NoError(t, quorum.CopyStored(c.disks[1], "data/__cluster", old, "old"))

		c.startBrokers(ctx, 1)
		require.NoError(t, c.brokers[1].Client().CreateTopic(ctx, samsa.TopicConfig{Name: "orders"}))
		sendToPartition(ctx, t, c.brokers[1].Client(), "orders", 0, "tea")
		c.closeBrokers(1)
		require.NoError(t, quorum.CopyStored(old, "old", c.disks[1], "data/__cluster"))

		c.startBrokers(ctx, 1)
		time.Sleep(time.Second)
		require.Equal(t, 1, logs.countMessages("replica has records of a partition that the metadata has lost"))
		require.Positive(t, treeSize(t, c.disks[1], "data/orders-0"))
	})
}

// Each run creates and deletes topics. The costs rise and fall between
// snapshots, so the test compares their peaks.
func TestStartCostStaysLevelOverRestarts(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	const runsPerPeriod = 24
	withVoterCluster(t, 1, func(_ context.Context, t *testing.T, c *voterCluster) {
		disk := &readMeter{FS: log.NewMemFS()}
		c.disks[1] = disk
		logs := newLogRecorder(slog.LevelInfo)
		c.configure = func(cfg *samsa.Config) { cfg.Logger = slog.New(logs) }
		snapshots := func() int { return logs.countMessages("metadata snapshot taken") }
		var peaks [3]struct{ read, stored int64 }
		var readWithSnapshot int64 // by a start in which a snapshot falls due
		for run := range len(peaks) * runsPerPeriod {
			peak := &peaks[run/runsPerPeriod]
			disk.bytes.Store(0)
			before := snapshots()
			c.startBrokers(testContext(t), 1)
			synctest.Wait()
			if snapshots() == before {
				peak.read = max(peak.read, disk.bytes.Load())
			} else {
				readWithSnapshot = max(readWithSnapshot, disk.bytes.Load())
			}
			c.churnTopics(testContext(t), 3)
			c.closeBrokers(1)
			peak.stored = max(peak.stored, treeSize(t, disk, "data"))
		}
		t.Logf("peak bytes: %+v", peaks)
		require.Positive(t, peaks[2].read)
		require.Less(t, peaks[2].read, peaks[0].read*3/2)
		require.Less(t, readWithSnapshot, peaks[0].read*7/2, "a snapshot reads the log twice more, to verify it")
		require.Less(t, peaks[2].stored, peaks[1].stored*5/4)
	})
}

func TestMetadataOfClusterStaysSmallUnderTopicChurn(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	withVoterCluster(t, 3, func(ctx context.Context, t *testing.T, c *voterCluster) {
		c.startBrokers(ctx, 1, 2, 3)
		for range 15 {
			c.churnTopics(testContext(t), 10)
			time.Sleep(time.Second)
		}
		c.closeBrokers(1, 2, 3)
		for _, disk := range c.disks {
			require.Less(t, treeSize(t, disk, "data/__cluster"), int64(90<<10))
		}
		c.startBrokers(testContext(t), 1, 2, 3)
	})
}

func TestShortLivedBrokerForgetsTheProducersOfEarlierRuns(t *testing.T) {
	withVoterCluster(t, 1, func(_ context.Context, t *testing.T, c *voterCluster) {
		for range 10 {
			ctx := testContext(t)
			c.startBrokers(ctx, 1)
			require.NoError(t, c.brokers[1].Client().EnsureTopic(ctx, samsa.TopicConfig{Name: "orders"}))
			sendToPartition(ctx, t, c.brokers[1].Client(), "orders", 0, "tea")
			c.closeBrokers(1)
			time.Sleep(25 * time.Hour)
		}
		l, _, err := log.Open(c.disks[1], "data/orders-0", log.Config{})
		require.NoError(t, err)
		defer l.Close()
		require.Len(t, l.Producers(10), 2, "the last run's, and the one that might have retried a batch in it")
	})
}
