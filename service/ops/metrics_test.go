package ops_test

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/ops"
)

// scrapeMetrics requests the metrics from h, validates their format, and returns the values keyed
// by name and labels.
func scrapeMetrics(t *testing.T, h http.Handler) map[string]float64 {
	t.Helper()
	resp := serveGET(h)
	require.Equal(t, http.StatusOK, resp.Code, resp.Body)
	require.Equal(t, "text/plain; version=0.0.4; charset=utf-8", resp.Header().Get("Content-Type"))
	samples, metric := make(map[string]float64), ""
	for line := range strings.Lines(resp.Body.String()) {
		if strings.HasPrefix(line, "# HELP ") || strings.HasPrefix(line, "# TYPE ") {
			metric = strings.Fields(line)[2]
		}
		if strings.HasPrefix(line, "#") {
			continue
		}
		require.True(t, strings.HasPrefix(line, metric), "%s follows the comments of %s", line, metric)
		series, number, _ := strings.CutLast(line, " ")
		value, err := strconv.ParseFloat(strings.TrimSuffix(number, "\n"), 64)
		require.NoError(t, err, line)
		require.NotContains(t, samples, series)
		samples[series] = value
	}
	return samples
}

// A group consumes 3 of 10 orders and then makes no progress for ten minutes.
func TestMetricsReportClientBrokerAndClusterState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Hour)
		defer cancel()
		cluster := samsatest.Start(t, 3)
		broker := cluster.Broker(1)
		client := broker.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "orders", Replicas: 3, MinISR: 2}))
		metrics := ops.Metrics(ops.MetricsConfig{Broker: broker, Groups: []string{"mail", "unknown"}})
		idle := scrapeMetrics(t, metrics)
		require.Equal(t, 1.0, idle["samsa_cluster_has_controller"])
		require.Equal(t, 3.0, idle[`samsa_cluster_brokers{state="live"}`])
		require.NotContains(t, idle, "samsa_producer_send_duration_seconds_count")
		require.Contains(t, serveGET(metrics).Body.String(), "\n# No lag: samsa: group \"unknown\": unknown group\n")

		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		for range 10 {
			_, err := producer.Send(ctx, samsa.Record{Topic: "orders", Value: []byte("a lamp")})
			require.NoError(t, err)
		}
		_, err = producer.Send(ctx, samsa.Record{Topic: "orders", Value: make([]byte, 2<<20)})
		require.ErrorIs(t, err, samsa.ErrTooLarge)
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "mail", Topics: []string{"orders"}, Manual: true})
		require.NoError(t, err)
		for rec, err := range consumer.Records(ctx) {
			require.NoError(t, err)
			if rec.Offset == 2 {
				require.NoError(t, consumer.Commit(ctx, rec))
				break
			}
		}
		time.Sleep(10 * time.Minute)

		got := scrapeMetrics(t, metrics)
		for name, want := range map[string]float64{
			`samsa_producer_records_total{topic="orders"}`:                  10,
			`samsa_producer_errors_total{topic="orders",outcome="failed"}`:  1,
			`samsa_producer_errors_total{topic="orders",outcome="unknown"}`: 0,
			`samsa_producer_send_duration_seconds_count`:                    10,
			`samsa_producer_buffered_bytes`:                                 0,
			`samsa_consumer_records_total{group="mail",topic="orders"}`:     3,
			`samsa_consumer_rebalances_total{group="mail"}`:                 1,
			`samsa_consumer_commit_errors_total{group="mail"}`:              0,
			`samsa_consumer_lag_records{group="mail",topic="orders"}`:       7,
			`samsa_cluster_under_replicated_partitions`:                     0,
		} {
			require.Contains(t, got, name)
			require.Equal(t, want, got[name], name)
		}
		require.InDelta(t, 600, got[`samsa_consumer_lag_seconds{group="mail",topic="orders"}`], 1)
		for _, listed := range [][]string{nil, {"mail"}} {
			all := scrapeMetrics(t, ops.Metrics(ops.MetricsConfig{Broker: broker, Groups: listed, AllGroups: true}))
			require.Equal(t, 7.0, all[`samsa_consumer_lag_records{group="mail",topic="orders"}`])
			require.Equal(t, 1.0, all[`samsa_consumer_lag_known{group="mail"}`])
		}
		leader, err := cluster.Leader(ctx, "orders", 0)
		require.NoError(t, err)
		leaderMetrics := scrapeMetrics(t, ops.Metrics(ops.MetricsConfig{Broker: cluster.Broker(leader)}))
		require.Equal(t, 10.0, leaderMetrics[`samsa_broker_produced_records_total{topic="orders"}`])
		require.Positive(t, leaderMetrics["samsa_broker_flush_duration_seconds_count"])
		require.Positive(t, leaderMetrics[`samsa_broker_read_bytes_total{topic="orders"}`])

		// Counters survive closing the producer and the consumer.
		require.NoError(t, producer.Close())
		require.NoError(t, consumer.Close())
		closed := scrapeMetrics(t, metrics)
		for _, name := range []string{`samsa_producer_records_total{topic="orders"}`, `samsa_consumer_records_total{group="mail",topic="orders"}`} {
			require.Equal(t, got[name], closed[name], name)
		}

		// Two of the three brokers crash, so the cluster loses its quorum.
		require.NoError(t, cluster.Kill(2))
		require.NoError(t, cluster.Kill(3))
		time.Sleep(time.Minute)
		begun := time.Now()
		lost := scrapeMetrics(t, metrics)
		require.LessOrEqual(t, time.Since(begun), 5*time.Second)
		require.Zero(t, lost["samsa_cluster_has_controller"])
		require.Equal(t, 2.0, lost[`samsa_cluster_brokers{state="fenced"}`])
	})
}

