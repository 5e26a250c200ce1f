package service

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

func TestLateCompactLiftsOnlyADefaultRetention(t *testing.T) {
	type config = samsa.TopicConfig
	const week = 7 * 24 * time.Hour
	for name, tt := range map[string]struct {
		stored, declared config
		used             bool
		retention        time.Duration
	}{
		"late":               {config{}, config{Compact: true}, true, -1},
		"in time":            {config{}, config{Compact: true}, false, week},
		"chosen retention":   {config{Retention: time.Hour}, config{Compact: true}, true, time.Hour},
		"compact and delete": {config{}, config{Compact: true, CompactAndDelete: true}, true, week},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client := samsatest.Setup(t).Client()
				prices := JSON("prices", func(s string) string { return s })
				before := openFixture(t, Config{Client: client})
				before.storedSettings(prices.With(tt.stored))
				if tt.used {
					require.NoError(t, prices.With(tt.stored).Send(t.Context(), before.App, "tea"))
				}
				got := openFixture(t, Config{Client: client}).storedSettings(prices.With(tt.declared))
				require.Equal(t, tt.retention, got.Retention)
				require.Equal(t, !tt.used, got.Compact)
			})
		})
	}
}
