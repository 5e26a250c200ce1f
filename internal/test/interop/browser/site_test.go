package browser

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/ops/page"
)

// An operatorSite is a page that allows all actions, on a cluster with the topic "orders" and no traffic.
type operatorSite struct {
	*testing.T
	cluster *samsatest.Cluster
	client  *samsa.Client // of the leader of "orders"
	page    http.Handler

	withoutScripts bool
	beforeAction   func() // may be nil
	posts, actions atomic.Int32
}

func newOperatorSite(t *testing.T, brokers int) *operatorSite {
	t.Helper()
	findChromium(t)
	cluster := samsatest.SetupConfig(t, samsatest.Config{Brokers: brokers, Topics: []samsa.TopicConfig{{Name: "orders", Partitions: 1}}})
	leader, err := cluster.Leader(t.Context(), "orders", 0)
	require.NoError(t, err)
	s := &operatorSite{T: t, cluster: cluster, client: cluster.Broker(leader).Client()}
	s.page = s.newPage(s.client)
	return s
}

func (s *operatorSite) newPage(client *samsa.Client) http.Handler {
	return page.New(page.Config{Client: client, ShowRecords: true, EnableSend: true, EnableJobActions: true, Allow: func(*http.Request, page.Action) error {
		s.actions.Add(1)
		if s.beforeAction != nil {
			s.beforeAction()
		}
		return nil
	}})
}

func (s *operatorSite) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodPost {
		s.posts.Add(1)
	}
	if s.withoutScripts && strings.HasSuffix(r.URL.RawQuery, ".js") { // the test's own scripts must still run
		http.NotFound(w, r)
		return
	}
	s.page.ServeHTTP(w, r)
}

// open shows a view on localhost, which the browser regards as secure.
func (s *operatorSite) open(query string) *browserTab { return openAt(s.T, s, query) }

func openAt(t *testing.T, handler http.Handler, query string) *browserTab {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	b := openTab(t)
	b.navigate(server.URL + "/" + query)
	return b
}

// withAndWithoutScripts runs a test on two new sites.
func withAndWithoutScripts(t *testing.T, test func(*operatorSite)) {
	for name, withoutScripts := range map[string]bool{"scripts": false, "no scripts": true} {
		t.Run(name, func(t *testing.T) {
			s := newOperatorSite(t, 1)
			s.withoutScripts = withoutScripts
			test(s)
		})
	}
}

func (s *operatorSite) send(recs ...samsa.Record) {
	s.Helper()
	producer, err := s.client.NewProducer(samsa.ProducerConfig{})
	require.NoError(s, err)
	_, err = producer.SendAll(s.Context(), recs)
	require.NoError(s, errors.Join(err, producer.Close()))
}

// sendOrders sends n records, whose keys take turns among the customers.
func (s *operatorSite) sendOrders(n int) {
	s.Helper()
	var recs []samsa.Record
	for i := range n {
		recs = append(recs, samsa.Record{Topic: "orders", Key: []byte(customers[i%len(customers)]), Value: fmt.Appendf(nil, `{"id":"o%d"}`, i)})
	}
	s.send(recs...)
}

// values returns the committed values of a topic with one partition.
func (s *operatorSite) values(topic string) (values []string) {
	s.Helper()
	part := s.client.Topic(topic).Partition(0)
	_, end, err := part.Bounds(s.Context())
	require.NoError(s, err)
	for rec, err := range part.Range(s.Context(), 0, end.Offset) {
		require.NoError(s, err)
		values = append(values, string(rec.Value))
	}
	return values
}

// addDeadLetters gives the group "mail" n dead letters, and stops it.
func (s *operatorSite) addDeadLetters(n int) {
	s.Helper()
	s.sendOrders(n)
	stop := s.cluster.Go(s, func(ctx context.Context) error {
		cfg := handle.Config{Group: "mail", Topics: []string{"orders"}, Logger: quiet}
		return handle.Run(ctx, s.client, cfg, func(context.Context, samsa.Record) error { return handle.Permanent(errors.New("no mailbox")) })
	})
	defer stop()
	require.NoError(s, s.cluster.WaitLagZero(s.Context(), "mail"))
}

func (s *operatorSite) deadLetters() (letters []handle.Letter) {
	s.Helper()
	for l, err := range handle.Letters(s.Context(), s.client, "mail") {
		require.NoError(s, err)
		letters = append(letters, l)
	}
	return letters
}

func (s *operatorSite) committed() samsa.Offset {
	s.Helper()
	info, err := s.client.Group("mail").Info(s.Context())
	require.NoError(s, err)
	return info.Partitions[0].Committed
}
