package page_test

import (
	"fmt"
	"html"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/ops/page"
)

// newSiteThatCountsReads returns a site with the given topic, and the number of its read requests.
func newSiteThatCountsReads(t *testing.T, topic samsa.TopicConfig) (*testSite, *atomic.Int64) {
	reads := new(atomic.Int64)
	client := samsatest.SetupConfig(t, samsatest.Config{
		Brokers: 1,
		Topics:  []samsa.TopicConfig{topic},
		Broker: samsa.Config{Authorize: func(r samsa.Request) error {
			if r.Operation == samsa.OpRead {
				reads.Add(1)
			}
			return nil
		}},
	}).Client()
	return &testSite{t, client, page.New(page.Config{Client: client, ShowRecords: true})}, reads
}

// searchByPage is like searchAllPages, but keeps the values of each page apart. It omits empty
// pages, because a scan may offer to continue although no match is left.
func (s *testSite) searchByPage(pairs ...string) (pages [][]string) {
	text := s.get(200, append(pairs, "topic", "orders", "records", "")...)
	for {
		var values []string
		for _, m := range valuePattern.FindAllStringSubmatch(text, -1) {
			values = append(values, m[1])
		}
		if len(values) > 0 {
			pages = append(pages, values)
		}
		next := continueLinkPattern.FindStringSubmatch(text)
		if next == nil {
			return pages
		}
		text = s.followLink(200, html.UnescapeString(next[1]))
	}
}

func TestSearchByKeyFindsTheSameWithIndexAsWithScan(t *testing.T) {
	search := func(keyHistory bool) map[string][][]string {
		results := make(map[string][][]string)
		synctest.Test(t, func(t *testing.T) {
			s, _ := newSiteThatCountsReads(t, samsa.TopicConfig{Name: "orders", Partitions: 3, KeyHistory: keyHistory})
			begun := time.Now().Add(-30 * time.Minute)
			var recs []samsa.Record
			for i := range 1200 {
				recs = append(recs, samsa.Record{
					Topic: "orders", Key: fmt.Append(nil, "customer ", i%10),
					Value: fmt.Appendf(nil, "order %04d", i), Time: begun.Add(time.Duration(i) * time.Second),
				})
			}
			s.produceRecords(recs...)
			for _, pairs := range [][]string{
				{}, {"from", "start"}, {"from", "20m"}, {"from", "100"}, {"text", "07"}, {"text", "07", "from", "start"},
				{"partition", "all"}, {"partition", "all", "from", "20m"},
				{"partition", "0"}, {"partition", "1"}, {"partition", "2"},
			} {
				for _, key := range []string{"customer 3", "customer"} {
					results[fmt.Sprint(key, pairs)] = s.searchByPage(append(pairs, "key", key)...)
				}
			}
		})
		return results
	}
	scanned := search(false)
	require.Len(t, scanned["customer 3[]"], 3)
	require.Equal(t, scanned, search(true))
}

func TestSearchByKeyCostDoesNotGrowWithPartition(t *testing.T) {
	countReads := func(from string, fillers int) (n int64) {
		synctest.Test(t, func(t *testing.T) {
			s, reads := newSiteThatCountsReads(t, samsa.TopicConfig{Name: "orders", KeyHistory: true})
			for range 2 {
				s.produceRecords(samsa.Record{Topic: "orders", Key: []byte("a"), Value: []byte("wanted")})
				s.produceRecords(slices.Repeat([]samsa.Record{{Topic: "orders", Key: []byte("b")}}, fillers)...)
			}
			reads.Store(0)
			require.Equal(t, []string{"wanted", "wanted"}, s.searchAllPages("key", "a", "from", from))
			n = reads.Load()
		})
		return n
	}
	for _, from := range []string{"", "start"} {
		small := countReads(from, 1)
		require.Positive(t, small)
		require.Equal(t, small, countReads(from, 5000), "from %q", from)
	}
}
