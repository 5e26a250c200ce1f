package service

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/ops/page"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

func TestHandlerServesProbesMetricsAndAPrivatePage(t *testing.T) {
	for _, onClient := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var cfg Config
			if onClient {
				cfg.Client = samsatest.Setup(t).Client()
			}
			f := openFixture(t, cfg)
			Handle(f.App, "mail", inbox, func(_ context.Context, s string) error { return handle.Permanent(errors.New(s)) })
			require.NoError(t, inbox.Send(t.Context(), f.App, "s3cret"))
			f.requireGet("ready", 503, "starting")
			f.goRun()
			time.Sleep(time.Minute)
			f.requireGet("live", 200, "ok")
			f.requireGet("ready", 200, "ok")
			f.requireGet("readyz", 404, "/ready")
			f.requireGet("metrics", 200, `samsa_handler_results_total{group="mail",topic="inbox",result="dead"} 1`)
			f.requireGet("metrics", 200, `samsa_consumer_lag_records{group="mail",topic="inbox"} 0`)
			f.requireGet("", 200, "inbox")

			consenting := openFixture(t, Config{Client: f.Client(), ShowRecords: true, Allow: func(*http.Request, page.Action) error { return nil }})
			for _, path := range []string{"?topic=inbox&records", "?letters=mail"} {
				require.NotContains(t, f.get(path).Body.String(), "s3cret")
				consenting.requireGet(path, 200, "s3cret")
			}
			const actionButton = `name="action"`
			require.NotContains(t, f.get("?letters=mail").Body.String(), actionButton)
			consenting.requireGet("?letters=mail", 200, actionButton)
		})
	}
}

func TestRequestsThatWaitForTheClusterDoNotDelayTheDrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := openFixture(t, Config{Broker: voterOfThree(transport.NewNetwork(), 1)})
		get := f.serveOnPipes(f.Handler())
		stop := f.goRun()
		require.Equal(t, 200, get("/live"))
		var requests sync.WaitGroup
		for _, path := range []string{"/", "/?topic=inbox&tail", "/?letters=mail", "/ready", "/metrics"} {
			requests.Go(func() { get(path) })
		}
		synctest.Wait()
		begun := time.Now()
		f.requestStop()
		requests.Wait()
		require.Less(t, time.Since(begun), time.Second)
		require.NoError(t, stop())
	})
}

func TestProbesServeEverythingButThePage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := openFixture(t, Config{Hosts: []string{"example.com"}})
		Handle(f.App, "mail", inbox, ignoreValue)
		requireGet := func(target string, status int, text string) {
			t.Helper()
			w := httptest.NewRecorder()
			f.Probes().ServeHTTP(w, httptest.NewRequest(http.MethodGet, target, nil))
			require.Equal(t, status, w.Code, "%s: %s", target, w.Body)
			require.Contains(t, w.Body.String(), text)
		}
		requireGet("/samsa/ready", 503, "starting")
		stop := f.goRun()
		time.Sleep(time.Minute)
		requireGet("/samsa/live", 200, "ok")
		requireGet("/ready", 200, "ok")
		requireGet("/samsa/metrics", 200, `samsa_consumer_lag_records{group="mail",topic="inbox"} 0`)
		requireGet("/samsa/", 404, "only App.Handler serves the page")
		requireGet("/samsa/readyz", 404, "/ready")
		requireGet("http://other.example/samsa/metrics", 403, "Config.Hosts")
		require.NoError(t, stop())
		requireGet("/samsa/ready", 503, "shutting down")
	})
}
