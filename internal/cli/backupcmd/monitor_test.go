package backupcmd

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/service/backup"
	"github.com/stretchr/testify/require"
)

func TestWatchGivesUpOnlyWithoutProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stderr strings.Builder
		m := &monitor{con: &cli.Console{Err: &stderr}}
		var stalledAt time.Time
		err := m.watch(t.Context(), 15*time.Second, "repeat it", func(ctx context.Context) error {
			for n := range int64(100) {
				time.Sleep(10 * time.Second)
				m.progress(backup.Progress{Phase: backup.Loading, Bytes: n << 20, TotalBytes: 1 << 30})
			}
			stalledAt = time.Now()
			require.NoError(t, ctx.Err())
			<-ctx.Done()
			return ctx.Err()
		})
		require.InDelta(t, minStallLimit, time.Since(stalledAt), float64(time.Second))
		require.ErrorAs(t, err, new(cli.UnfinishedError))
		require.ErrorContains(t, err, "no progress for 5m; repeat it")
		require.Contains(t, stderr.String(), "samsa: restored 99.0 MiB of 1.0 GiB\nsamsa: warning: no progress for 15s")
		require.Equal(t, 1, strings.Count(stderr.String(), "warning"))
	})
}

func TestWatchReportsAnInterruptAsUnfinished(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	err := (&monitor{con: new(cli.Console)}).watch(ctx, time.Hour, "repeat it", context.Context.Err)
	require.Equal(t, cli.UnfinishedError("interrupted; repeat it"), err)
}
