package browser

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/ops/page"
)

type mail struct{ To, Text string }

// startMailer runs an App with jobs in every state, some with long and odd texts. It serves the App's
// own page at /ops/samsa/, and one that hides records at /hidden.
func startMailer(t *testing.T) http.Handler {
	t.Helper()
	ctx, allow := t.Context(), func(*http.Request, page.Action) error { return nil }
	app, err := service.Open(ctx, service.Config{Dir: t.TempDir(), ShowRecords: true, Allow: allow, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	mails, long := service.JSON("mails", func(m mail) string { return m.To }), strings.Repeat("W", 300)
	service.Handle(app, "mailer", mails, func(_ context.Context, m mail) error {
		switch m.To {
		case "ann":
			<-ctx.Done()
		case "bob":
			return handle.Later(time.Hour, errors.New("smtp: 452 mailbox is full"))
		case long:
			return errors.New("panic: " + long + "\n\tat main.go:17")
		case xssPayload:
			return handle.Permanent(errors.New("no mailbox: " + xssPayload))
		}
		return nil
	})
	app.Cron("report", "0 6 * * *", func(context.Context, time.Time) error { return nil })
	stopped := make(chan error, 1)
	go func() { stopped <- app.Run(ctx) }()
	t.Cleanup(func() { require.NoError(t, <-stopped) })
	send := func(m mail, options ...service.SendOption) { require.NoError(t, mails.Send(ctx, app, m, options...)) }
	send(mail{"ann", "Your invoice"}, service.ID("invoice-2041"))
	send(mail{"bob", "Welcome"})
	send(mail{"bob", "Grüße, שלום \u202e\x00"})
	send(mail{long, strings.Repeat(long, 100)}, service.ID(long))
	send(mail{xssPayload, xssPayload}, service.ID(xssPayload))
	for i := range 60 {
		send(mail{"cyd", "Do you like " + items[i%len(items)] + "?"}, service.ID(fmt.Sprint("reminder-", i)), service.After(time.Duration(i+1)*13*time.Hour))
	}
	mux := http.NewServeMux()
	mux.Handle("/ops/samsa/", app.Handler())
	mux.Handle("/hidden", page.New(page.Config{Client: app.Client()}))
	return mux
}

func (b *browserTab) checkBothSchemes(name string) {
	b.Helper()
	for _, scheme := range []string{"dark", "light"} {
		b.call("Emulation.setEmulatedMedia", devToolsParams{"features": []devToolsParams{{"name": "prefers-color-scheme", "value": scheme}}}, nil)
		b.run("scrollTo(0, 0)")
		b.checkLayout(name + "-" + scheme)
	}
}

func TestJobsCanBeFoundRunAndCanceled(t *testing.T) {
	site := serveBehindProxy(t, startMailer(t))
	b := openTab(t)
	b.call("Page.navigate", devToolsParams{"url": site + "/ops/samsa/"}, nil)
	b.waitForText("1 running 2 retrying 1 waiting 60 scheduled")
	b.waitFor(`[...document.querySelectorAll(":is(#topics, #groups) tbody tr")].map(row => row.dataset.key).join() == "mails,mailer,report"`)
	b.checkBothSchemes("app")
	b.click("#groups a", "mailer")
	b.waitForText("Supporting topics")
	b.checkBothSchemes("app-group")
	b.click("#support a", "mailer.wait…")
	b.click("a", "Records")
	b.waitForText("stored, due")
	b.checkBothSchemes("wait-topic")

	b.click("header a", "Samsa")
	b.click("#groups a", "60 scheduled")
	b.waitForText("reminder-49")
	b.click("#filters a", "All")
	b.waitForText("mailbox is full")
	b.click("summary", `{"To":"bob"…`)
	b.click("summary", "Run now…")
	const runningTime = `document.querySelector("#jobs tbody tr").cells[3].innerText`
	b.waitFor(fmt.Sprintf("%s != %q", runningTime, b.run(runningTime)))
	require.EqualValues(t, 2, b.run(`document.querySelectorAll("#jobs details[open]").length`), "a refresh keeps them open")
	b.checkBothSchemes("jobs")
	require.Equal(t, true, b.run(`(e => e.scrollWidth <= e.clientWidth)(document.querySelector("#jobs"))`), "long texts widen the table")
	b.click("a", "Next page")
	b.waitForText("no mailbox: <img")
	b.click("#filters a", "Dead…")
	b.waitFor(`location.search.endsWith("dead") && document.querySelector("#jobs")`)
	b.checkBothSchemes("jobs-dead")

	b.fillField("id", "reminder-7")
	b.pressEnter()
	b.waitForText("reminder-7")
	b.click("summary", "Cancel…")
	b.click("button", "Cancel for all groups")
	b.waitForText("canceled in time, for all groups")
	b.waitForText("No job has this ID")
	b.checkBothSchemes("jobs-canceled")
	b.click("#filters a", "Scheduled…")
	b.click("summary", "Run now…")
	b.click("button", "Run for all groups")
	b.waitForText("The job is due now")
	b.waitForText("Scheduled 58")

	b.call("Page.navigate", devToolsParams{"url": site + "/hidden?jobs=mailer"}, nil)
	b.waitFor(`document.querySelector("#consent") && document.querySelector("#jobs")`)
	require.NotRegexp(t, "reminder|mailbox|WWW", b.run("document.body.innerHTML"))
	b.checkBothSchemes("jobs-hidden")
	b.mu.Lock()
	defer b.mu.Unlock()
	require.Empty(t, strings.Join(b.errorEvents, "\n"))
}
