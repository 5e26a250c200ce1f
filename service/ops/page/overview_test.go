package page_test

import (
	"context"
	"errors"
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/ops/page"
)

var tagPattern = regexp.MustCompile(`<[^>]*>`)

// visibleText returns the words of an HTML fragment, separated by single spaces.
func visibleText(fragment string) string {
	return html.UnescapeString(strings.Join(strings.Fields(tagPattern.ReplaceAllString(fragment, " ")), " "))
}

// section returns the HTML of the section with the given ID.
func section(document, id string) string {
	_, rest, _ := strings.Cut(document, `<section id="`+id+`"`)
	_, rest, _ = strings.Cut(rest, ">")
	content, _, _ := strings.Cut(rest, "</section>")
	return content
}

// rowKeys returns the names in a table of the overview.
func rowKeys(document, id string) (keys []string) {
	for _, m := range regexp.MustCompile(`<tr data-key="([^"]*)"`).FindAllStringSubmatch(section(document, id), -1) {
		keys = append(keys, m[1])
	}
	return keys
}

// click follows the link with the given text in an HTML fragment.
func (s *testSite) click(fragment, text string) string {
	s.Helper()
	m := regexp.MustCompile(`href="([^"#]*)[^>]*>` + text + `<`).FindStringSubmatch(fragment)
	require.NotNil(s, m, "no link %q in %s", text, fragment)
	return s.followLink(200, html.UnescapeString(m[1]))
}

// refresh requests the overview as page.js does.
func refresh(h http.Handler) string {
	r, resp := httptest.NewRequest(http.MethodGet, "/samsa", nil), httptest.NewRecorder()
	r.Header.Set("Samsa-Refresh", "1")
	h.ServeHTTP(resp, r)
	return resp.Body.String()
}

// withThreeBrokers is like withSiteInVirtualTime, for three brokers with the topic "orders".
func withThreeBrokers(t *testing.T, test func(*testSite, *samsatest.Cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // after the cluster has closed, lets a running check end
		cluster := samsatest.Start(t, 3)
		s := &testSite{t, cluster.Client(), page.New(page.Config{Client: cluster.Client(), ShowRecords: true})}
		s.createTopic(samsa.TopicConfig{Name: "orders"})
		test(s, cluster)
	})
}

func TestOverviewShowsStalledGroupAndDeadLettersFirst(t *testing.T) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		s.createTopic(samsa.TopicConfig{Name: "orders"})
		require.NoError(s, s.client.Group("tax").Reset(s.Context(), samsa.StartEarliest, "orders"))
		s.get(200)
		time.Sleep(5 * time.Second) // the records arrive between the samples
		for range 6 {
			s.produceRecords(samsa.Record{Topic: "orders"})
			time.Sleep(10 * time.Second)
		}
		require.Contains(s, visibleText(section(s.get(200), "groups")), "tax empty 0 6 rising")
		s.runFailingHandler(errors.New("no mailbox"))
		require.NoError(s, s.client.Group("audit").Reset(s.Context(), samsa.StartLatest, "orders"))
		time.Sleep(5 * time.Minute)

		document := s.get(200)
		problems := section(document, "problems")
		require.Less(s, strings.Index(document, problems), strings.Index(document, "<table"))
		require.NotContains(s, document, "no problems")
		require.Contains(s, problems, "Group tax is stalled")
		require.Contains(s, problems, "<code>samsa group delete tax</code>")
		require.Contains(s, s.click(problems, "Dead letters"), "6 dead letters")
		require.Contains(s, section(s.click(problems, "Group tax"), "problems"), "Group tax is stalled")
		require.Equal(s, []string{"tax", "mail", "audit"}, rowKeys(document, "groups"))
		require.Regexp(s, `tax stalled 0 6 steady 6m\d+s 0 mail empty 0 0 steady 6 [\d.]+ (Ki)?B audit`, visibleText(section(document, "groups")))
		require.Equal(s, []string{"orders"}, rowKeys(document, "topics"))
		require.Regexp(s, `orders \d+ B 6 0 1 1 audit , mail , tax`, visibleText(section(document, "topics")))
	})
}

func TestOverviewSortsFiltersAndLimitsTables(t *testing.T) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		for i := range 30 {
			s.createTopic(samsa.TopicConfig{Name: fmt.Sprintf("t%02d", i)})
		}
		s.produceRecords(samsa.Record{Topic: "t28", Value: make([]byte, 2000)}, samsa.Record{Topic: "t13", Value: make([]byte, 900)})
		document := s.get(200)
		require.Len(s, rowKeys(document, "topics"), 25)

		document = s.click(section(document, "topics"), "Size")
		require.Equal(s, []string{"t28", "t13", "t00"}, rowKeys(document, "topics")[:3], "the largest first, of all topics")
		require.Regexp(s, `aria-sort="descending"><a[^>]*>Size`, document)
		document = s.click(document, "Show all 30")
		document = s.click(section(document, "brokers"), "Vote")
		document = s.click(section(document, "topics"), "Size")
		require.Equal(s, []string{"t29", "t13", "t28"}, rowKeys(document, "topics")[27:], "each link keeps the other parameters")
		require.Contains(s, document, `<input type="hidden" name="sort-topics" value="size">`)

		require.Equal(s, []string{"t29", "t28"}, rowKeys(s.get(200, "find", " T2", "sort-topics", "-name"), "topics")[:2])
		require.Len(s, rowKeys(s.get(200, "find", "t2", "sort-topics", "nonsense"), "topics"), 10)
	})
}

