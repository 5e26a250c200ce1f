package window

import (
	"encoding/base64"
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
	w.OutageStart(diagnostics.AnyRoute, waitEpoch.Add(-time.Minute), time.Time{})
	w.MismatchStart(waitEpoch.Add(-time.Millisecond))
	pos := w.Position(waitEpoch)

	next, later := New(pos, 10), waitEpoch.Add(time.Hour)
	require.False(t, w.InheritsMismatch())
	require.True(t, next.InheritsMismatch())
	next = New(next.Position(later), 10)
	require.Equal(t, waitEpoch.Add(-time.Minute), next.OutageStart(diagnostics.AnyRoute, later, time.Time{}))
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
	w.OutageStart(diagnostics.AnyRoute, minute(1), minute(0))
	require.Equal(t, minute(1), w.OutageStart(diagnostics.AnyRoute, minute(2), minute(0)))
	require.Equal(t, minute(4), w.OutageStart(diagnostics.AnyRoute, minute(4), minute(3)), "in another partition")
	w.Handled(minute(5), items[0])
	require.Equal(t, minute(6), w.OutageStart(diagnostics.AnyRoute, minute(6), time.Time{}))
	require.Equal(t, minute(2), w.OutageStart(diagnostics.AnyRoute, minute(2), time.Time{}), "the clock was set back")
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

func TestOutageStartOfARouteEndsOnlyWithItsOwnSuccess(t *testing.T) {
	w, items := windowWithRunning(2)
	w.OutageStart(1, waitEpoch, time.Time{})
	w.OutageStart(2, waitEpoch, time.Time{})
	items[0].Route = 2
	w.Handled(waitEpoch, items[0])

	next := New(w.Position(waitEpoch), 10)
	later := waitEpoch.Add(time.Hour)
	require.Equal(t, waitEpoch, next.OutageStart(1, later, time.Time{}))
	require.Equal(t, later, next.OutageStart(2, later, time.Time{}))
	require.Equal(t, later, next.OutageStart(diagnostics.AnyRoute, later, time.Time{}))
}

func TestWaitStartIsKeptIfClockBeginsAtUnixEpoch(t *testing.T) {
	w := newWindow()
	w.MismatchStart(time.Unix(0, 0))
	require.Equal(t, time.Unix(1, 0), w.MismatchStart(time.Unix(60, 0)))
}
