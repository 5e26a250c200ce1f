package ops

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

// MetricsConfig selects the metrics that [Metrics] exports. At least one of Broker and Client must
// be set.
type MetricsConfig struct {
	// Broker is the broker embedded in this process. Its storage and throughput metrics are
	// exported.
	//
	// Nil omits the broker metrics.
	Broker *samsa.Broker

	// Client is the client whose producer and consumer metrics are exported. It also supplies the
	// cluster metrics and the lag.
	//
	// Nil means Broker.Client().
	Client *samsa.Client

	// Groups lists the consumer groups whose lag is exported. Every scrape queries the cluster for
	// the lag, so it is enough to list each group in one process.
	Groups []string

	// Handlers supplies the handler metrics. Use the same Stats as in [handle.Config].
	//
	// Nil omits the handler metrics.
	Handlers *handle.Stats
}

// Metrics returns a handler that serves metrics in the Prometheus text format. They are listed in
// docs/metrics.md.
//
// A scrape normally takes a few milliseconds, but may take 5 s while partitions have no leader. If
// a group's lag cannot be determined in that time, it is omitted and a comment line gives the
// reason.
func Metrics(cfg MetricsConfig) http.Handler {
	if cfg.Client == nil && cfg.Broker != nil {
		cfg.Client = cfg.Broker.Client()
	}
	cfg.Groups = slices.Clone(cfg.Groups)
	return metricsHandler(cfg)
}

type metricsHandler MetricsConfig

func (m metricsHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if m.Client == nil {
		http.Error(w, "ops: MetricsConfig has neither Broker nor Client; set one of them", http.StatusInternalServerError)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), lagFetchTimeout)
	defer cancel()
	var lags []groupLag
	var errs []error
	var wg sync.WaitGroup
	wg.Go(func() { lags, errs = fetchLags(ctx, m.Client, m.Groups) })

	var out promWriter
	out.writeClusterMetrics(m.Client.Cluster())
	if m.Broker != nil {
		out.writeBrokerMetrics(m.Broker.Stats())
	}
	stats := m.Client.Stats()
	out.writeProducerMetrics(stats)
	out.writeConsumerMetrics(stats)
	if m.Handlers != nil {
		out.writeHandlerMetrics(m.Handlers.Topics())
	}
	wg.Wait()
	out.writeLagMetrics(lags, errs)
	w.Header().Set("Content-Type", promContentType)
	_, _ = w.Write([]byte(out.String())) // the client may have disconnected
}

const (
	metricTypeCounter = "counter"
	metricTypeGauge   = "gauge"
)

func (w *promWriter) writeClusterMetrics(info samsa.ClusterInfo) {
	w.writeMetric("samsa_cluster_has_controller", metricTypeGauge, "1 if the cluster has a controller, 0 if not.", unlabeledSample(boolToFloat(info.Controller != 0)))
	w.writeMetric("samsa_cluster_offline_partitions", metricTypeGauge, "Partitions without a leader.", unlabeledSample(float64(len(info.Offline))))
	w.writeMetric("samsa_cluster_below_min_isr_partitions", metricTypeGauge, "Partitions that refuse writes with AcksAll.", unlabeledSample(float64(len(info.BelowMinISR))))
	w.writeMetric("samsa_cluster_under_replicated_partitions", metricTypeGauge, "Partitions with a replica that is not in sync.", unlabeledSample(float64(len(info.UnderReplicated))))
	var live, fenced, full float64
	for _, b := range info.Brokers {
		switch {
		case b.Fenced || b.Silent:
			fenced++
		case b.Full:
			full++
		default:
			live++
		}
	}
	w.writeMetric("samsa_cluster_brokers", metricTypeGauge, "Brokers by state. A broker that does not answer counts as fenced.", []metricSample{
		{live, []string{"state", "live"}}, {fenced, []string{"state", "fenced"}}, {full, []string{"state", "full"}},
	})
}

