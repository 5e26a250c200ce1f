package page_test

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/jobs"
	"github.com/samsalog/samsa/service/ops/page"
)

var benchJobs = flag.Int("jobs", 2000, "number of jobs in BenchmarkJobsView")

// BenchmarkJobsView measures the time until a first visitor sees a list, and then the latency of eight
// visitors who refresh twenty times as often as a browser.
//
//	go test ./service/ops/page -run - -bench JobsView -benchtime 200x -jobs 1000000
func BenchmarkJobsView(b *testing.B) {
	for _, place := range []string{"wait-topic", "scheduler"} {
		b.Run(place, func(b *testing.B) {
			site := page.New(page.Config{Client: startScheduledJobs(b, place), ShowRecords: true, Allow: allowAll, EnableJobActions: true})
			get := func(link string) string {
				r, resp := httptest.NewRequest(http.MethodGet, link, nil), httptest.NewRecorder()
				r.Header.Set("Samsa-Refresh", "1")
				site.ServeHTTP(resp, r)
				return resp.Body.String()
			}
			firstVisit := func(link string, rows int) float64 {
				start, document := time.Now(), `id="pending"`
				for strings.Contains(document, `id="pending"`) {
					document = get(link)
				}
				require.Len(b, rowKeys(document, "jobs"), rows)
				return time.Since(start).Seconds()
			}
			links := []string{"/?jobs=mail", "/?jobs=mail&id=7", "/?group=mail", "/"}
			list, search := firstVisit(links[0], 50), firstVisit(links[1], 1)
			var latencies []time.Duration
			for b.Loop() {
				round := make([]time.Duration, 8)
				var visitors sync.WaitGroup
				for i := range round {
					visitors.Go(func() {
						start := time.Now()
						get(links[i%len(links)])
						round[i] = time.Since(start)
					})
				}
				visitors.Wait()
				latencies = append(latencies, round...)
				time.Sleep(100 * time.Millisecond)
			}
			slices.Sort(latencies)
			b.ReportMetric(list, "first-list-s")
			b.ReportMetric(search, "first-search-s")
			b.ReportMetric(latencies[len(latencies)/2].Seconds()*1000, "p50-ms")
			b.ReportMetric(latencies[len(latencies)*99/100].Seconds()*1000, "p99-ms")
		})
	}
}

// startScheduledJobs runs the group "mail" with jobs that are due tomorrow.
func startScheduledJobs(b *testing.B, place string) *samsa.Client {
	b.Helper()
	ctx, due := b.Context(), time.Now().Add(24*time.Hour)
	app, err := service.Open(ctx, service.Config{Dir: b.TempDir(), Logger: slog.New(slog.DiscardHandler)})
	require.NoError(b, err)
	orders := service.JSON("orders", func(id string) string { return id })
	service.Handle(app, "mail", orders, func(context.Context, string) error { return nil })
	require.NoError(b, orders.Send(ctx, app, "creates the topic"))
	stopped := make(chan error, 1)
	go func() { stopped <- app.Run(ctx) }()
	b.Cleanup(func() { require.NoError(b, <-stopped) })
	send := func(id string) error {
		if place == "scheduler" {
			return orders.Send(ctx, app, id, service.ID(id), service.At(due))
		}
		rec, _ := orders.Record(id)
		rec.Headers = append(rec.Headers, samsa.NotBefore(due), samsa.Header{Key: "samsa-job-id", Value: []byte(id)})
		_, err := app.Producer().Send(ctx, rec)
		return err
	}
	errs := make([]error, 2000)
	var senders sync.WaitGroup
	for sender := range errs {
		senders.Go(func() {
			for i := sender; i < *benchJobs && errs[sender] == nil; i += len(errs) {
				errs[sender] = send(fmt.Sprint(i))
			}
		})
	}
	senders.Wait()
	require.NoError(b, cmp.Or(errs...))
	require.Eventually(b, func() bool {
		n, _ := jobs.Count(ctx, app.Client(), "mail")
		return n.Scheduled == *benchJobs
	}, 5*time.Minute, 100*time.Millisecond)
	return app.Client()
}
