package browser

import (
	"context"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/jobs"
	"github.com/samsalog/samsa/service/ops/page"
)

func TestGroupCanBePausedAndResumed(t *testing.T) {
	ctx, allow := t.Context(), func(*http.Request, page.Action) error { return nil }
	app, err := service.Open(ctx, service.Config{Dir: t.TempDir(), Allow: allow, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	mails, handled := service.JSON("mails", func(m mail) string { return m.To }), make(chan string, 2)
	mails.Settings.Retention = 48 * time.Hour // the default would wait for the group
	service.Handle(app, "mailer", mails, func(_ context.Context, m mail) error {
		handled <- m.Text
		return nil
	})
	stopped := make(chan error, 1)
	go func() { stopped <- app.Run(ctx) }()
	t.Cleanup(func() { require.NoError(t, <-stopped) })
	require.NoError(t, mails.Send(ctx, app, mail{"ann", "before"}))
	require.Equal(t, "before", <-handled)
	mux := http.NewServeMux()
	mux.Handle("/ops/samsa/", app.Handler())

	b := openTab(t)
	b.call("Page.navigate", devToolsParams{"url": serveBehindProxy(t, mux) + "/ops/samsa/?group=mailer"}, nil)
	b.click("summary", "Pause handlers…")
	b.run("scrollTo(0, document.body.scrollHeight)")
	b.checkLayout("pause-form")
	b.click("button", "Pause the group")
	b.waitForText("Group mailer is paused.")
	require.NoError(t, mails.Send(ctx, app, mail{"ann", "held"}))
	b.waitForText("expires in")
	b.checkBothSchemes("paused")
	require.Empty(t, handled)

	b.click("header a", "Samsa")
	b.waitFor(`document.querySelector("#groups .badge.warn")?.innerText == "paused"`)
	b.click("#groups a", "mailer")
	b.click("summary", "Resume handlers…")
	b.click("button", "Resume the group")
	require.Equal(t, "held", <-handled)
	b.waitForText("Pause handlers…")
	b.waitForText("The group was resumed.")
	b.waitForText("This is the outcome of an action at")
	b.run("void setTimeout(() => history.go(-3))")
	b.waitFor(`location.search.includes("outcome=pause-group") && !document.querySelector("#outcome")`)
	b.mu.Lock()
	defer b.mu.Unlock()
	require.Empty(t, strings.Join(b.errorEvents, "\n"))
}

func TestRunNowInAPausedGroupSaysThatTheJobWaits(t *testing.T) {
	s := newOperatorSite(t, 1)
	s.addDeadLetters(2)
	b := s.open("?jobs=mail&state=dead")
	for _, isPaused := range []bool{false, true} {
		if isPaused {
			require.NoError(t, jobs.Pause(t.Context(), s.client, "mail"))
			b.navigate(b.run("location.origin").(string) + "/?jobs=mail&state=dead")
		}
		b.click("summary", "Run now…")
		b.click("button", "Run for this group")
		b.waitForText("The job is due now.")
		require.Equal(t, isPaused, b.run(`document.querySelector("#outcome").innerText.includes("nothing runs in it until it is resumed")`))
	}
}
