package page_test

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

var graphPointsPattern = regexp.MustCompile(`points="([^"]*)"`)

func TestGroupViewGraphsLagOfLastHour(t *testing.T) {
	sample.SkipInPlainRun(t)
	withSiteInVirtualTime(t, func(s *testSite, cluster *samsatest.Cluster) {
		s.createTopic(samsa.TopicConfig{Name: "orders"})
		require.NoError(s, s.client.Group("mail").Reset(context.Background(), samsa.StartEarliest, "orders"))
		graphPoints := func() []string {
			return strings.Fields(graphPointsPattern.FindStringSubmatch(s.get(200, "group", "mail") + `points=""`)[1])
		}
		require.Empty(s, graphPoints(), "a single sample draws no graph")

		time.Sleep(time.Minute)
		s.produceRecords(samsa.Record{Topic: "orders"}, samsa.Record{Topic: "orders"})
		got := graphPoints()
		require.InDelta(s, 7, len(got), 1)
		require.Regexp(s, `,59\.0$`, got[0])
		require.Equal(s, "360.0,1.0", got[len(got)-1])

		time.Sleep(59 * time.Minute)
		require.InDelta(s, 360, len(graphPoints()), 2)
		time.Sleep(2 * time.Hour)
		require.Empty(s, graphPoints(), "sampling stops an hour after the last request")
		require.NoError(s, cluster.Close())
		_, err := s.client.Group("mail").Info(context.Background())
		require.ErrorIs(s, err, samsa.ErrClosed, "this error also stops the sampling")
	})
}
