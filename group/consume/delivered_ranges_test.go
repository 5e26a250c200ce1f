package consume

import (
	"math"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

func TestDeliveredRangesMergeWhenTheyTouch(t *testing.T) {
	var h deliveredRanges
	for _, r := range []offsetRange{{20, 25}, {1, 3}, {8, 8}, {10, 12}, {9, 10}, {12, 14}, {30, 31}, {21, 22}, {4, 5}} {
		h.add(r, 3)
	}
	require.Equal(t, deliveredRanges{[]offsetRange{{1, 3}, {4, 5}, {9, 14}, {20, 25}, {30, 31}}, 3}, h)
	h.add(offsetRange{2, 10}, 2)
	h.add(offsetRange{30, 31}, 4)
	h.add(offsetRange{40, 40}, 1)
	require.Equal(t, deliveredRanges{[]offsetRange{{1, 14}, {20, 25}, {30, 31}}, 2}, h)
	for offset, want := range map[log.Offset]bool{19: false, 20: true, 24: true, 25: false} {
		require.Equal(t, want, h.contains(offset), offset)
	}
}

func TestDeliveredRangesDropTheLowest(t *testing.T) {
	var h deliveredRanges
	for i := range log.Offset(maxDeliveredRanges + 1) {
		h.add(offsetRange{2 * i, 2*i + 1}, 0)
	}
	require.Len(t, h.ranges, maxDeliveredRanges)
	require.Equal(t, offsetRange{2, 3}, h.ranges[0])
}

func TestDeliveredRangesOutlastOnlyElectionsWithoutLoss(t *testing.T) {
	for name, tt := range map[string]struct {
		validEpoch, lossyEpoch log.Epoch
		kept                   bool
	}{
		"no loss":                 {validEpoch: 2, kept: true},
		"no loss, unknown epoch":  {validEpoch: log.NoEpoch, kept: true},
		"loss before the records": {validEpoch: 2, lossyEpoch: 2, kept: true},
		"loss after them":         {validEpoch: 2, lossyEpoch: 3},
		"still the same leader":   {validEpoch: 3, lossyEpoch: 4, kept: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := truncatedCluster{fakeCluster: newFakeCluster(), lossyEpoch: tt.lossyEpoch}
				c := newUnstartedConsumer(t, manualCommitConfig(), cluster, 1)
				p := c.partitions[0]
				p.earlierDeliveries.add(offsetRange{5, 10}, tt.validEpoch)
				c.validateDeliveries(p, Leader{Broker: 1, Epoch: 3})
				require.Equal(t, tt.kept, p.earlierDeliveries.contains(9))
			})
		})
	}
}

func recordsAt(offsets ...log.Offset) (recs []Record) {
	for _, offset := range offsets {
		recs = append(recs, Record{Topic: "a", Epoch: 1, Offset: offset})
	}
	return recs
}

func TestCommitOfBatchThatSpansAReset(t *testing.T) {
	reassign := func(c *Consumer) {
		c.addPartition(testTopicPartition(0), testPartitionID(0)).resetPosition(offsetEpoch{5, 1})
	}
	resets := map[string]func(*testing.T, *Consumer){ // each returns to offset 5
		"seek": func(t *testing.T, c *Consumer) { require.NoError(t, c.Seek(testTopicPartition(0), 5)) },
		"loss": func(_ *testing.T, c *Consumer) {
			c.loseAllPartitions()
			c.pruneDeliveries()
			reassign(c)
		},
		"revocation": func(_ *testing.T, c *Consumer) {
			c.removePartitions(c.partitions)
			reassign(c)
		},
		"aborted transaction": func(t *testing.T, c *Consumer) {
			o, err := c.TransactionalOffsets(true)
			require.NoError(t, err)
			o.Rewind()
		},
	}
	batches := map[string]struct {
		offsets  []log.Offset // 20, 21 and 5 to 9 were delivered before the reset, and 5 and 6 since
		accepted bool
	}{
		"spans it":                {[]log.Offset{5, 6, 7, 8, 9, 5, 6}, true},
		"wholly from before":      {[]log.Offset{7, 8, 9}, false},
		"first is from before":    {[]log.Offset{7, 8, 9, 5}, false},
		"highest is unread":       {[]log.Offset{5, 9, 10}, false},
		"highest was skipped":     {[]log.Offset{5, 19}, false},
		"highest is the greatest": {[]log.Offset{5, math.MaxInt64}, false},
	}
	for resetName, reset := range resets {
		for batchName, tt := range batches {
			t.Run(resetName+"/"+batchName, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := newFakeCluster()
					c := newUnstartedConsumer(t, manualCommitConfig(), f, 1)
					p := c.partitions[0]
					p.resetPosition(offsetEpoch{20, 1})
					p.progress.markDelivered(21, 1)
					p.resetPosition(offsetEpoch{5, 1})
					p.progress.markDelivered(9, 1)
					reset(t, c)
					c.partitions[0].paused = true
					c.partitions[0].progress.markDelivered(6, 1)

					err := c.Commit(t.Context(), recordsAt(tt.offsets...)...)
					if !tt.accepted {
						require.ErrorIs(t, err, ErrNotAssigned)
						require.Empty(t, f.commitRequests)
						return
					}
					require.NoError(t, err)
					require.NoError(t, c.Commit(t.Context(), recordsAt(6)...))
					require.EqualValues(t, 10, f.committedOffset(testPartitionID(0)), "the second commit must not move it back")
				})
			})
		}
	}
}

func TestCommitRejectsHighestRecordThatTheLogHasLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := truncatedCluster{fakeCluster: newFakeCluster(), firstLost: 7}
		c := newUnstartedConsumer(t, manualCommitConfig(), cluster, 1)
		p := c.partitions[0]
		p.resetPosition(offsetEpoch{5, 1})
		p.progress.markDelivered(9, 1)
		p.seekTo(10)
		c.validatePosition(p, p.id, offsetEpoch{10, 1}, Leader{Broker: 1, Epoch: 2})
		p.progress.markDelivered(7, 2)
		require.ErrorIs(t, c.Commit(t.Context(), recordsAt(7, 8)...), ErrNotAssigned)
	})
}

func TestAssignmentDropsDeliveredRangesOfDeletedTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.appendRecords(testPartitionID(0), 1)
		f.assignPartitions(testPartitionID(0))
		c := newTestConsumer(t, groupConfig(), f)
		deleted := partition.ID{Topic: partition.UUID{0xff}}
		delivered := deliveredRanges{ranges: []offsetRange{{0, 1}}}
		c.mu.Lock()
		c.unassignedDeliveries = map[partition.ID]deliveredRanges{deleted: delivered, testPartitionID(1): delivered}
		c.mu.Unlock()
		readRecords(t, t.Context(), c, 1)
		c.mu.Lock()
		defer c.mu.Unlock()
		require.Equal(t, map[partition.ID]deliveredRanges{testPartitionID(1): delivered}, c.unassignedDeliveries)
	})
}
