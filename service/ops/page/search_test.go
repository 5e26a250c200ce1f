package page_test

import (
	"fmt"
	"html"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
)

var (
	valuePattern        = regexp.MustCompile(`<summary>(.*)</summary>`)
	continueLinkPattern = regexp.MustCompile(`href="([^"]*)">Continue`)
)

// searchAllPages runs a search, follows its Continue links to the end, and returns the values
// found.
func (s *testSite) searchAllPages(pairs ...string) (found []string) {
	s.Helper()
	text := s.get(200, append(pairs, "topic", "orders", "records", "")...)
	for range 100 {
		for _, m := range valuePattern.FindAllStringSubmatch(text, -1) {
			found = append(found, m[1])
		}
		next := continueLinkPattern.FindStringSubmatch(text)
		if next == nil {
			return found
		}
		text = s.followLink(200, html.UnescapeString(next[1]))
	}
	require.Fail(s, "the search does not end")
	return nil
}

func TestSearchFindsEachRecordOnce(t *testing.T) {
	sample.Heavy(t)
	s := newTestSite(t)
	s.createTopic(samsa.TopicConfig{Name: "orders", Partitions: 3})
	begun := time.Now().Add(-30 * time.Minute).Truncate(time.Second)
	var recs []samsa.Record
	var values []string
	for i := range 1000 {
		values = append(values, fmt.Sprintf("order %04d", i))
		recs = append(recs, samsa.Record{Topic: "orders", Key: fmt.Append(nil, "customer ", i%10),
			Value: []byte(values[i]), Time: begun.Add(time.Duration(i) * time.Second)})
	}
	sent := s.produceRecords(recs...)

	require.Equal(t, values, s.searchAllPages("from", "start"))
	require.Equal(t, values[600:], s.searchAllPages("from", begun.Add(600*time.Second).Format(time.DateTime)))
	require.Equal(t, values[600:], s.searchAllPages("from", begun.Add(600*time.Second).Format("2006-01-02T15:04:05")))
	require.Equal(t, values[600:], s.searchAllPages("from", begun.Add(600*time.Second).Format(time.RFC3339)))

	newest := s.searchAllPages()
	slices.Reverse(newest)
	require.Equal(t, values, newest)

	require.Equal(t, []string{"order 0777"}, s.searchAllPages("text", "r 0777"))
	require.Len(t, s.searchAllPages("text", "7"), 271)
	require.Len(t, s.searchAllPages("text", "7", "from", "start"), 271)
	require.Empty(t, s.searchAllPages("text", "tea"))

	one := s.searchAllPages("key", "customer 3")
	require.Len(t, one, 100)
	require.Equal(t, "order 0993", one[0])
	require.Equal(t, one, s.searchAllPages("key", "customer 3", "partition", "all"))
	require.Empty(t, s.searchAllPages("key", "customer"))

	for _, rec := range sent[990:] {
		found := s.searchAllPages("partition", fmt.Sprint(rec.Partition), "from", fmt.Sprint(rec.Offset))
		require.Equal(t, string(rec.Value), found[0])
	}
}

// The first chunk cannot be transferred within the search timeout, so the following requests must
// use smaller chunks.
func TestRecordSearchReadsSmallerChunksOnSlowNetwork(t *testing.T) {
	withSiteInVirtualTime(t, func(s *testSite, cluster *samsatest.Cluster) {
		s.createTopic(samsa.TopicConfig{Name: "orders"})
		for range 10 {
			s.produceRecords(samsa.Record{Topic: "orders", Value: make([]byte, 500_000)})
		}
		cluster.BandwidthAll(10_000_000)
		require.Len(s, s.searchAllPages(), 10)
		require.Len(s, s.searchAllPages("from", "start"), 10)
	})
}

func TestSearchSkipsCompactedGaps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestSite(t)
		s.createTopic(samsa.TopicConfig{Name: "orders", Compact: true, MaxCompactionLag: time.Minute})
		for _, key := range []string{"a", "b", "c"} {
			s.produceRecords(slices.Repeat([]samsa.Record{{Topic: "orders", Key: []byte(key), Value: []byte(key)}}, 2000)...)
		}
		time.Sleep(10 * time.Minute)
		require.Equal(t, []string{"c", "b", "a"}, s.searchAllPages())
		require.Equal(t, []string{"a", "b", "c"}, s.searchAllPages("from", "start"))
	})
}

func TestSearchFindsTextThatIsCopiedFromTheDisplay(t *testing.T) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		s.createTopic(samsa.TopicConfig{Name: "orders"})
		s.produceRecords(samsa.Record{Topic: "orders", Value: []byte("{\"a\":\"b  c\",\r\n\"price\":\"1\u00a0€\"}")})
		view := s.get(200, "topic", "orders", "records", "")
		require.Regexp(s, `(?s)<pre><span>{&#34;a&#34;:&#34;b  c.*<summary>Indented</summary><pre>{\n  &#34;a&#34;: `, view)
		for text, found := range map[string]bool{
			`"a":"b  c"`: true, `",\r\n"price`: true, `",\r "price`: true, "1\u00a0€": true, "1 €": true,
			"b c": false, `"a": "b`: false,
		} {
			require.Equal(s, found, strings.Contains(s.get(200, "topic", "orders", "records", "", "text", text), "0@0"), text)
		}
	})
}

func TestSearchAfterASendCoversAllRecords(t *testing.T) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		s.enableSend()
		s.createTopic(samsa.TopicConfig{Name: "orders", Partitions: 2})
		view := s.outcomeOf("", sendForm("partition=1&value=tea"))
		require.Contains(s, view, "<td>1@0")
		require.NotRegexp(s, "<option[^>]* selected", view)
		require.Contains(s, view, `name="from" value=""`)
	})
}

func TestViewsOfADeletedTopicRecommendNoGoCall(t *testing.T) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		for _, tab := range []string{"tail", "records", "overview"} {
			view := s.get(404, "topic", "orders", tab, "")
			require.Contains(s, view, "It may have been deleted")
			require.NotRegexp(s, "CreateTopic|EnsureTopic", view)
		}
	})
}
