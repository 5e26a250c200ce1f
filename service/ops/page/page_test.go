package page_test

import (
	"context"
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/ops/page"
)

// A testSite is a test fixture that serves the UI for an in-memory cluster.
type testSite struct {
	*testing.T
	client *samsa.Client
	http.Handler
}

// newTestSite returns a read-only site for a new single-broker cluster.
func newTestSite(t *testing.T) *testSite {
	client := samsatest.Start(t, 1).Client()
	return &testSite{t, client, page.New(page.Config{Client: client, ShowRecords: true})}
}

// withSiteInVirtualTime runs test against a new site in a synctest bubble, where time is virtual.
func withSiteInVirtualTime(t *testing.T, test func(*testSite, *samsatest.Cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		cluster, err := samsatest.New(t.Context(), samsatest.Config{Brokers: 1})
		require.NoError(t, err)
		defer func() { require.NoError(t, cluster.Close()) }()
		client := cluster.Client()
		test(&testSite{t, client, page.New(page.Config{Client: client, ShowRecords: true})}, cluster)
	})
}

// post submits a form to a view as a browser would. It returns the redirect after a success, and otherwise
// the view that it leads to.
func (s *testSite) post(view string, form url.Values) *httptest.ResponseRecorder {
	s.Helper()
	resp := s.postOnly(s.Context(), view, form)
	require.Equal(s, http.StatusSeeOther, resp.Code, resp.Body.String())
	if next := resp.Header().Get("Location"); strings.Contains(next, "error=") {
		resp = httptest.NewRecorder()
		s.ServeHTTP(resp, httptest.NewRequest(http.MethodGet, "/samsa"+next, nil))
	}
	return resp
}

// outcomeOf submits a form that must succeed, and returns the view that follows.
func (s *testSite) outcomeOf(view string, form url.Values) string {
	s.Helper()
	resp := s.post(view, form)
	require.Equal(s, http.StatusSeeOther, resp.Code, resp.Body.String())
	return s.followLink(http.StatusOK, resp.Header().Get("Location"))
}

var hiddenFieldPattern = regexp.MustCompile(`<input type="hidden" name="([^"]+)" value="([^"]*)">`)

// formIn returns the hidden fields of the first form in a view that is posted, with an action.
func formIn(view string, kind page.Kind) url.Values {
	_, view, _ = strings.Cut(view, `method="post"`)
	view, _, _ = strings.Cut(view, "</form>")
	form := url.Values{"action": {string(kind)}}
	for _, m := range hiddenFieldPattern.FindAllStringSubmatch(view, -1) {
		form.Add(html.UnescapeString(m[1]), html.UnescapeString(m[2]))
	}
	return form
}

func (s *testSite) postOnly(ctx context.Context, view string, form url.Values) *httptest.ResponseRecorder {
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/samsa"+view, strings.NewReader(form.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("Sec-Fetch-Site", "same-origin")
	resp := httptest.NewRecorder()
	s.ServeHTTP(resp, r)
	return resp
}

// get requests the view with the given alternating query names and values, checks the status code
// and returns the body.
func (s *testSite) get(code int, pairs ...string) string {
	s.Helper()
	q := url.Values{}
	for i := 0; i < len(pairs); i += 2 {
		q.Set(pairs[i], pairs[i+1])
	}
	return s.followLink(code, "?"+q.Encode())
}

// followLink is like get but takes a link as it appears in the HTML.
func (s *testSite) followLink(code int, link string) string {
	s.Helper()
	resp := httptest.NewRecorder()
	s.ServeHTTP(resp, httptest.NewRequest(http.MethodGet, "/samsa"+link, nil))
	require.Equal(s, code, resp.Code, resp.Body.String())
	return resp.Body.String()
}

func (s *testSite) createTopic(cfg samsa.TopicConfig) {
	s.Helper()
	require.NoError(s, s.client.CreateTopic(s.Context(), cfg))
}

func (s *testSite) produceRecords(recs ...samsa.Record) []samsa.Record {
	s.Helper()
	producer, err := s.client.NewProducer(samsa.ProducerConfig{})
	require.NoError(s, err)
	sent, err := producer.SendAll(s.Context(), recs)
	require.NoError(s, err)
	require.NoError(s, producer.Close())
	return sent
}

func TestOverviewLinksToTopicsAndGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestSite(t)
		require.Contains(t, s.get(200), "No topic.")
		s.createTopic(samsa.TopicConfig{Name: "orders", Partitions: 3})
		s.produceRecords(samsa.Record{Topic: "orders", Key: []byte("ann"), Value: []byte("tea")})
		require.NoError(t, s.client.Group("mail & tax").Reset(t.Context(), samsa.StartEarliest, "orders"))

		html := s.get(200)
		require.Contains(t, html, `<a href="?topic=orders">orders</a>`)
		require.Contains(t, html, `<a href="?group=mail%20%26%20tax">mail &amp; tax</a>`)
		require.Contains(t, html, "1 broker · no problems")

		html = s.get(200, "find", "ord")
		require.Contains(t, html, "orders</a>")
		require.Contains(t, html, "No group matches the filter.")
		require.Contains(t, s.get(200, "find", "tax"), "No topic matches the filter.")
		require.Contains(t, s.get(200, "find", "<b>"), `value="&lt;b&gt;"`)

		html = s.followLink(200, "?topic=orders")
		require.Contains(t, html, "3 partitions · 1 replica · keeps records for 7 days")
		require.Contains(t, html, `href="?topic=orders&amp;records&amp;partition=2"`)

		html = s.followLink(200, "?group=mail%20%26%20tax")
		require.Contains(t, html, "empty · 0 members · lag 1")
		require.Regexp(t, `href="\?topic=orders&amp;records&amp;partition=\d&amp;from=0"`, html)
	})
}

func TestGroupViewShowsMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestSite(t)
		s.createTopic(samsa.TopicConfig{Name: "orders"})
		s.produceRecords(samsa.Record{Topic: "orders"})
		consumer, err := s.client.NewConsumer(samsa.ConsumerConfig{Group: "mail", Topics: []string{"orders"}})
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		for _, err := range consumer.Records(ctx) {
			require.NoError(t, err)
			info, err := s.client.Group("mail").Info(ctx)
			require.NoError(t, err)
			html := s.get(200, "group", "mail")
			require.Contains(t, html, "1 member ·")
			require.Contains(t, html, info.Members[0].ID)
			require.NotEmpty(t, info.Members[0].Host)
			require.Contains(t, html, `"Host">`+info.Members[0].Host+"<")
			break
		}
		require.NoError(t, consumer.Close())
	})
}

func TestInvalidRequestsGetErrorStatus(t *testing.T) {
	s := newTestSite(t)
	s.createTopic(samsa.TopicConfig{Name: "orders", Partitions: 2})
	require.Contains(t, s.get(404, "topic", "oders"), "Back to the cluster")
	s.get(404, "group", "mial")
	s.get(404, "file", "page.html")
	s.get(404, "topic", "orders", "value", "", "partition", "0", "offset", "7")
	for _, params := range [][]string{
		{"partition", "2"}, {"partition", "x"}, {"from", "17"}, {"from", "soon"}, {"at", "0.x"},
		{"value", "", "offset", "x"},
	} {
		s.get(400, append(params, "topic", "orders", "records", "")...)
	}
	html := s.get(400, "topic", "orders", "records", "", "from", "17", "text", "ann")
	require.Contains(t, html, "An offset needs a partition")
	require.Contains(t, html, `name="text" value="ann"`, "the search can be corrected")
	resp := httptest.NewRecorder()
	s.ServeHTTP(resp, httptest.NewRequest(http.MethodPut, "/samsa", nil))
	require.Equal(t, http.StatusMethodNotAllowed, resp.Code)
	resp = httptest.NewRecorder()
	page.New(page.Config{}).ServeHTTP(resp, httptest.NewRequest(http.MethodGet, "/samsa", nil))
	require.Equal(t, http.StatusInternalServerError, resp.Code)
}

