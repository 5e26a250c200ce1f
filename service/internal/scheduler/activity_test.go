package scheduler

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/chans"
)

func TestRestIsShortAndEndsWithAnUrgentCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := activity{urgent: make(chan struct{}, 1)}
		rest := func(round time.Duration) time.Duration {
			began := time.Now()
			a.rest(t.Context(), round)
			return time.Since(began)
		}
		require.Equal(t, 4*time.Millisecond, rest(time.Millisecond))
		require.Equal(t, maxRest, rest(2*time.Millisecond))
		time.AfterFunc(time.Millisecond, func() { chans.Notify(a.urgent) })
		require.Equal(t, time.Millisecond, rest(time.Second))
		chans.Notify(a.urgent)
		a.beginRound()
		require.Equal(t, maxRest, rest(time.Second))
	})
}