func boolToFloat(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func (w *promWriter) writeBrokerMetrics(s samsa.Stats) {
	w.writeMetric("samsa_broker_replicas", metricTypeGauge, "Partitions of which this broker has a copy.", unlabeledSample(float64(s.Replicas)))
	w.writeMetric("samsa_broker_leaders", metricTypeGauge, "Partitions that this broker leads.", unlabeledSample(float64(s.Leading)))
	if s.Disk != nil {
		w.writeMetric("samsa_broker_log_bytes", metricTypeGauge, "Bytes of all records that this broker keeps.", unlabeledSample(float64(s.Disk.Logs)))
	}
	if s.Disk != nil && s.Disk.Free > 0 {
		w.writeMetric("samsa_broker_disk_free_bytes", metricTypeGauge, "Bytes that this broker can still write to its disk.", unlabeledSample(float64(s.Disk.Free)))
	}
	if s.Work == nil {
		return
	}
	var records, bytes, read []metricSample
	for _, topic := range s.Work.Topics {
		labels := []string{"topic", topic.Topic}
		records = append(records, metricSample{float64(topic.Records), labels})
		bytes = append(bytes, metricSample{float64(topic.Bytes), labels})
		read = append(read, metricSample{float64(topic.Read), labels})
	}
	w.writeMetric("samsa_broker_produced_records_total", metricTypeCounter, "Records that this broker has appended as leader.", records)
	w.writeMetric("samsa_broker_produced_bytes_total", metricTypeCounter, "Bytes that this broker has appended as leader.", bytes)
	w.writeMetric("samsa_broker_read_bytes_total", metricTypeCounter, "Bytes that consumers have read from this broker.", read)
	w.writeHistogram("samsa_broker_produce_duration_seconds", "How long batches took to be as safe as their producer asked.", &s.Work.Produced)
	w.writeHistogram("samsa_broker_flush_duration_seconds", "How long the disk took to flush a partition.", &s.Work.Flushed)
}

func (w *promWriter) writeProducerMetrics(s samsa.ClientStats) {
	w.writeMetric("samsa_producer_buffered_bytes", metricTypeGauge, "Records that wait to be sent or acknowledged.", unlabeledSample(float64(s.Buffered)))
	if s.Sent == nil {
		return
	}
	var records, bytes, errors []metricSample
	for _, topic := range s.Sent.Topics {
		labels := []string{"topic", topic.Topic}
		records = append(records, metricSample{float64(topic.Records), labels})
		bytes = append(bytes, metricSample{float64(topic.Bytes), labels})
		errors = append(errors,
			metricSample{float64(topic.Failed), []string{"topic", topic.Topic, "outcome", "failed"}},
			metricSample{float64(topic.Unknown), []string{"topic", topic.Topic, "outcome", "unknown"}})
	}
	w.writeMetric("samsa_producer_records_total", metricTypeCounter, "Acknowledged records.", records)
	w.writeMetric("samsa_producer_bytes_total", metricTypeCounter, "Bytes of acknowledged batches, after compression.", bytes)
	w.writeMetric("samsa_producer_errors_total", metricTypeCounter, "Records without an acknowledgement: failed ones are not in the log, unknown ones may be.", errors)
	w.writeHistogram("samsa_producer_send_duration_seconds", "How long batches took, from their first record to their result.", &s.Sent.Took)
}

func (w *promWriter) writeConsumerMetrics(s samsa.ClientStats) {
	if s.Read == nil {
		return
	}
	var records, rebalances, commits []metricSample
	for _, topic := range s.Read.Topics {
		records = append(records, metricSample{float64(topic.Records), []string{"group", topic.Group, "topic", topic.Topic}})
	}
	for _, group := range s.Read.Groups {
		labels := []string{"group", group.Group}
		rebalances = append(rebalances, metricSample{float64(group.Rebalances), labels})
		commits = append(commits, metricSample{float64(group.CommitErrors), labels})
	}
	w.writeMetric("samsa_consumer_records_total", metricTypeCounter, "Records that consumers have received.", records)
	w.writeMetric("samsa_consumer_rebalances_total", metricTypeCounter, "How often partitions were assigned to a consumer, revoked or lost.", rebalances)
	w.writeMetric("samsa_consumer_commit_errors_total", metricTypeCounter, "Commits that have failed for good.", commits)
}

// lagFetchTimeout is how long a scrape waits for the lag of the groups. It is shorter than the
// default scrape timeout of Prometheus.
const lagFetchTimeout = 5 * time.Second