func TestOverviewShowsToleranceAndStaysPromptDuringOutage(t *testing.T) {
	withThreeBrokers(t, func(s *testSite, cluster *samsatest.Cluster) {
		require.NoError(s, s.client.Group("mail").Reset(s.Context(), samsa.StartEarliest, "orders"))
		require.NoError(s, cluster.WaitISR(s.Context(), "orders", 3))
		text := visibleText(s.get(200))
		require.Contains(s, text, "Brokers that may fail now 1 ")
		require.Equal(s, 3, strings.Count(text, "live voting"))

		require.NoError(s, cluster.Kill(3))
		time.Sleep(20 * time.Second)
		text = visibleText(s.get(200))
		require.Contains(s, text, "Brokers that may fail now 0 ")
		require.Contains(s, text, "orders under-replicated")
		require.Contains(s, text, "Broker 3 away absent")

		cluster.Pause(2)
		for range 10 {
			begun := time.Now()
			text = visibleText(s.get(200))
			require.LessOrEqual(s, time.Since(begun), 2*time.Second)
			require.Contains(s, text, "mail", "the groups stay in the table")
			time.Sleep(2 * time.Second)
		}
		require.Contains(s, text, "There is no controller")
		require.Contains(s, text, "Lag - ", "an unknown lag is not shown as 0")
		require.Contains(s, s.get(200, "group", "mail"), "The group is not available")
		cluster.Resume(2)
	})
}

func TestOverviewShowsResizeInProgress(t *testing.T) {
	withThreeBrokers(t, func(s *testSite, cluster *samsatest.Cluster) {
		require.Empty(s, section(s.get(200), "resize"))
		require.NoError(s, cluster.Kill(2))
		ctx, cancel := context.WithTimeout(s.Context(), 15*time.Second)
		defer cancel()
		require.ErrorIs(s, s.client.Resize(ctx, samsa.ResizeConfig{Brokers: []samsa.BrokerID{2}}), context.DeadlineExceeded)
		document := s.get(200)
		require.Regexp(s, `^Resizing to broker 2 1 partition and 0 B left .*roker 2 `, visibleText(section(document, "resize")))
		require.Equal(s, 2, strings.Count(section(document, "brokers"), "draining"))
	})
}

// BenchmarkOverview measures a cluster of three brokers with 1,000 topics and 100 groups. A cached
// request only renders. The first request also checks the cluster and reads each topic's time index.
func BenchmarkOverview(b *testing.B) {
	ctx, client := b.Context(), samsatest.Start(b, 3).Client()
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(b, err)
	for i := range 1000 {
		topic := fmt.Sprint("topic-", i)
		require.NoError(b, client.CreateTopic(ctx, samsa.TopicConfig{Name: topic}))
		_, err = producer.Send(ctx, samsa.Record{Topic: topic, Value: []byte("tea")})
		require.NoError(b, err)
		if i%10 == 0 {
			require.NoError(b, client.Group(fmt.Sprint("group-", i)).Reset(ctx, samsa.StartEarliest, topic))
		}
	}
	shared := page.New(page.Config{Client: client, ShowRecords: true})
	require.Contains(b, refresh(shared), "Show all 1,000")
	b.Run("cached", func(b *testing.B) {
		for b.Loop() {
			refresh(shared)
		}
	})
	b.Run("cached-all-rows", func(b *testing.B) {
		for b.Loop() {
			shared.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/?all-topics&sort-topics=-size", nil))
		}
	})
	b.Run("first", func(b *testing.B) {
		for b.Loop() {
			refresh(page.New(page.Config{Client: client, ShowRecords: true}))
		}
	})
}

func TestWaitTopicsAreFoldedAndScheduledRecordsAreCounted(t *testing.T) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		s.createTopic(samsa.TopicConfig{Name: "orders"})
		s.produceRecords(samsa.Record{Topic: "orders", Headers: []samsa.Header{samsa.NotBefore(time.Now().Add(time.Hour))}})
		ctx, cancel := context.WithTimeout(s.Context(), 5*time.Second)
		defer cancel()
		cfg := handle.Config{Group: "mail", Topics: []string{"orders"}}
		require.NoError(s, handle.Run(ctx, s.client, cfg, func(context.Context, samsa.Record) error { return nil }))

		require.Equal(s, []string{"orders"}, rowKeys(s.get(200), "topics"))
		require.Subset(s, rowKeys(s.get(200, "group", "mail"), "support"), []string{"mail.again", "mail.dead", topics.WaitTopic("mail", "orders")})
		require.Contains(s, visibleText(s.click(s.get(200), "mail")), "lag 0 · 1 scheduled record")
	})
}
