package main

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/ops/page"
)

func TestCommandAndPageWarnIfDiscardedJobKeepsItsID(t *testing.T) {
	// onPage posts a form with a field from the view, and returns the view that follows.
	onPage := func(view, form, field string) func(virtualCLI) string {
		return func(v virtualCLI) string {
			site := page.New(page.Config{Client: v.client, ShowRecords: true, EnableJobActions: true, Allow: func(*http.Request, page.Action) error { return nil }})
			serve := func(method, target, body string) *httptest.ResponseRecorder {
				request, response := httptest.NewRequest(method, "/"+target, strings.NewReader(body)), httptest.NewRecorder()
				request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
				request.Header.Set("Sec-Fetch-Site", "same-origin")
				site.ServeHTTP(response, request)
				return response
			}
			values := regexp.MustCompile(`name="`+field+`" value="([^"]+)"`).FindAllStringSubmatch(serve(http.MethodGet, view, "").Body.String(), -1)
			response := serve(http.MethodPost, view, form+"&group=mail&"+field+"="+values[len(values)-1][1])
			require.Equal(v.t, http.StatusSeeOther, response.Code, response.Body.String())
			return serve(http.MethodGet, response.Header().Get("Location"), "").Body.String()
		}
	}
	inCommand := func(line string) func(virtualCLI) string {
		return func(v virtualCLI) string {
			code, _, stderr := v.run(line)
			require.Zero(v.t, code, stderr)
			return stderr
		}
	}
	for name, discard := range map[string]func(virtualCLI) string{
		"dead drop":   inCommand("dead drop mail -all -yes"),
		"job cancel":  inCommand("job cancel mail -id a -yes"),
		"page drop":   onPage("?letters=mail", "action=drop", "letter"),
		"page cancel": onPage("?jobs=mail", "action=cancel-job", "job"),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster, v := startVirtualCluster(t, 1)
				app, err := service.Open(t.Context(), service.Config{Client: v.client, Logger: slog.New(slog.DiscardHandler)})
				require.NoError(t, err)
				orders := service.JSON[string]("orders", nil)
				service.Handle(app, "mail", orders, func(context.Context, string) error { return handle.Permanent(errors.New("no")) })
				defer cluster.Go(t, app.Run)()
				send := func() error {
					defer time.Sleep(10 * time.Second)
					return orders.Send(t.Context(), app, "tea", service.ID("a"), service.RejectRepeat())
				}
				require.NoError(t, send())
				require.NotContains(t, discard(v), "service.Replace")
				require.NoError(t, send())
				require.NoError(t, v.client.Group("billing").Reset(t.Context(), samsa.StartLatest, "orders"))
				require.Contains(t, discard(v), "service.Replace")
				require.ErrorIs(t, send(), service.ErrRepeatedJob)
			})
		})
	}
}
