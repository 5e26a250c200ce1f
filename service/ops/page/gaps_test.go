package page_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/gaps/gaptest"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
)

func TestPageCountsAndFindsRecordsAcrossGaps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestSite(t)
		s.createTopic(samsa.TopicConfig{Name: "orders"})
		require.NoError(t, s.client.Group("mail").Reset(t.Context(), samsa.StartEarliest, "orders"))
		for _, value := range []string{"first-order", "second-order"} {
			s.produceRecords(samsa.Record{Topic: "orders", Value: []byte(value)})
			gaptest.Append(t, s.client, "orders")
			time.Sleep(5 * time.Second)
			require.NotRegexp(t, `\d,\d\d\d`, visibleText(s.get(200)), "a rate, a lag or a count includes a gap")
		}
		require.Regexp(t, "second-order .* first-order", visibleText(s.get(200, "topic", "orders", "records", "")))
		require.Regexp(t, "first-order .* second-order", visibleText(s.get(200, "topic", "orders", "records", "", "from", "start")))
		require.Contains(t, s.get(200, "topic", "orders", "records", "", "text", "first"), "first-order")
		require.Contains(t, s.get(200, "topic", "orders", "tail", "", "after", "0.1"), "second-order")
	})
}

func TestOverviewLabelsTopicThatIsBeingRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestSite(t)
		s.get(200)
		router := unexported.Router(s.client)
		topic, err := router.Backups().RestoreTopic(t.Context(), partition.RestoreTopicRequest{Config: samsa.TopicConfig{Name: "orders"}, Mark: "m"})
		require.NoError(t, err)
		_, err = router.Backups().Load(t.Context(), partition.LoadRequest{ID: partition.ID{Topic: topic}, Mark: "m", End: gaptest.Size}, nil)
		require.NoError(t, err)
		time.Sleep(5 * time.Second)
		topics := visibleText(section(s.get(200), "topics"))
		require.Contains(t, topics, "orders restoring")
		require.NotRegexp(t, `\d,\d\d\d`, topics)
	})
}
