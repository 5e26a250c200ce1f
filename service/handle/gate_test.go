package handle

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestIsolationGateTimeouts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, release := acquireGate(new(samsa.Client))
		defer release()
		ctx, last := t.Context(), time.Now()
		waited := func(want time.Duration, msg string) {
			require.Equal(t, want, time.Since(last), msg)
			last = time.Now()
		}
		hung, _ := g.enter(ctx)
		g.isolate(ctx)()
		waited(gateTimeout, "a suspect waits for a hung handler")

		quick, _ := g.enter(ctx)
		g.leave(hung)
		time.AfterFunc(time.Second, func() { g.leave(quick) })
		defer g.isolate(ctx)()
		waited(time.Second, "the next suspect waits only for newer handlers")

		_, ok := g.enter(ctx)
		require.True(t, ok)
		waited(gateTimeout, "a handler waits for a hung suspect")

		limited, cancel := context.WithTimeout(ctx, time.Hour)
		defer cancel()
		g.isolate(limited)()
		waited(time.Hour, "two suspects never overlap")
	})
}