// Keys, values and headers are rendered as text, whatever they contain.
func TestRecordContentsAreEscaped(t *testing.T) {
	s := newTestSite(t)
	s.createTopic(samsa.TopicConfig{Name: "orders"})
	for _, c := range []struct{ text, want string }{
		{"<script>alert(1)</script>", "&lt;script&gt;alert(1)&lt;/script&gt;"},
		{"</pre></textarea><img src=x onerror=alert(1)>", "&lt;/pre&gt;&lt;/textarea&gt;&lt;img src=x onerror=alert(1)&gt;"},
		{"javascript:alert('1')", "javascript:alert(&#39;1&#39;)"},
		{"{{.Title}}", "{{.Title}}"},
		{"a\u202eb\u2066c", `a\u202eb\u2066c`},
		{"\x1b[31m\x00\r\xff", `\x1b[31m\x00\r\xff`},
		{"Grüße 🍵", "Grüße 🍵"},
		{"1\u00a0€ \U0001f469\u200d\U0001f4bb", "1\u00a0€ \U0001f469\u200d\U0001f4bb"},
		{"\U0001f3f4\U000e0067\U000e007f", "\U0001f3f4\U000e0067\U000e007f"},
		{"a\u200db é\U000e0067 \u2028\u200d\u200b", `a\u200db é\U000e0067 \u2028\u200d\u200b`},
	} {
		sent := s.produceRecords(samsa.Record{Topic: "orders", Key: []byte(c.text), Value: []byte(c.text),
			Headers: []samsa.Header{{Key: c.text, Value: []byte(c.text)}}})
		html := s.get(200, "topic", "orders", "records", "", "partition", "0", "from", fmt.Sprint(sent[0].Offset))
		require.Contains(t, html, `<td class="key">`+c.want)
		require.Contains(t, html, "<summary>"+c.want+"</summary>")
		require.Contains(t, html, "<pre><span>"+c.want+"</span></pre>")
		require.Contains(t, html, "<p>"+c.want+": "+c.want+"</p>")
		html = s.get(200, "topic", "orders", "records", "", "key", c.text, "text", c.text)
		require.Equal(t, 1, strings.Count(html, "<summary>"), c.text)
		require.NotContains(t, html, "<script>")
		require.NotContains(t, html, "<img")
	}
}

func TestGroupAndTopicNamesAreEscaped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestSite(t)
		s.createTopic(samsa.TopicConfig{Name: "orders"})
		group := `"><script>alert(1)</script>` + "\u202e"
		require.NoError(t, s.client.Group(group).Reset(t.Context(), samsa.StartEarliest, "orders"))
		s.allowActions()
		for _, html := range []string{s.get(200), s.get(200, "group", group), s.get(404, "group", group+"?"), s.get(404, "topic", group)} {
			require.Contains(t, html, `alert(1)&lt;/script&gt;\u202e`)
			require.NotContains(t, html, "<script>")
		}
	})
}

func TestLongKeysAndValuesAreTruncated(t *testing.T) {
	s := newTestSite(t)
	s.createTopic(samsa.TopicConfig{Name: "orders"})
	long := []byte(strings.Repeat("é", 100_000))
	s.produceRecords(samsa.Record{Topic: "orders", Key: long, Value: long})
	html := s.get(200, "topic", "orders", "records", "")
	require.Contains(t, html, "<summary>"+strings.Repeat("é", 100)+"…</summary>")
	require.Contains(t, html, "<pre><span>"+strings.Repeat("é", 2048)+`</span></pre><p class="warn">… cut after 4 KiB`)
	require.Less(t, len(html), 10_000)
	require.Equal(t, string(long), s.get(200, "topic", "orders", "value", "", "partition", "0", "offset", "0"))
}

func TestResponsesForbidInlineScripts(t *testing.T) {
	s := newTestSite(t)
	s.createTopic(samsa.TopicConfig{Name: "orders"})
	s.produceRecords(samsa.Record{Topic: "orders", Value: []byte("<script>")})
	resp := httptest.NewRecorder()
	s.ServeHTTP(resp, httptest.NewRequest(http.MethodGet, "/samsa?topic=nothing", nil))
	require.Contains(t, resp.Header().Get("Content-Security-Policy"), "default-src 'none'")
	require.NotContains(t, resp.Header().Get("Content-Security-Policy"), "unsafe")
	for _, link := range []string{"", "?topic=orders", "?topic=orders&records", "?topic=nothing"} {
		resp = httptest.NewRecorder()
		s.ServeHTTP(resp, httptest.NewRequest(http.MethodGet, "/samsa"+link, nil))
		require.NotRegexp(t, `(?i)<style|<script>| style=| on[a-z]+=`, resp.Body.String())
	}

	resp = httptest.NewRecorder()
	s.ServeHTTP(resp, httptest.NewRequest(http.MethodGet, "/samsa?topic=orders&value&partition=0&offset=0", nil))
	require.Equal(t, "<script>", resp.Body.String())
	require.Equal(t, "application/octet-stream", resp.Header().Get("Content-Type"))
	require.Equal(t, `attachment; filename="orders-0-0.bin"`, resp.Header().Get("Content-Disposition"))

	script := s.get(200, "file", "page.js")
	require.LessOrEqual(t, strings.Count(script, "\n"), 40)
	require.Contains(t, s.get(200, "file", "page.css"), "prefers-color-scheme: dark")
}
