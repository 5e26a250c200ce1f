package browser

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/ops/page"
)

var screenshots = flag.String("screenshots", "", "save screenshots of each view to this `directory`")

// xssPayload would run as a script if a template failed to escape it.
const xssPayload = `<img src=x onerror="document.title='hacked'"></pre></textarea><script>document.title='hacked'</script>`

var quiet = slog.New(slog.DiscardHandler)

var (
	customers = []string{"ann", "bob", "cyd", "dan", "eve", "fay", "gus", "hal", "ivy"}
	items     = []string{"a lamp", "a chair", "two cups", "a desk"}
)

// startShop starts three brokers, a producer of orders, and handlers in the group "mail". It
// returns the cluster and an HTTP handler that serves the web UI. Orders keyed with xssPayload
// become dead letters until repaired is set. The group "billing" has no members.
func startShop(t *testing.T, repaired *atomic.Bool) (*samsatest.Cluster, http.Handler) {
	t.Helper()
	cluster, err := samsatest.New(t.Context(), samsatest.Config{Dir: t.TempDir()})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, cluster.Close()) })
	for _, id := range cluster.Brokers() {
		cluster.Disk(id).Limit(2e9) // gives the disk a size to report
	}
	client := cluster.Client()
	ctx, stop := context.WithCancel(context.Background())
	var working sync.WaitGroup
	t.Cleanup(func() { stop(); working.Wait() })
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "orders", Partitions: 6}))
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "payments", Partitions: 3}))
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "customers", Compact: true}))
	require.NoError(t, client.Group("billing").Reset(ctx, samsa.StartEarliest, "orders", "payments"))
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	working.Go(func() {
		pace := time.NewTicker(20 * time.Millisecond)
		defer pace.Stop()
		for i := 0; ctx.Err() == nil; i++ {
			rec := samsa.Record{Topic: "orders", Key: []byte(customers[i%len(customers)]), Value: fmt.Appendf(nil, `{"id":"o%d","item":"%s","cents":%d}`, i, items[i%len(items)], 100+i%7*250)}
			if i == 20 {
				rec.Key, rec.Value = []byte(xssPayload), []byte(xssPayload)
			}
			_, _ = producer.Send(ctx, rec) // may fail when the test kills a broker
			if i%7 == 0 {
				_, _ = producer.Send(ctx, samsa.Record{Topic: "payments", Value: rec.Value})
			}
			<-pace.C
		}
	})
	var stats handle.Stats
	working.Go(func() {
		_ = handle.Run(ctx, client, handle.Config{Group: "mail", Topics: []string{"orders"}, Stats: &stats}, func(_ context.Context, rec samsa.Record) error {
			if string(rec.Key) == xssPayload && !repaired.Load() {
				return handle.Permanent(errors.New("no mailbox: " + xssPayload))
			}
			return nil
		})
	})
	mux := http.NewServeMux()
	allow := func(*http.Request, page.Action) error { return nil }
	mux.Handle("/samsa", page.New(page.Config{Client: client, ShowRecords: true, Broker: cluster.Broker(1), Handlers: &stats, Allow: allow, EnableSend: true}))
	return cluster, mux
}

// serveBehindProxy serves handler behind a reverse proxy that hides the browser's host, as nginx
// does by default. It returns the proxy's URL, which uses plain HTTP and proxyHost.
func serveBehindProxy(t *testing.T, handler http.Handler) string {
	t.Helper()
	backend := httptest.NewServer(handler)
	t.Cleanup(backend.Close)
	target, err := url.Parse(backend.URL)
	require.NoError(t, err)
	proxy := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) }, ErrorLog: log.New(io.Discard, "", 0)})
	t.Cleanup(proxy.Close)
	return strings.Replace(proxy.URL, "127.0.0.1", proxyHost, 1)
}

// checkLayout requires that the view fits a wide and a narrow window, and saves screenshots if asked.
func (b *browserTab) checkLayout(name string) {
	b.Helper()
	for _, w := range []struct {
		name          string
		width, height int
	}{{"narrow", 390, 2000}, {"wide", 1200, 1120}} {
		b.setWindow(w.width, w.height)
		require.Equal(b, true, b.run("document.documentElement.scrollWidth <= innerWidth"), "%s overflows a %s window", name, w.name)
		if *screenshots != "" {
			require.NoError(b, os.WriteFile(filepath.Join(*screenshots, name+"-"+w.name+".png"), b.screenshot(w.width, w.height), 0o644))
		}
	}
	require.Equal(b, false, b.run("!!document.querySelector('main img, main script')"), "%s has unescaped text", name)
}