func TestMetricsAreServedAfterBrokerCloses(t *testing.T) {
	broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true})
	require.NoError(t, err)
	require.NoError(t, broker.Close())
	require.Contains(t, scrapeMetrics(t, ops.Metrics(ops.MetricsConfig{Broker: broker, Groups: []string{"mail"}})), "samsa_cluster_has_controller")
}

// Compaction has removed the record at the group's committed offset. The age must come from the
// next remaining record.
func TestLagAgeSkipsCompactedRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, client := t.Context(), samsatest.Start(t, 1).Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "seats", Compact: true, SegmentBytes: 1 << 20}))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		send := func() {
			for range 30 {
				_, err := producer.Send(ctx, samsa.Record{Topic: "seats", Key: []byte("12A"), Value: make([]byte, 100_000)})
				require.NoError(t, err)
			}
		}
		send()
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "mail", Topics: []string{"seats"}})
		require.NoError(t, err)
		for range consumer.Records(ctx) {
			break
		}
		lag := func() float64 {
			return scrapeMetrics(t, ops.Metrics(ops.MetricsConfig{Client: client, Groups: []string{"mail"}}))[`samsa_consumer_lag_seconds{group="mail",topic="seats"}`]
		}
		time.Sleep(time.Minute)
		require.InDelta(t, 60, lag(), 1)
		time.Sleep(time.Hour)
		send()
		time.Sleep(20 * time.Minute)
		require.InDelta(t, 1200, lag(), 1)
	})
}

// The first 200 topics get a time series each, and the remaining ones share the label "_other".
func TestMetricsLimitTopicLabelCardinality(t *testing.T) {
	sample.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		client := samsatest.Start(t, 1).Client()
		cfg := samsa.ConsumerConfig{Group: "mail"}
		for i := range 205 {
			cfg.Topics = append(cfg.Topics, fmt.Sprintf("orders-%03d", i))
			require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: cfg.Topics[i]}))
		}
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		for _, topic := range cfg.Topics {
			_, err := producer.Send(t.Context(), samsa.Record{Topic: topic})
			require.NoError(t, err)
		}
		consumer, err := client.NewConsumer(cfg)
		require.NoError(t, err)
		for _, err := range consumer.Records(t.Context()) {
			require.NoError(t, err)
			break
		}
		got := scrapeMetrics(t, ops.Metrics(ops.MetricsConfig{Client: client, Groups: []string{"mail"}}))
		require.Equal(t, 1.0, got[`samsa_consumer_lag_records{group="mail",topic="orders-199"}`])
		require.Equal(t, 5.0, got[`samsa_consumer_lag_records{group="mail",topic="_other"}`])
		sent := 0
		for name := range got {
			if strings.HasPrefix(name, "samsa_producer_records_total") {
				sent++
			}
		}
		require.Equal(t, 201, sent)
		require.Equal(t, 5.0, got[`samsa_producer_records_total{topic="_other"}`])
	})
}

func TestMetricsRequireBrokerOrClient(t *testing.T) {
	resp := serveGET(ops.Metrics(ops.MetricsConfig{}))
	require.Equal(t, http.StatusInternalServerError, resp.Code)
	require.Contains(t, resp.Body.String(), "set one of them")
}

func TestMetricsReportDiskUsage(t *testing.T) {
	broker, err := samsa.Open(t.Context(), samsa.Config{Dir: t.TempDir()})
	require.NoError(t, err)
	defer func() { require.NoError(t, broker.Close()) }()
	client := broker.Client()
	require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders"}))
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	_, err = producer.Send(t.Context(), samsa.Record{Topic: "orders", Value: make([]byte, 1000)})
	require.NoError(t, err)
	metrics := ops.Metrics(ops.MetricsConfig{Broker: broker})
	require.Eventually(t, func() bool { return scrapeMetrics(t, metrics)["samsa_broker_log_bytes"] > 1000 }, 10*time.Second, time.Millisecond)
	require.Greater(t, scrapeMetrics(t, metrics)["samsa_broker_disk_free_bytes"], 1e6)
	require.EqualValues(t, 1, scrapeMetrics(t, metrics)[`samsa_broker_limit_used{limit="partitions"}`])
}

// docs/reference/metrics.md must list exactly the metrics that this package exports.
func TestDocsListAllMetrics(t *testing.T) {
	var source []byte
	for _, file := range []string{"metrics.go", "lag.go", "handler_metrics.go"} {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		source = append(source, text...)
	}
	page, err := os.ReadFile("../../docs/reference/metrics.md")
	require.NoError(t, err)
	names := func(pattern string, text []byte) []string {
		var all []string
		for _, found := range regexp.MustCompile(pattern).FindAllSubmatch(text, -1) {
			all = append(all, string(found[1]))
		}
		slices.Sort(all)
		return all
	}
	require.Equal(t, names(`"(samsa_\w+)"`, source), names("(?m)^\\| `(samsa_\\w+)` \\| (?:gauge|counter|histogram)", page))
}
