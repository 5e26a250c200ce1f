package node

import (
	"encoding/hex"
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
	for encoded, want := range map[string]pingResponse{
		"0000000000000007":                          {diskLatencyMs: 7},
		"0000000000000007" + "01080000000000000009": {diskLatencyMs: 7, hasClock: true, clockMs: 9},
	} {
		b := wire.Encode(&want)
		require.Equal(t, encoded, hex.EncodeToString(b))
		got, err := wire.Decode[pingResponse](b)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}
