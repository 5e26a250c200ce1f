package handle

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestIsolationLockStopsWaitingForHungHandlers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := new(handlerIsolationLock)
		ctx, last := t.Context(), time.Now()
		waited := func(want time.Duration, msg string) {
			require.Equal(t, want, time.Since(last), msg)
			last = time.Now()
		}
		hung, _ := g.lockShared(ctx)
		g.lockExclusive(ctx)()
		waited(isolationWaitTimeout, "a suspect waits for a hung handler")

		quick, _ := g.lockShared(ctx)
		g.unlockShared(hung)
		time.AfterFunc(time.Second, func() { g.unlockShared(quick) })
		defer g.lockExclusive(ctx)()
		waited(time.Second, "the next suspect waits only for newer handlers")

		_, ok := g.lockShared(ctx)
		require.True(t, ok)
		waited(isolationWaitTimeout, "a handler waits for a hung suspect")

		limited, cancel := context.WithTimeout(ctx, time.Hour)
		defer cancel()
		g.lockExclusive(limited)()
		waited(time.Hour, "two suspects never overlap")
	})
}
