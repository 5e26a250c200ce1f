package local

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

func TestHighWatermarkIsCheckpointedOnlyIfItRisesInReplicatedPartition(t *testing.T) {
	for _, test := range []struct {
		name       string
		replicas   int
		high, want log.Offset
	}{
		{"higher", 2, 6, 6},
		{"unchanged", 2, 5, 0},
		{"lower", 2, 4, 0},
		{"single replica", 1, 6, 0},
	} {
		r := newRetentionFixture(t).assign(testNow, assignment(1, 1, test.replicas))
		r.High.Store(5)
		r.setHighWatermark(test.high)
		require.Equal(t, test.high, r.HighWatermark(), test.name)
		checkpointed, _ := r.checkpointedHighWatermark.Load()
		require.Equal(t, test.want, checkpointed, test.name)
	}
}

// In each case the follower's log ends at 4, and its records were committed in epoch 1.
func TestFollowerBacksUpCommittedRecordsThatLeaderLacks(t *testing.T) {
	for _, test := range []struct {
		name                         string
		start, divergedAt, committed log.Offset
		lossyEpoch                   log.Epoch
		want                         []log.Offset // the first offset of each backup
	}{
		{name: "one committed record", divergedAt: 2, committed: 3, want: []log.Offset{2}},
		{name: "only uncommitted records", divergedAt: 3, committed: 3},
		{name: "committed since a lossy election", divergedAt: 2, committed: 3, lossyEpoch: 1, want: []log.Offset{2}},
		{name: "abandoned by a lossy election", divergedAt: 2, committed: 3, lossyEpoch: 2},
		{name: "some are deleted", start: 2, divergedAt: 1, committed: 3, want: []log.Offset{2}},
		{name: "all are deleted", start: 3, divergedAt: 1, committed: 3},
		{name: "the follower lacks them too", divergedAt: 4, committed: 5},
	} {
		t.Run(test.name, func(t *testing.T) {
			f := newRetentionFixture(t, 1, 1, 1, 1)
			require.NoError(t, f.replica.Log.DeleteBefore(test.start))
			a := assignment(2, 2, 2)
			a.State.ISR = []partition.BrokerID{2}
			a.State.LossyEpoch = test.lossyEpoch
			r := f.assign(testNow, a)
			r.checkpointedHighWatermark.Raise(test.committed, &partition.State{Epoch: 1})

			request := f.nextFetch(testNow)
			response := replica.FetchAnswer{Diverging: true, DivergingEpoch: 1, DivergingEnd: test.divergedAt}
			r.HandleFetchResponse(testNow, f.sequence, request, response, nil)
			require.LessOrEqual(t, r.Log.End(), test.divergedAt)
			require.Equal(t, test.want, f.tailBackupOffsets())
		})
	}
}

// tailBackupOffsets returns the first offset of each file that [log.Log.SaveTailToFile] has written.
func (f *retentionFixture) tailBackupOffsets() (offsets []log.Offset) {
	names, err := f.disk.ReadDir(f.replica.Path)
	require.NoError(f.t, err)
	for _, name := range names {
		if strings.HasSuffix(name, ".truncated") {
			var from log.Offset
			_, err := fmt.Sscanf(name, "%d-", &from)
			require.NoError(f.t, err)
			offsets = append(offsets, from)
		}
	}
	return offsets
}
