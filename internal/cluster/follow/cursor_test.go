package follow_test

import (
	"encoding/binary"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/cluster/follow"
	"github.com/samsalog/samsa/internal/test/steptime"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/batchheader"
	"github.com/samsalog/samsa/partition"
)

var began = time.Unix(1e9, 0)

// batch returns one batch of two records. The timestamp is that of the second.
func batch(first log.Offset, epoch log.Epoch, timestamp int64) []log.Batch {
	var builder log.Builder
	builder.Append(0, []byte("a"), nil, nil)
	builder.Append(timestamp, []byte("b"), nil, nil)
	b := builder.Build()
	binary.BigEndian.PutUint64(b[batchheader.BaseOffsetPos:], uint64(first))
	binary.BigEndian.PutUint32(b[batchheader.LeaderEpochPos:], uint32(epoch))
	return []log.Batch{b}
}

// filler returns a batch whose two records compaction has removed.
func filler(first log.Offset, epoch log.Epoch) []log.Batch {
	b := batch(first, epoch, 0)[0][:log.BatchOverhead]
	batchheader.MakeFiller(b)
	return []log.Batch{b}
}

// cursorAt12 has read the offsets 10 and 11 of epoch 3, from a log without tombstones below 20.
func cursorAt12(t *testing.T) *follow.Cursor {
	c := new(follow.Cursor)
	c.Restart(10)
	c.CaughtUp(began) // with an empty log, which does not count
	_, err := c.Advance(began, removedBelow(20), batch(10, 3, 1), math.MaxInt64, func(*log.Record, log.Epoch) {})
	require.NoError(t, err)
	return c
}

func removedBelow(offset log.Offset) partition.ReadAnswer {
	return partition.ReadAnswer{Removed: offset, RemovedKnown: true}
}

func TestCursorRestartsOnlyForAnotherTopicOrCluster(t *testing.T) {
	for _, tt := range []struct {
		source             follow.Source
		hasRead, confirmed bool
	}{
		{follow.Source{}, true, true},
		{follow.Source{Epoch: 1}, true, false},
		{follow.Source{Cluster: partition.UUID{1}}, false, false},
		{follow.Source{ID: partition.ID{Topic: partition.UUID{1}}}, false, false},
	} {
		c := cursorAt12(t)
		c.SetSource(tt.source)
		require.Equal(t, tt.source, c.Source)
		require.Equal(t, tt.hasRead, c.HasRead, tt.source)
		require.Equal(t, tt.confirmed, c.Confirmed, tt.source)
	}
}

func TestCursorDetectsDivergedLog(t *testing.T) {
	for name, tt := range map[string]struct {
		from, start, end log.Offset
		batches          []log.Batch
		want             bool
	}{
		"same batch":                  {11, 11, 12, batch(10, 3, 1), false},
		"batch begins at last offset": {11, 0, 13, filler(11, 3), false},
		"no batch yet":                {11, 0, 12, nil, false},
		"next batch, new epoch":       {12, 12, 14, batch(12, 4, 2), false},
		"unread records deleted":      {12, 13, 14, nil, true},
		"truncated":                   {12, 0, 11, nil, true},
		"truncated and regrown":       {11, 0, 14, batch(10, 4, 1), true},
		"rolled back and regrown":     {11, 0, 14, batch(10, 3, 2), true},
		"last batch removed":          {11, 0, 14, batch(12, 3, 1), true},
	} {
		bounds := partition.ReadAnswer{Start: tt.start, HighWatermark: tt.end}
		require.Equal(t, tt.want, cursorAt12(t).HasDiverged(tt.from, bounds, tt.batches), name)
	}
}

func TestCursorSuspectsGapsThatMayHideTombstone(t *testing.T) {
	loading := func(*follow.Cursor) {}
	caughtUp := func(c *follow.Cursor) { c.CaughtUp(began.Add(time.Hour)) }
	restarted := func(c *follow.Cursor) { c.Restart(0) }
	interrupted := (*follow.Cursor).Interrupt
	var unreported partition.ReadAnswer
	for name, tt := range map[string]struct {
		prepare            func(*follow.Cursor)
		answer             partition.ReadAnswer
		elapsed, retention time.Duration
		want               bool
	}{
		"nothing read":                 {restarted, removedBelow(21), time.Hour, time.Hour, false},
		"removed before a slow load":   {loading, removedBelow(20), time.Hour, time.Hour, false},
		"removed during a slow load":   {loading, removedBelow(21), time.Hour, time.Hour, true},
		"removed during a quick load":  {loading, removedBelow(21), time.Minute, time.Hour, false},
		"removed sooner than expected": {caughtUp, removedBelow(21), time.Hour, -1, true},
		"new leader, removed behind":   {interrupted, removedBelow(12), 0, time.Hour, false},
		"new leader, removed ahead":    {interrupted, removedBelow(13), 0, time.Hour, true},
		"new leader, unreported":       {interrupted, unreported, 0, -1, true},
		"below half of the retention":  {caughtUp, unreported, 89 * time.Minute, time.Hour, false},
		"half of the retention":        {caughtUp, unreported, 90 * time.Minute, time.Hour, true},
		"below half of the default":    {loading, unreported, 11 * time.Hour, 0, false},
		"half of the default":          {loading, unreported, 12 * time.Hour, 0, true},
		"tombstones that never expire": {loading, unreported, 1000 * time.Hour, -1, false},
	} {
		c := cursorAt12(t)
		tt.prepare(c)
		require.Equal(t, tt.want, c.GapsAreSuspect(began.Add(tt.elapsed), tt.answer, tt.retention), name)
	}
}

func TestCursorVisitsUnreadRecordsAndReportsGaps(t *testing.T) {
	for _, tt := range []struct {
		first, end, next log.Offset
		visited          []log.Offset
		gap              log.Offset
	}{
		{8, 99, 12, nil, 0},
		{11, 99, 13, []log.Offset{12}, 0},
		{12, 99, 14, []log.Offset{12, 13}, 0},
		{12, 13, 13, []log.Offset{12}, 0},
		{13, 99, 15, []log.Offset{13, 14}, 1},
		{13, 13, 13, nil, 1},
	} {
		c := cursorAt12(t)
		var visited []log.Offset
		gap, err := c.Advance(began, removedBelow(0), slices.Concat(batch(6, 3, 1), batch(tt.first, 3, 1)), tt.end, func(rec *log.Record, _ log.Epoch) {
			visited = append(visited, rec.Offset)
		})
		require.NoError(t, err)
		require.Equal(t, tt.visited, visited, tt)
		require.Equal(t, tt.gap, gap, tt)
		require.Equal(t, tt.next, c.Next, tt)
	}
}

func TestCursorIgnoresBatchesBeyondEnd(t *testing.T) {
	c := cursorAt12(t)
	_, err := c.Advance(began, removedBelow(0), slices.Concat(filler(12, 3), filler(14, 3), batch(16, 4, 1)), 16, nil)
	require.NoError(t, err)
	require.EqualValues(t, 16, c.Next)
	require.False(t, c.HasDiverged(15, partition.ReadAnswer{HighWatermark: 18}, filler(14, 3)))
}

func TestCursorSuspectsGapsByEitherClock(t *testing.T) {
	c, now := cursorAt12(t), time.Now()
	c.CaughtUp(now)
	suspended := steptime.Step(now, time.Hour)
	setBack := steptime.Step(now.Add(time.Hour), -time.Hour)
	require.True(t, c.GapsAreSuspect(suspended, partition.ReadAnswer{}, time.Hour))
	require.True(t, c.GapsAreSuspect(setBack, partition.ReadAnswer{}, time.Hour))
}
