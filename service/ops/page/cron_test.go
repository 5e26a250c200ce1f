package page_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/url"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/ops/page"
)

// startApp runs an App on the site's client until stop is called.
func (s *testSite) startApp(register func(*service.App)) (stop func()) {
	s.Helper()
	app, err := service.Open(s.Context(), service.Config{Client: s.client, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(s, err)
	register(app)
	ctx, cancel := context.WithCancel(s.Context())
	done := make(chan error)
	go func() { done <- app.Run(ctx) }()
	time.Sleep(time.Minute)
	return func() {
		cancel()
		require.NoError(s, <-done)
	}
}

// startReport runs the recurring job "report" until stop is called.
func (s *testSite) startReport(run func(slot time.Time)) (stop func()) {
	return s.startApp(func(app *service.App) {
		app.Cron("report", "0 6 * * *", func(_ context.Context, slot time.Time) error { run(slot); return nil })
	})
}

func TestCronJobShowsItsScheduleAndRunsOnRequest(t *testing.T) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		var runs atomic.Int32
		stop := s.startReport(func(time.Time) { runs.Add(1) })
		next := time.Date(2000, 1, 1, 6, 0, 0, 0, time.UTC).Local().Format(time.DateTime)
		require.Contains(s, visibleText(section(s.get(200), "groups")), "0 6 * * * next "+next)
		document := s.get(200, "group", "report")
		require.Contains(s, visibleText(section(document, "cron")), "Schedule 0 6 * * * · next run "+next)
		require.NotContains(s, document, "Run now")

		form := url.Values{"action": {"run-cron"}, "group": {"report"}}
		var asked []page.Action
		for _, cfg := range []page.Config{
			{EnableJobActions: true}, {Allow: allowAll},
			{EnableJobActions: true, Allow: func(_ *http.Request, a page.Action) error { asked = append(asked, a); return errors.New("no") }},
		} {
			cfg.Client = s.client
			cfg.ShowRecords = true
			s.Handler = page.New(cfg)
			require.Equal(s, http.StatusForbidden, s.post("", form).Code)
		}
		require.Equal(s, []page.Action{{Kind: page.RunCron, Group: "report"}}, asked)

		s.Handler = page.New(page.Config{Client: s.client, Allow: allowAll, EnableJobActions: true})
		require.Contains(s, s.get(200, "group", "report"), "Run now")
		require.Contains(s, s.followLink(200, s.post("", form).Header().Get("Location")), "A run was requested")
		time.Sleep(time.Minute)
		require.EqualValues(s, 1, runs.Load())

		stop()
		require.Regexp(s, `Schedule 0 6 \* \* \* · next run .* no instance is running`, visibleText(section(s.get(200, "group", "report"), "cron")))
		require.Equal(s, http.StatusConflict, s.post("", form).Code)
		form.Set("group", "other")
		require.Equal(s, http.StatusNotFound, s.post("", form).Code)
	})
}
