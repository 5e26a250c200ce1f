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

var screenshots = flag.String("screenshots", "", "write a picture of each view to this `directory`")

// evil would run as a script if a template wrote it as it is.
const evil = `<img src=x onerror="document.title='hacked'"></pre></textarea><script>document.title='hacked'</script>`

var (
	people = []string{"ann", "bob", "cyd", "dan", "eve", "fay", "gus", "hal", "ivy"}
	things = []string{"a lamp", "a chair", "two cups", "a desk"}
)

// shop runs three brokers with orders, and the handlers of group mail. One customer has no mailbox until
// it is repaired.
func shop(t *testing.T, repaired *atomic.Bool) (*samsatest.Cluster, http.Handler) {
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
			rec := samsa.Record{Topic: "orders", Key: []byte(people[i%len(people)]), Value: fmt.Appendf(nil, `{"id":"o%d","item":"%s","cents":%d}`, i, things[i%len(things)], 100+i%7*250)}
			if i%500 == 20 {
				rec.Key, rec.Value = []byte(evil), []byte(evil)
			}
			_, _ = producer.Send(ctx, rec) // a broker dies
			<-pace.C
		}
	})
	var stats handle.Stats
	working.Go(func() {
		_ = handle.Run(ctx, client, handle.Config{Group: "mail", Topics: []string{"orders"}, Stats: &stats}, func(_ context.Context, rec samsa.Record) error {
			if string(rec.Key) == evil && !repaired.Load() {
				return handle.Permanent(errors.New("no mailbox: " + evil))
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

// A person clicks through all views while the cluster works, and then a broker dies.
func TestAPersonLooksAtTheCluster(t *testing.T) {
	b := open(t)
	var repaired atomic.Bool
	cluster, handler := shop(t, &repaired)
	server := httptest.NewServer(handler)
	defer server.Close()
	save := func(name string) {
		if *screenshots == "" {
			return
		}
		for kind, width := range map[string]int{"wide": 1000, "narrow": 400} {
			require.NoError(t, os.WriteFile(filepath.Join(*screenshots, name+"-"+kind+".png"), b.picture(width, 480), 0o644))
		}
	}

	b.call("Page.navigate", params{"url": server.URL + "/samsa"}, nil)
	b.text("no problems")
	save("cluster")
	b.click("a", "orders")
	b.text("6 partitions · 3 replicas")
	save("topic")

	b.click("a", "Records")
	b.text("Newest first.")
	b.text(`"item":"a chair"`)
	save("newest")
	b.fill("text", "<img src=x")
	b.click("button", "Search")
	b.await(`new URLSearchParams(location.search).get("text")`)
	b.click("summary", "<img…")
	b.text("Download the value")
	b.await("[...document.querySelectorAll('pre')].some(e => e.textContent == " + fmt.Sprintf("%q", evil) + ")")
	save("records")

	b.click("header a", "Samsa")
	b.click("a", "mail")
	b.text("1 member")
	b.text("Handlers of this program")
	save("group")

	b.click("a", "Dead letters")
	b.text("no mailbox: <img")
	save("letters")
	repaired.Store(true)
	b.click("th input[type=checkbox]", "")
	b.click("button", "Send back")
	b.text("\n0 dead letters")

	b.click("header a", "Samsa")
	b.text("no problems")
	require.NoError(t, cluster.Kill(3))
	b.text("A replica is not in sync") // the page changes by itself
	b.await(`[...document.querySelectorAll("td")].some(e => e.innerText == "away")`)
	save("problem")

	b.await("!document.querySelector('main img, main script')")
	title, err := b.value("document.title")
	require.NoError(t, err)
	require.Equal(t, "Cluster - Samsa", title)
	b.mu.Lock()
	defer b.mu.Unlock()
	require.Empty(t, strings.Join(b.faults, "\n"))
}
