package backup_test

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/backup"
)

const rewrittenMessage = "damaged replica rewritten from memory"

// flipOffsetsTopic damages the first batch of each partition that has one, and returns their number.
func (f *fixture) flipOffsetsTopic() (n int) {
	for _, p := range unexported.KnownPartitions(f.client, topics.Offsets) {
		if f.cluster.Disk(1).FlipBit(filepath.Join("samsa", fmt.Sprint(topics.Offsets, "-", p.ID()), "00000000000000000000.log"), 64, 0) == nil {
			n++
		}
	}
	require.Positive(f, n)
	return n
}

func (f *fixture) requireCommitted(want samsa.Offset) {
	f.Helper()
	info, err := f.client.Group("g").Info(f.ctx)
	require.NoError(f, err)
	require.Equal(f, want, info.Partitions[0].Committed)
}

func (f *fixture) commitToEnd() {
	f.fillSegments()
	require.NoError(f, f.client.Group("g").Reset(f.ctx, samsa.StartLatest, "t"))
}

func TestOpenTransactionSurvivesRewriteOfOffsetsTopic(t *testing.T) {
	run(t, func(f *fixture) {
		f.commitToEnd()
		end := f.begin("open", "t")
		damaged := f.flipOffsetsTopic()
		time.Sleep(time.Minute)
		require.Equal(f, damaged, f.logs.count(rewrittenMessage))
		require.Equal(f, damaged, f.logs.count("copy found sound"))
		require.Zero(f, f.logs.count("level=ERROR"))

		require.NoError(f, f.cluster.PowerFail(1))
		require.NoError(f, f.cluster.Restart(f.ctx, 1))
		end(true)
		f.requireCommitted(30)
		require.False(f, f.once().Partial)
		require.Contains(f, f.archived(0, "t", 0), "30:open")
	})
}

func TestStopRewritesOffsetsTopicThatNoScrubHasChecked(t *testing.T) {
	run(t, func(f *fixture) {
		f.commitToEnd()
		f.restartBroker(func() {})
		time.Sleep(time.Minute)
		f.flipOffsetsTopic()
		f.restartBroker(func() {})
		require.Equal(f, 1, f.logs.count(rewrittenMessage))
		f.requireCommitted(30)
		require.False(f, f.once().Partial)
	})
}

func TestRewriteOfOffsetsTopicKeepsOldSegmentUntilDiskHasSpace(t *testing.T) {
	run(t, func(f *fixture) {
		f.commitToEnd()
		f.flipOffsetsTopic()
		free := f.cluster.Disk(1).Inject(logtest.Fault{Op: logtest.Create, Name: "*.log", Every: 1, Err: log.ErrFull})
		time.Sleep(time.Minute)
		require.Positive(f, f.logs.count("damaged replica not rewritten"))
		require.Zero(f, f.logs.count(rewrittenMessage))
		free()
		time.Sleep(2 * time.Minute)
		require.Equal(f, 1, f.logs.count(rewrittenMessage))
		f.restartBroker(func() {})
		f.requireCommitted(30)
	})
}

func TestDisableSelfHealingLeavesSoleReplicasDamaged(t *testing.T) {
	run(t, func(f *fixture) {
		f.cluster = samsatest.SetupConfig(f.T, samsatest.Config{Brokers: 1, Logger: f.logger(), Broker: samsa.Config{DisableSelfHealing: true}})
		f.client = f.cluster.Client()
		f.commitToEnd()
		f.once()
		f.flipOffsetsTopic()
		f.flip("value-3.", 0)
		f.start(backup.Config{})
		time.Sleep(time.Minute)
		require.Equal(f, 2, f.logs.count(`level=ERROR msg="copy damaged"`))
		require.Zero(f, f.logs.count(rewrittenMessage)+f.logs.count(repairedMessage))
		require.NotEmpty(f, f.replicaDamage())
	})
}
