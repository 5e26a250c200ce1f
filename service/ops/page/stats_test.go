package page_test

import (
	"context"
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/ops/page"
)

// Twenty records arrive within 10 s, followed by a minute without any.
func TestTopicViewShowsRecordRate(t *testing.T) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		s.createTopic(samsa.TopicConfig{Name: "orders", Partitions: 2})
		for i := range 20 {
			s.produceRecords(samsa.Record{Topic: "orders", Key: fmt.Append(nil, i)})
			time.Sleep(499 * time.Millisecond)
		}
		require.Contains(s, s.get(200, "topic", "orders"), "2.0 records a second")
		time.Sleep(time.Minute)
		require.Contains(s, s.get(200, "topic", "orders"), " 0 records a second")
	})
}

// All handlers hang. The group view must show the age of the oldest record and the paused
// partition.
func TestGroupViewShowsHandlerStats(t *testing.T) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		s.createTopic(samsa.TopicConfig{Name: "orders"})
		for i := range 400 {
			s.produceRecords(samsa.Record{Topic: "orders", Key: fmt.Append(nil, i)})
		}
		var stats handle.Stats
		s.Handler = page.New(page.Config{Client: s.client, ShowRecords: true, Handlers: &stats})
		ctx, stop := context.WithCancel(context.Background())
		done := make(chan error)
		go func() {
			done <- handle.Run(ctx, s.client, handle.Config{Group: "mail", Topics: []string{"orders"}, Stats: &stats}, func(ctx context.Context, _ samsa.Record) error {
				<-ctx.Done()
				return nil
			})
		}()
		time.Sleep(5 * time.Minute)
		html := s.get(200, "group", "mail")
		require.Contains(s, html, "lag 400, 5m0s")
		require.Contains(s, html, "paused, because many records are open")
		// A partition is paused at 150 open records, and the last poll may have added up to 150
		// more.
		require.Regexp(s, `orders 16 (1[5-9]|2\d)\d 0 0 0`, visibleText(html))
		stop()
		require.NoError(s, <-done)
		require.NotContains(s, s.get(200, "group", "mail"), "paused")
	})
}

var freeDiskPattern = regexp.MustCompile(`this process(?s:.*)data-label="Free disk">[\d.]+ [MGT]iB`)

func TestOverviewShowsFreeDiskSpace(t *testing.T) {
	broker, err := samsa.Open(t.Context(), samsa.Config{Dir: t.TempDir()})
	require.NoError(t, err)
	defer func() { require.NoError(t, broker.Close()) }()
	s := &testSite{t, broker.Client(), page.New(page.Config{Client: broker.Client(), ShowRecords: true, Broker: broker})}
	require.Eventually(t, func() bool { // disk usage is measured asynchronously
		return freeDiskPattern.MatchString(s.get(200))
	}, 10*time.Second, time.Millisecond)
}
