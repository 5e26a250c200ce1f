package local

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

func TestSegmentWithDeletedRecordsIsClosedAfterAnHour(t *testing.T) {
	unlimited := partition.TopicConfig{Retention: -1}
	for _, test := range []struct {
		name         string
		topic        partition.TopicConfig
		deleteBefore log.Offset // the active segment has one batch, with the offsets 1 to 3
		rollAge      time.Duration
	}{
		{"a record of it is deleted", unlimited, 2, time.Hour},
		{"only earlier segments are deleted", unlimited, 1, 0},
		{"SegmentAge is lower", partition.TopicConfig{SegmentAge: time.Minute}, 2, time.Minute},
		{"SegmentAge is higher", partition.TopicConfig{SegmentAge: 2 * time.Hour}, 2, time.Hour},
	} {
		t.Run(test.name, func(t *testing.T) {
			f := newRetentionFixture(t, 1, 3)
			f.replica.SetTopicConfig(test.topic)
			r := f.follow(testNow)
			require.NoError(t, r.Trim(test.deleteBefore))
			rollsAt := func(now time.Time) bool {
				r.TrackRecordStorageTimes(now)
				f.appendBatch(1)
				return r.Log.ActiveSegmentBase() > 1
			}
			if test.rollAge == 0 {
				require.Zero(t, r.NextCleanup(testNow))
				require.False(t, rollsAt(testNow.Add(24*time.Hour)))
				return
			}
			due := testNow.Add(test.rollAge)
			require.WithinDuration(t, due, r.NextCleanup(testNow), time.Millisecond)
			require.False(t, rollsAt(due.Add(-time.Millisecond)))
			require.True(t, rollsAt(due))
		})
	}
}
