package node

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/wallclock"
	"github.com/samsalog/samsa/internal/base/wire"
)

func TestTimekeeperReportsAStepUntilProducersMayBeIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newTimekeeper(newSharedNodeState(&Config{Logger: slog.New(slog.DiscardHandler)}, true), new(wallclock.Clock), true)
		stepped := func() bool {
			_, stepped := k.steppedWithin(time.Now(), idleProducerExpiry)
			return stepped
		}
		require.False(t, stepped())
		k.clock.SetOffset(time.Hour)
		require.True(t, stepped(), "before the next round of cleanup")
		k.advance(nil)
		time.Sleep(idleProducerExpiry - time.Second)
		require.True(t, stepped())
		time.Sleep(time.Second)
		require.False(t, stepped())
	})
}

func TestPingResponseHasAnOptionalClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w wire.Writer
		w.Int64(7)
		_, ok := decodePingClock(w.Bytes())
		require.False(t, ok, "the response of an earlier release")
		new(timekeeper).encodePingClock(&w)
		got, ok := decodePingClock(w.Bytes())
		require.True(t, ok)
		require.WithinDuration(t, time.Now(), got, 0)
	})
}
