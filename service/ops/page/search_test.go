package page_test

import (
	"fmt"
	"html"
	"regexp"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

var (
	valuePattern    = regexp.MustCompile(`<summary>(.*)</summary>`)
	continuePattern = regexp.MustCompile(`href="([^"]*)">Continue`)
)

// all runs a search, follows its Continue links to the end, and returns the values found.
func (s *site) all(pairs ...string) (found []string) {
	s.Helper()
	text := s.get(200, append(pairs, "topic", "orders", "records", "")...)
	for range 100 {
		for _, m := range valuePattern.FindAllStringSubmatch(text, -1) {
			found = append(found, m[1])
		}
		next := continuePattern.FindStringSubmatch(text)
		if next == nil {
			return found
		}
		text = s.follow(200, html.UnescapeString(next[1]))
	}
	require.Fail(s, "the search does not end")
	return nil
}

func TestSearchFindsEachRecordOnce(t *testing.T) {
	s := open(t)
	s.create(samsa.TopicConfig{Name: "orders", Partitions: 3})
	begun := time.Now().Add(-30 * time.Minute).Truncate(time.Second)
	var recs []samsa.Record
	var values []string
	for i := range 1000 {
		values = append(values, fmt.Sprintf("order %04d", i))
		recs = append(recs, samsa.Record{Topic: "orders", Key: fmt.Append(nil, "customer ", i%10),
			Value: []byte(values[i]), Time: begun.Add(time.Duration(i) * time.Second)})
	}
	sent := s.send(recs...)

	require.Equal(t, values, s.all("from", "start"))
	require.Equal(t, values[600:], s.all("from", begun.Add(600*time.Second).Format(time.DateTime)))
	require.Equal(t, values[600:], s.all("from", begun.Add(600*time.Second).Format("2006-01-02T15:04:05")))
	require.Equal(t, values[600:], s.all("from", begun.Add(600*time.Second).Format(time.RFC3339)))

	newest := s.all()
	slices.Reverse(newest)
	require.Equal(t, values, newest)

	require.Equal(t, []string{"order 0777"}, s.all("text", "r 0777"))
	require.Len(t, s.all("text", "7"), 271)
	require.Len(t, s.all("text", "7", "from", "start"), 271)
	require.Empty(t, s.all("text", "tea"))

	one := s.all("key", "customer 3")
	require.Len(t, one, 100)
	require.Equal(t, "order 0993", one[0])
	require.Equal(t, one, s.all("key", "customer 3", "partition", "all"))
	require.Empty(t, s.all("key", "customer"))

	for _, rec := range sent[990:] {
		found := s.all("partition", fmt.Sprint(rec.Partition), "from", fmt.Sprint(rec.Offset))
		require.Equal(t, string(rec.Value), found[0])
	}
}

// The first step cannot be transferred within the search timeout, so the following requests must
// use smaller steps.
func TestSearchShrinksStepsOnSlowNetwork(t *testing.T) {
	inBubble(t, func(s *site, cluster *samsatest.Cluster) {
		s.create(samsa.TopicConfig{Name: "orders"})
		for range 10 {
			s.send(samsa.Record{Topic: "orders", Value: make([]byte, 500_000)})
		}
		cluster.BandwidthAll(10_000_000)
		require.Len(s, s.all(), 10)
		require.Len(s, s.all("from", "start"), 10)
	})
}

func TestSearchSkipsCompactedGaps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := open(t)
		s.create(samsa.TopicConfig{Name: "orders", Compact: true, MaxCompactionLag: time.Minute})
		for _, key := range []string{"a", "b", "c"} {
			s.send(slices.Repeat([]samsa.Record{{Topic: "orders", Key: []byte(key), Value: []byte(key)}}, 2000)...)
		}
		time.Sleep(10 * time.Minute)
		require.Equal(t, []string{"c", "b", "a"}, s.all())
		require.Equal(t, []string{"a", "b", "c"}, s.all("from", "start"))
	})
}
