package sleep_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/sleep"
)

// With an expired timer, the result for a canceled context would be random.
func TestForUsesNoTimerUnlessDurationIsPositive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		began := time.Now()
		for d := range time.Duration(100) {
			require.True(t, sleep.For(t.Context(), -d))
			require.False(t, sleep.For(canceled, -d))
		}
		require.Zero(t, time.Since(began))
	})
}
