package browser

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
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

var (
	customers = []string{"ann", "bob", "cyd", "dan", "eve", "fay", "gus", "hal", "ivy"}
	items     = []string{"a lamp", "a chair", "two cups", "a desk"}
)

// startShop starts three brokers, a producer of orders, and handlers in the group "mail". It
// returns the cluster and an HTTP handler that serves the web UI. Orders keyed with xssPayload
// become dead letters until repaired is set.
func startShop(t *testing.T, repaired *atomic.Bool) (*samsatest.Cluster, http.Handler) {
	t.Helper()
	cluster, err := samsatest.New(t.Context(), samsatest.Config{Dir: t.TempDir()})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, cluster.Close()) })
	client := cluster.Client()
	ctx, stop := context.WithCancel(context.Background())
	var working sync.WaitGroup
	t.Cleanup(func() { stop(); working.Wait() })
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "orders", Partitions: 6}))
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	working.Go(func() {
		pace := time.NewTicker(5 * time.Millisecond)
		defer pace.Stop()
		for i := 0; ctx.Err() == nil; i++ {
			rec := samsa.Record{Topic: "orders", Key: []byte(customers[i%len(customers)]), Value: fmt.Appendf(nil, `{"id":"o%d","item":"%s","cents":%d}`, i, items[i%len(items)], 100+i%7*250)}
			if i%500 == 20 {
				rec.Key, rec.Value = []byte(xssPayload), []byte(xssPayload)
			}
			_, _ = producer.Send(ctx, rec) // may fail when the test kills a broker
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
	mux.Handle("/samsa", page.New(page.Config{Client: client, Broker: cluster.Broker(1), Handlers: &stats, Allow: allow}))
	mux.HandleFunc("/favicon.ico", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	return cluster, mux
}

// TestAdminPageShowsAllViewsAndBrokerFailure clicks through all views while the cluster is under
// load, and then kills a broker. It also checks that record contents are escaped and that the
// browser reports no errors.
func TestAdminPageShowsAllViewsAndBrokerFailure(t *testing.T) {
	b := openTab(t)
	var repaired atomic.Bool
	cluster, handler := startShop(t, &repaired)
	server := httptest.NewServer(handler)
	defer server.Close()
	save := func(name string) {
		if *screenshots == "" {
			return
		}
		for kind, width := range map[string]int{"wide": 1000, "narrow": 400} {
			require.NoError(t, os.WriteFile(filepath.Join(*screenshots, name+"-"+kind+".png"), b.screenshot(width, 480), 0o644))
		}
	}

	b.call("Page.navigate", devToolsParams{"url": server.URL + "/samsa"}, nil)
	b.waitForText("no problems")
	save("cluster")
	b.click("a", "orders")
	b.waitForText("6 partitions · 3 replicas")
	save("topic")

	b.click("a", "Records")
	b.waitForText("Newest first.")
	b.waitForText(`"item":"a chair"`)
	save("newest")
	b.fillField("text", "<img src=x")
	b.click("button", "Search")
	b.waitFor(`new URLSearchParams(location.search).get("text")`)
	b.click("summary", "<img…")
	b.waitForText("Download the value")
	b.waitFor("[...document.querySelectorAll('pre')].some(e => e.textContent == " + fmt.Sprintf("%q", xssPayload) + ")")
	save("records")

	b.click("header a", "Samsa")
	b.click("a", "mail")
	b.waitForText("1 member")
	b.waitForText("Handlers of this program")
	save("group")

	b.click("a", "Dead letters")
	b.waitForText("no mailbox: <img")
	save("letters")
	repaired.Store(true)
	b.click("th input[type=checkbox]", "")
	b.click("button", "Send back")
	b.waitForText("\n0 dead letters")

	b.click("header a", "Samsa")
	b.waitForText("no problems")
	require.NoError(t, cluster.Kill(3))
	b.waitForText("A replica is not in sync") // the page refreshes itself
	b.waitFor(`[...document.querySelectorAll("td")].some(e => e.innerText == "away")`)
	save("problem")

	b.waitFor("!document.querySelector('main img, main script')")
	title, err := b.evaluate("document.title")
	require.NoError(t, err)
	require.Equal(t, "Cluster - Samsa", title)
	b.mu.Lock()
	defer b.mu.Unlock()
	require.Empty(t, strings.Join(b.errorEvents, "\n"))
}
