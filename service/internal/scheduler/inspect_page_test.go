package scheduler

import (
	"log/slog"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

func TestVisitAfterAgreesWithListOverSeveralScans(t *testing.T) {
	defer func(n int) { maxJobsPerScan = n }(maxJobsPerScan)
	maxJobsPerScan = 4
	synctest.Test(t, func(t *testing.T) {
		client := samsatest.Setup(t, "orders").Client()
		s, err := New(client, slog.New(slog.DiscardHandler), 0)
		require.NoError(t, err)
		defer s.Close()
		for i := range 50 {
			due := time.Now().Add(time.Duration(1+i*7%11) * time.Hour)
			require.NoError(t, s.Send(t.Context(), Request{Record: samsa.Record{Topic: "orders"}, ID: strconv.Itoa(i % 20), Due: due, Replace: true}))
		}
		require.NoError(t, AwaitPosted(t.Context(), client, "orders"))
		var want []Job
		require.NoError(t, VisitFirst(t.Context(), client, "orders", 100, func(j Job) { want = append(want, j) }))
		slices.SortFunc(want, func(a, b Job) int { return a.Order().compare(b.Order()) })
		require.Len(t, want, 20)
		var got []Job
		require.NoError(t, VisitAfter(t.Context(), client, "orders", want[2].Order(), func(j Job) bool { got = append(got, j); return true }))
		require.Equal(t, want[3:], got)
	})
}