// TestAdminPageShowsAllViewsAndBrokerFailure uses all views while the cluster is under load, and
// then kills a broker. It also checks that record contents are escaped and that the browser reports
// no errors.
func TestAdminPageShowsAllViewsAndBrokerFailure(t *testing.T) {
	var repaired atomic.Bool
	cluster, handler := startShop(t, &repaired)
	site := serveBehindProxy(t, handler)
	b := openTab(t)
	b.call("Page.navigate", devToolsParams{"url": site + "/samsa"}, nil)
	b.waitForText("Group mail has 1 dead letter")
	require.Equal(t, false, b.run("isSecureContext"))
	b.sortAndFilterTopics()

	b.click("#topics a", "orders")
	b.waitForText("6 partitions · 3 replicas")
	b.checkLayout("topic")
	b.searchRecords()
	b.tailRecords()
	b.sendRecord()

	b.click("header a", "Samsa")
	b.click("#groups a", "mail")
	b.waitForText("1 member")
	b.waitForText("Handlers of this program")
	b.checkLayout("group")
	b.click("a", "Dead letters")
	b.waitForText("no mailbox: <img")
	b.checkLayout("letters")
	repaired.Store(true)
	b.click("th input[type=checkbox]", "")
	b.click("button", "Send back…")
	b.waitForText("\n0 dead letters")

	b.click("header a", "Samsa")
	b.waitForText("no problems")
	b.waitFor(`document.querySelector(".tolerance dd").innerText == "1"`)
	b.waitForText("rising") // the lag of "billing"
	b.checkLayout("cluster")
	require.NoError(t, cluster.Kill(3))
	b.waitForText("A replica is not in sync") // the page refreshes itself
	b.waitFor(`[...document.querySelectorAll("td")].some(e => e.innerText == "away")`)
	b.waitFor(`document.querySelector(".tolerance dd").innerText == "0"`)
	b.checkLayout("problem")
	b.call("Emulation.setEmulatedMedia", devToolsParams{"features": []devToolsParams{{"name": "prefers-color-scheme", "value": "dark"}}}, nil)
	b.checkLayout("problem-dark")

	require.Equal(t, "Cluster - Samsa", b.run("document.title"))
	b.mu.Lock()
	defer b.mu.Unlock()
	require.Empty(t, strings.Join(b.errorEvents, "\n"))
}

// sortAndFilterTopics checks that the order, the focus, the scroll position and typed text survive
// refreshes.
func (b *browserTab) sortAndFilterTopics() {
	b.Helper()
	const names = `[...document.querySelectorAll("#topics tbody tr")].map(row => row.dataset.key).join()`
	awaitRefresh := func() {
		const lag = `document.querySelector("[data-key=billing] [data-label=Lag]").innerText`
		b.waitFor(fmt.Sprintf("%s != %q", lag, b.run(lag)))
	}
	b.setWindow(1000, 400)
	b.run(`window.header = document.querySelector("#topics th a"); header.focus(); scrollTo(0, 300); window.headerTop = header.getBoundingClientRect().top`)
	b.pressEnter()
	b.waitFor(`header.parentNode.ariaSort == "ascending"`)
	b.pressEnter()
	b.waitFor(names + `== "payments,orders,customers"`)
	awaitRefresh()
	require.Equal(b, "payments,orders,customers", b.run(names))
	require.Equal(b, true, b.run("document.activeElement == header && Math.abs(header.getBoundingClientRect().top - headerTop) < 1"))

	b.fillField("find", "N")
	b.waitFor(names + `== "payments"`)
	awaitRefresh()
	require.Equal(b, "N", b.run("document.activeElement.value"))
	b.click("header a", "Samsa")
}

func (b *browserTab) searchRecords() {
	b.Helper()
	b.click("a", "Records")
	b.waitForText("Newest first.")
	b.click("summary", `{"id"…`)
	b.click("summary", "Indented")
	b.waitForText(`  "item": "`)
	b.checkLayout("newest")
	b.fillField("text", "<img src=x")
	b.click("button", "Search")
	b.waitFor(`new URLSearchParams(location.search).get("text")`)
	b.click("summary", "<img…")
	b.waitForText("Download the value")
	b.waitFor("[...document.querySelectorAll('pre')].some(e => e.textContent == " + fmt.Sprintf("%q", xssPayload) + ")")
	b.checkLayout("records")
}

// tailRecords checks that new records are added without duplicates, and that an open one stays open.
func (b *browserTab) tailRecords() {
	b.Helper()
	b.click("a", "Live tail")
	b.waitForText("New records appear")
	b.run(`window.opened = document.querySelector("#tail details"); opened.open = true`)
	b.waitFor(`opened.closest("tr").sectionRowIndex > 20 && opened.open`)
	require.Equal(b, true, b.run(`(ids => new Set(ids).size == ids.length)([...document.querySelectorAll("#tail td:first-child:not([colspan])")].map(e => e.innerText))`))
	b.checkLayout("tail")
}

func (b *browserTab) sendRecord() {
	b.Helper()
	b.click("a", "Send a record")
	b.fillField("value", xssPayload)
	b.fillField("key", "zoe")
	b.fillField("headers", "source: operator")
	b.fillField("partition", "4")
	b.checkLayout("send")
	b.click("button", "Send")
	b.waitForText("The record is stored in partition 4")
	b.click("summary", "<img…")
	b.waitForText("source: operator")
}
