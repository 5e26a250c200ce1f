package samsatest_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
)

func TestAdvanceDeliversAJobThatIsDueAtItsEnd(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	synctest.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		c := samsatest.Setup(t)
		app, err := service.Open(t.Context(), service.Config{Client: c.Client()})
		require.NoError(t, err)
		service.Handle(app, "remind", words, func(ctx context.Context, w string) error {
			return echoes.Send(ctx, app, w, service.ID(w), service.After(30*day))
		})
		app.Cron("report", "@daily", func(context.Context, time.Time) error { return nil })
		c.Go(t, app.Run)
		samsatest.SeedKeyed(t, c, words, "tea")
		c.Advance(t, 29*day)
		require.Empty(t, samsatest.CollectKeyed(t, c, echoes, 0))
		c.Advance(t, day)
		require.Equal(t, []string{"tea"}, samsatest.CollectKeyed(t, c, echoes, 0))
	})
}
