package loglimit

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLimiterAllowsOneMessagePerInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Limiter
		require.True(t, l.Allow(time.Minute))
		require.False(t, l.Allow(time.Minute))
		time.Sleep(time.Minute - 1)
		require.False(t, l.Allow(time.Minute))
		time.Sleep(1)
		suppressed, ok := l.Count(time.Minute)
		require.True(t, ok)
		require.Equal(t, 2, suppressed)

		require.False(t, l.Allow(time.Minute))
		l.Reset()
		suppressed, ok = l.Count(time.Minute)
		require.True(t, ok)
		require.Zero(t, suppressed)
	})
}

func TestByKeyLimitsEachKeySeparately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l ByKey[string]
		require.True(t, l.Allow("a", time.Minute))
		time.Sleep(time.Minute - 1)
		require.False(t, l.Allow("a", time.Minute))
		require.True(t, l.Allow("b", time.Minute))
		time.Sleep(1)
		require.True(t, l.Allow("a", time.Minute))
		require.False(t, l.Allow("b", time.Minute))
	})
}

func TestByKeyForgetsCurrentKeysOnlyIfThereAreTooMany(t *testing.T) {
	for current, isForgotten := range map[int]bool{maxKeys / 2: false, maxKeys/2 + 1: true} {
		synctest.Test(t, func(t *testing.T) {
			var l ByKey[int]
			for key := range maxKeys {
				if key < current {
					l.Allow(key, time.Hour)
				} else {
					l.Allow(key, time.Minute)
				}
			}
			time.Sleep(time.Minute)
			require.True(t, l.Allow(-1, time.Minute))
			require.LessOrEqual(t, len(l.next), maxKeys/2+1)
			require.Equal(t, isForgotten, l.Allow(0, time.Hour))
		})
	}
}
