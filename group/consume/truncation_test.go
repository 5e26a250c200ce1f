package consume

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A truncatedCluster has lost the records from firstLost on, at the election of lossyEpoch.
type truncatedCluster struct {
	*fakeCluster
	lossyEpoch log.Epoch
	firstLost  log.Offset
	err        error
}

func (c truncatedCluster) LossyEpoch(partition.ID) log.Epoch { return c.lossyEpoch }

func (c truncatedCluster) ValidateOffset(_ context.Context, _ string, _ partition.ID, offset log.Offset, _ log.Epoch) (log.Offset, error) {
	return min(offset, c.firstLost), c.err
}

func TestPositionIsValidatedOnlyAfterALossyElection(t *testing.T) {
	external := groupConfig()
	external.External = &fakeDatabase{}
	for _, tt := range []struct {
		name                    string
		cfg                     Config
		position, lossy, leader log.Epoch
		want                    bool
	}{
		{"a loss after the position", groupConfig(), 0, 1, 1, true},
		{"a loss before it", groupConfig(), 1, 1, 2, false},
		{"the new leader is not known yet", groupConfig(), 1, 2, 1, false},
		{"the position has no epoch", groupConfig(), log.NoEpoch, 1, 1, false},
		{"an explicit start", Config{Partitions: []TopicPartition{testTopicPartition(0)}, Start: At}, 0, 1, 1, false},
		{"external offsets", external, 0, 1, 1, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newUnstartedConsumer(t, tt.cfg, truncatedCluster{fakeCluster: newFakeCluster(), lossyEpoch: tt.lossy}, 1)
				p := c.partitions[0]
				p.resetPosition(offsetEpoch{10, tt.position})
				c.mu.Lock()
				awaits := c.awaitsValidation(p, Leader{Broker: 1, Epoch: tt.leader})
				c.mu.Unlock()
				c.goroutines.Wait()
				require.Equal(t, tt.want, awaits)
				require.Equal(t, tt.want, p.fetchOffset == 0, "a validation finds that all records are lost")
			})
		})
	}
}

func TestValidationReturnsToTheFirstLostOffset(t *testing.T) {
	committed, reached := offsetEpoch{5, 1}, offsetEpoch{10, 2}
	idle := func(*partitionState) {}
	for _, tt := range []struct {
		name               string
		cluster            truncatedCluster
		meanwhile          func(*partitionState)
		want, rewindTarget offsetEpoch
	}{
		{"nothing is lost", truncatedCluster{firstLost: 10}, idle, offsetEpoch{10, 3}, committed},
		{"some uncommitted records are lost", truncatedCluster{firstLost: 6}, idle, offsetEpoch{6, 2}, committed},
		{"all uncommitted records are lost", truncatedCluster{firstLost: 5}, idle, offsetEpoch{5, 2}, offsetEpoch{5, 2}},
		{"committed records are lost", truncatedCluster{firstLost: 4}, idle, offsetEpoch{4, 2}, offsetEpoch{4, 2}},
		{"the request fails", truncatedCluster{err: partition.NotLeader}, idle, reached, committed},
		{"records are buffered", truncatedCluster{}, func(p *partitionState) { p.buffer = make([]log.Batch, 1) }, reached, committed},
		{"records are unprocessed", truncatedCluster{}, func(p *partitionState) { p.hasUnprocessedRecords = true }, reached, committed},
		{"the position has moved", truncatedCluster{}, func(p *partitionState) { p.seekTo(8) }, offsetEpoch{8, 2}, committed},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newUnstartedConsumer(t, groupConfig(), tt.cluster, 1)
				p := c.partitions[0]
				p.resetPosition(reached)
				p.progress.rewindTarget = committed
				tt.meanwhile(p)
				c.validatePosition(p, p.id, reached, Leader{Broker: 1, Epoch: 3})
				require.Equal(t, tt.want, offsetEpoch{p.fetchOffset, p.validEpoch})
				require.Equal(t, tt.rewindTarget, p.progress.rewindTarget)
			})
		})
	}
}

func TestCommitEpochReplacesAnUnsetEpochAfterALoss(t *testing.T) {
	for _, tt := range []struct {
		name                string
		position, delivered offsetEpoch
		lossy, want         log.Epoch
	}{
		{"an explicit epoch", offsetEpoch{10, 2}, offsetEpoch{10, 3}, 1, 2},
		{"a reserved epoch", offsetEpoch{10, log.NoEpoch - 1}, offsetEpoch{10, 3}, 1, log.NoEpoch},
		{"no loss", offsetEpoch{10, 0}, offsetEpoch{10, 3}, 0, 0},
		{"delivered after the loss", offsetEpoch{10, 0}, offsetEpoch{10, 3}, 1, 3},
		{"delivered before the loss", offsetEpoch{10, 0}, offsetEpoch{10, 0}, 1, 0},
		{"not delivered", offsetEpoch{11, 0}, offsetEpoch{10, 3}, 1, log.NoEpoch},
	} {
		c := Consumer{cluster: truncatedCluster{lossyEpoch: tt.lossy}}
		p := &partitionState{progress: offsetProgress{delivered: tt.delivered}}
		require.Equal(t, tt.want, c.commitEpoch(pendingCommit{p, tt.position}), tt.name)
	}
}
