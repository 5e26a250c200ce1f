package node

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// standAt moves the group, and waits until no earlier poll is reused.
func (f *holdFixture) standAt(offset log.Offset, err error) {
	f.mu.Lock()
	f.offset = offset
	f.err = err
	f.mu.Unlock()
	time.Sleep(groupPollBackoff)
}

func (f *holdFixture) countHeld(limits partition.Limits) partition.CountHeldResponse {
	return f.node.HandleCountHeld(f.t.Context(), partition.CountHeldRequest{ID: f.ids[0], Limits: limits})
}

func TestCountHeldCountsUnhandledRecordsBeyondTheLimits(t *testing.T) {
	withHolds(t, 1, func(f *holdFixture) {
		time.Sleep(2 * time.Hour)
		f.produce(f.ids[0])
		for _, tt := range []struct {
			offset log.Offset
			limits partition.Limits
			want   int64
		}{
			{1, partition.Limits{Retention: 3 * time.Hour}, 0},
			{1, partition.Limits{Retention: time.Hour}, 5},
			{5, partition.Limits{Retention: time.Hour}, 1},
			{6, partition.Limits{Retention: time.Hour}, 0},
			{1, partition.Limits{RetentionBytes: 1 << 20}, 0},
			{1, partition.Limits{RetentionBytes: 1}, 5},
			{1, partition.Limits{RetentionBytes: 1, Retention: 3 * time.Hour}, 5},
			{1, partition.Limits{TombstoneRetention: time.Hour}, 0},
		} {
			f.standAt(tt.offset, nil)
			resp := f.countHeld(tt.limits)
			require.Empty(t, resp.Problem)
			require.Equal(t, tt.want, resp.Records, "%+v", tt)
			require.True(t, tt.want == 0 || resp.Group == "mail")
		}
	})
}

func TestCountHeldNeedsTheGroupsOnlyIfRecordsAreBeyondTheLimits(t *testing.T) {
	withHolds(t, 1, func(f *holdFixture) {
		time.Sleep(2 * time.Hour)
		f.standAt(6, errors.New(`group "secret": no coordinator`))
		require.Equal(t, partition.CountHeldResponse{}, f.countHeld(partition.Limits{Retention: 3 * time.Hour}))
		require.Equal(t, partition.CountHeldResponse{Problem: "a group's coordinator is unavailable"}, f.countHeld(partition.Limits{Retention: time.Hour}))
	})
}
