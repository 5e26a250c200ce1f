package main

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
)

// TestMain runs main instead of the tests if ACCOUNTS=run, so that a test can check its output.
func TestMain(m *testing.M) {
	if os.Getenv("ACCOUNTS") == "run" {
		main()
		return
	}
	os.Exit(m.Run())
}

func TestConcurrentWithdrawalsDoNotOverdraw(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), "ACCOUNTS=run")
	out, err := cmd.Output()
	require.NoError(t, err, "%s", out)
	require.ElementsMatch(t, []string{
		"deposit of 100: <nil>",
		"withdrawal of 40: <nil>",
		"withdrawal of 40: <nil>",
		"withdrawal of 40: insufficient funds",
	}, strings.Split(strings.TrimSpace(string(out)), "\n"))
}

func openApp(t *testing.T, c *samsatest.Cluster) *service.App {
	app, err := service.Open(t.Context(), service.Config{Client: c.Client()})
	require.NoError(t, err)
	t.Cleanup(func() { app.Close() })
	return app
}

func startProjection(t *testing.T, c *samsatest.Cluster, fn func(context.Context, Event, *Account) error) *service.App {
	app := openApp(t, c)
	service.HandleState(app, "projection", events, snapshots, fn)
	c.Go(t, app.Run)
	c.WaitIdle(t)
	return app
}

func requireBalance(t *testing.T, app *service.App, want int) {
	t.Helper()
	account, err := load(t.Context(), app, "ann")
	require.NoError(t, err)
	require.Equal(t, want, account.Balance)
}

func TestRepeatedPaymentIsBookedOnceAfterSnapshotHasPassedIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, c := t.Context(), samsatest.Setup(t)
		app := startProjection(t, c, project)
		require.NoError(t, book(ctx, app, Event{"salary", "ann", 100}))
		rent := Event{"rent", "ann", -40}
		c.FailNextSend(t, "events", samsatest.ResponseLost)
		require.ErrorIs(t, book(ctx, app, rent), samsa.ErrOutcomeUnknown)
		c.WaitIdle(t)
		snapshot, _, err := snapshots.Get(ctx, app, "ann")
		require.NoError(t, err)
		require.Equal(t, 60, snapshot.Balance)

		restarted := openApp(t, c)
		require.NoError(t, book(ctx, restarted, rent))
		requireBalance(t, restarted, 60)
	})
}

func TestDeadLetterThatIsSentBackRepeatsNoLaterEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, c := t.Context(), samsatest.Setup(t)
		var fixed atomic.Bool
		app := startProjection(t, c, func(ctx context.Context, e Event, a *Account) error {
			if e.ID == "bonus" && !fixed.Load() {
				return handle.Permanent(errors.New("a bug"))
			}
			return project(ctx, e, a)
		})
		for _, e := range []Event{{"gift", "ann", 1}, {"bonus", "ann", 10}, {"salary", "ann", 100}} {
			require.NoError(t, book(ctx, app, e))
		}
		c.WaitIdle(t)
		requireBalance(t, app, 101)

		fixed.Store(true)
		for letter, err := range handle.Letters(ctx, app.Client(), "projection") {
			require.NoError(t, err)
			require.NoError(t, handle.SendBack(ctx, app.Client(), "projection", letter))
		}
		c.WaitIdle(t)
		requireBalance(t, app, 111)
	})
}
