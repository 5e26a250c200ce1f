package local

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/internal/retention"
)

func TestFutureTimestampDelaysCleanupOnlyAsLongAsTheTopicAllows(t *testing.T) {
	for _, test := range []struct {
		ahead, age time.Duration
		want       log.Offset
	}{
		{0, 2*time.Hour - 1, 0},
		{0, 2 * time.Hour, 2},
		{3 * time.Hour, 3 * time.Hour, 0},
		{-1, 20 * time.Hour, 0},
	} {
		f, stored := newRetentionFixture(t, 1, 1), testNow.Add(-24*time.Hour)
		r := f.lead(stored)
		r.High.Store(2)
		r.SetTopicConfig(partition.TopicConfig{Compact: true, MinCompactionLag: time.Hour, MaxTimestampAhead: test.ahead})
		require.Equal(t, test.want, r.PrepareCompaction(stored.Add(test.age), false).UpTo, "%+v", test)
		r.Retain(stored.Add(test.age), partition.TopicConfig{Retention: time.Hour, MaxTimestampAhead: test.ahead}, Bounds{})
		require.Equal(t, test.want, r.Log.Start(), "%+v", test)
	}
}

// A timelineHost has a timeline that only the test advances, and one group.
type timelineHost struct {
	Host
	line     retention.Timeline
	position log.Offset // of the group
	polls    int        // of that position
}

// attachTimeline gives the replica a timeline that starts at now.
func attachTimeline(r *Replica, now time.Time) *timelineHost {
	h := &timelineHost{Host: r.host, line: retention.NewTimeline(now)}
	r.host = h
	return h
}

func (h *timelineHost) Timeline(time.Time) retention.Timeline  { return h.line }
func (h *timelineHost) ObserveStorageTime(_, stored time.Time) { h.line.Observe(stored) }

func (h *timelineHost) KeepUnread(from, to log.Offset) log.Offset {
	h.polls++
	return min(max(from, h.position), to)
}

func (h *timelineHost) run(d time.Duration)  { h.line.Advance(d, h.line.Wall.Add(d)) }
func (h *timelineHost) stop(d time.Duration) { h.line.Resume(h.line.Wall.Add(d)) }

func TestTimestampsAgeByRunningTimeUnlessTheTopicAllowsDistantOnes(t *testing.T) {
	for ahead, want := range map[time.Duration]log.Offset{partition.MaxAhead: 1, partition.MaxAhead + 1: 0} {
		r := newRetentionFixture(t, 1).lead(testNow)
		h := attachTimeline(r, testNow)
		h.line.Advance(0, testNow.Add(-24*time.Hour))
		h.run(90 * time.Minute)
		r.Retain(h.line.Wall, partition.TopicConfig{Retention: time.Hour, MaxTimestampAhead: ahead}, Bounds{})
		require.Equal(t, want, r.Log.Start(), "up to %v ahead", ahead)
	}
}

// Of five records, offset 0 expires before a stop, 1 to 3 expire during it, and 4 after it.
func TestRetainSparesUnreadRecordsThatExpiredDuringAStop(t *testing.T) {
	for _, test := range []struct {
		name                          string
		deleted, position, high, want log.Offset
		polls                         int
	}{
		{name: "all are unread", high: 5, want: 1, polls: 1},
		{name: "some are unread", position: 3, high: 5, want: 3, polls: 1},
		{name: "only a later one is unread", position: 4, high: 5, want: 5, polls: 1},
		{name: "some are uncommitted", position: 3, high: 2, want: 2, polls: 1},
		{name: "all are deleted", deleted: 4, high: 5, want: 5},
	} {
		t.Run(test.name, func(t *testing.T) {
			f := newRetentionFixture(t, 1)
			r := f.lead(testNow)
			h := attachTimeline(r, testNow)
			h.position = test.position
			for range 4 {
				h.run(10 * time.Minute)
				require.NoError(t, r.Log.Roll())
				f.appendBatch(1)
				r.TrackRecordStorageTimes(h.line.Wall)
			}
			h.run(25 * time.Minute)
			h.stop(30 * time.Minute)
			h.run(3 * time.Hour)
			r.High.Store(int64(test.high))
			require.NoError(t, r.Trim(test.deleted))

			r.Retain(h.line.Wall, hourlyTopic, Bounds{})
			require.Equal(t, test.want, r.Log.Start())
			require.Equal(t, test.polls, h.polls)
		})
	}
}

func TestTombstoneTimeSparesUnreadTombstonesThatExpiredDuringAStop(t *testing.T) {
	const age, beforeStop = time.Hour, 10 * time.Minute
	for _, test := range []struct {
		name     string
		stop     time.Duration
		position log.Offset
		spared   bool
	}{
		{name: "unread", stop: 2 * age, spared: true},
		{name: "read", stop: 2 * age, position: 1},
		{name: "expired after the stop", stop: age / 2},
	} {
		t.Run(test.name, func(t *testing.T) {
			r := newRetentionFixture(t).lead(testNow)
			var b log.Builder
			b.Append(testNow.UnixMilli(), []byte("key"), nil, nil)
			_, err := r.Log.Append(1, b.Build())
			require.NoError(t, err)
			require.NoError(t, r.Log.Roll())
			cfg := log.CompactConfig{UpTo: 1, TombstoneAge: age}
			_, err = r.Log.Compact(t.Context(), testNow, cfg)
			require.NoError(t, err)
			require.Equal(t, testNow.Add(age), r.Log.NextTombstoneExpiry())

			h := attachTimeline(r, testNow)
			h.position = test.position
			h.run(beforeStop)
			h.stop(test.stop)
			h.run(age)
			now := h.line.Wall
			want := now
			if test.spared {
				want = testNow.Add(beforeStop)
			}
			require.Equal(t, want, r.TombstoneTime(now, &cfg))
			require.Equal(t, now.Add(age), want.Add(cfg.TombstoneAge), "the expiry of a new tombstone")
		})
	}
}
