package window

import (
	"encoding/base64"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/internal/diagnostics"
)

var waitEpoch = time.Unix(1_800_000_000, 0)

// windowWithRunning returns a window whose first n records are running.
func windowWithRunning(n int) (w *Window, items []*Item) {
	w = New(samsa.Position{Offset: -1}, 10)
	for i := range n {
		w.Take(waitEpoch, samsa.Offset(i), 0, &Item{})
		items = append(items, w.Start(waitEpoch))
	}
	return w, items
}

func TestWaitStartsSurviveATakeover(t *testing.T) {
	w, _ := windowWithRunning(1)
	plain := w.Position(waitEpoch).Metadata
	w.OutageStart(waitEpoch.Add(-time.Minute), time.Time{})
	w.MismatchStart(waitEpoch.Add(-time.Millisecond))
	pos := w.Position(waitEpoch)

	next, later := New(pos, 10), waitEpoch.Add(time.Hour)
	require.False(t, w.InheritsMismatch())
	require.True(t, next.InheritsMismatch())
	next = New(next.Position(later), 10)
	require.Equal(t, waitEpoch.Add(-time.Minute), next.OutageStart(later, time.Time{}))
	require.Equal(t, waitEpoch, next.MismatchStart(later))

	// Earlier releases pass the text after the prefix to the base64 decoder.
	want, err := base64.RawStdEncoding.DecodeString(plain[2:])
	require.NoError(t, err)
	got, err := base64.RawStdEncoding.DecodeString(pos.Metadata[2:])
	require.NoError(t, err)
	require.Equal(t, want, got)
}

func TestOutageStartIsResetBySuccess(t *testing.T) {
	w, items := windowWithRunning(2)
	minute := func(n time.Duration) time.Time { return waitEpoch.Add(n * time.Minute) }
	w.OutageStart(minute(1), minute(0))
	require.Equal(t, minute(1), w.OutageStart(minute(2), minute(0)))
	require.Equal(t, minute(4), w.OutageStart(minute(4), minute(3)), "in another partition")
	w.Handled(minute(5), items[0])
	require.Equal(t, minute(6), w.OutageStart(minute(6), time.Time{}))
	require.Equal(t, minute(2), w.OutageStart(minute(2), time.Time{}), "the clock was set back")
}

func TestMismatchStartEndsWithTheWait(t *testing.T) {
	w, items := windowWithRunning(2)
	now := waitEpoch
	w.MismatchStart(now)
	w.Handled(now, items[0])
	for range 2 {
		now = now.Add(mismatchExpiry)
		w.Position(now)
		require.Equal(t, waitEpoch, w.MismatchStart(now))
	}
	now = now.Add(mismatchExpiry + time.Second)
	w.Position(now)
	require.Equal(t, now, w.MismatchStart(now))

	w.MarkDeadLettered(now, items[1], false)
	require.Zero(t, w.waitStarts)
}

func TestWaitStartsYieldToRecordsInFullMetadata(t *testing.T) {
	s := commitState{waitStarts: waitStarts{outage: 1 << 31, mismatch: 1 << 31}}
	for len(s.encode(0)) < maxMetadataBytes-4 || s.encode(0)[2] <= '\r' {
		s.unfinishedRecords = append(s.unfinishedRecords, unfinishedRecord{offset: s.nextOffset})
		s.nextOffset++
		require.NotEmpty(t, s.encode(0))
	}
	got, ok := decodeCommitState(s.encode(0), 0)
	require.True(t, ok)
	require.Equal(t, s.unfinishedRecords, got.unfinishedRecords)
	require.Zero(t, got.waitStarts)
}

func TestWaitStartsMatchStoredSample(t *testing.T) {
	stored, err := os.ReadFile("testdata/wait-starts-1.txt")
	require.NoError(t, err)
	metadata, err := strconv.Unquote(strings.TrimSpace(string(stored)))
	require.NoError(t, err)
	want := commitState{waitStarts: waitStarts{outage: 1_800_000_000, mismatch: 1_800_000_060}, nextOffset: 1, unfinishedRecords: []unfinishedRecord{{offset: 0}}}
	require.Equal(t, metadata, want.encode(0))
	got, ok := decodeCommitState(metadata, 0)
	require.True(t, ok)
	require.Equal(t, want.waitStarts, got.waitStarts)
}

func TestOutageStartOfARouteEndsOnlyWithItsOwnSuccess(t *testing.T) {
	w, items := windowWithRunning(2)
	w.RouteOutageStart(1, waitEpoch, time.Time{})
	w.RouteOutageStart(2, waitEpoch, time.Time{})
	items[0].Route = 2
	w.Handled(waitEpoch, items[0])

	next := New(w.Position(waitEpoch), 10)
	later := waitEpoch.Add(time.Hour)
	require.Equal(t, waitEpoch, next.RouteOutageStart(1, later, time.Time{}))
	require.Equal(t, later, next.RouteOutageStart(2, later, time.Time{}))
	require.Equal(t, later, next.OutageStart(later, time.Time{}))
}

func TestRouteOutagesFollowTheFieldsOfEarlierReleases(t *testing.T) {
	s := waitStarts{outage: 5, mismatch: 6, routes: []routeOutage{{7, 8}, {9, 10}}}
	stored := []byte{5, 6, 2, 7, 8, 9, 10}
	require.Equal(t, stored, s.encode())
	require.Equal(t, s, parseWaitStarts(append(stored, 11)))
}

func TestWaitStartsStoreOnlyTheLatestRoutes(t *testing.T) {
	var s waitStarts
	for route := range diagnostics.RouteID(maxStoredRoutes + 1) {
		*s.outageOf(route + 1) = 1
	}
	require.Equal(t, s.routes[1:], parseWaitStarts(s.encode()).routes)
}

func TestWaitStartIsKeptIfClockBeginsAtUnixEpoch(t *testing.T) {
	w := newWindow()
	w.MismatchStart(time.Unix(0, 0))
	require.Equal(t, time.Unix(1, 0), w.MismatchStart(time.Unix(60, 0)))
}
