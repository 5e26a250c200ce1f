package ops

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
	"github.com/samsalog/samsa/service/internal/scheduler"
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
	// cluster metrics, the health check and the lag.
	//
	// Nil means Broker.Client().
	Client *samsa.Client

	// Groups lists the consumer groups whose lag is exported. Every scrape queries the cluster for
	// the lag, so it is enough to list each group in one process.
	Groups []string

	// AllGroups also exports the lag of every group that Groups does not list. It comes from the
	// health check, so it costs no further requests, but may be 30 s old; see [health.Monitor].
	AllGroups bool

	// Handlers supplies the handler metrics. Use the same Stats as in [handle.Config].
	//
	// Nil omits the handler metrics.
	Handlers *handle.Stats
}

// Metrics returns a handler that serves metrics in the Prometheus text format. They are listed in
// docs/reference/metrics.md.
//
// A scrape normally takes a few milliseconds, but may take 5 s while partitions have no leader, or
// half of the scrape timeout that Prometheus announces if that is less. If a group's lag cannot be
// determined in that time, it is omitted, samsa_consumer_lag_known is 0, and a comment line gives
// the reason. The health metrics come from a [health.Monitor], and cover all groups.
//
// If a health check is slow, as in a large cluster or during an outage, scrapes reuse its result for up to 30 s. The
// sizes of logs and disks are measured in the background, so they do not change while a disk hangs. A client drops the
// series of a deleted group one to two hours after it next creates a group consumer or sees the metadata change.
//
// # Lag
//
// A stopped group's lag includes added partitions, those whose offset was deleted, and the new topics of its names and
// patterns, even those that its members may not read. New topics do not count on Apache Kafka, or for the pattern of a
// Kafka client with the classic protocol. A Kafka consumer that assigns itself partitions has lag only where it has
// committed.
//
// Markers and aborted records count only if they follow an unread record, so the lag is an upper bound, and 0 once
// everything is read. The counters of produced and consumed records never include markers.
//
// The gap that a restore leaves in the offsets counts only if the client lacks OpRead on the topic, if the read times
// out, or if the gap has fewer than 100,000 offsets, or fewer than the records around it.
func Metrics(cfg MetricsConfig) http.Handler {
	if cfg.Client == nil && cfg.Broker != nil {
		cfg.Client = cfg.Broker.Client()
	}
	cfg.Groups = slices.Clone(cfg.Groups)
	return metricsHandler{cfg, health.NewMonitor(health.Config{Client: cfg.Client, Timeout: healthCheckTimeout})}
}

type metricsHandler struct {
	MetricsConfig
	monitor *health.Monitor
}

func (m metricsHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if m.Client == nil {
		http.Error(w, "ops: MetricsConfig has neither Broker nor Client; set one of them", http.StatusInternalServerError)
		return
	}
	ctx, cancel := context.WithTimeout(cluster.WithoutRecoveryWait(r.Context()), scrapeTimeout(r))
	defer cancel()
	var lags []groupLag
	var errs []error
	var report health.Report
	var stats samsa.ClientStats
	var wg sync.WaitGroup // during an outage, each of these calls waits
	wg.Go(func() { lags, errs = fetchLags(ctx, m.Client, m.Groups) })
	wg.Go(func() { report = m.monitor.Report(ctx) })
	wg.Go(func() { stats = m.Client.Stats() })
	info := m.Client.Cluster()
	wg.Wait()

	var out promWriter
	out.writeHealthMetrics(report)
	out.writeBackupMetrics(report.Backups)
	out.writeOutboxMetrics(report.Outboxes)
	out.writeTransactionMetrics(report)
	out.writeServiceLimitMetrics(report.ServiceLimits)
	out.writeClusterMetrics(info)
	if m.Broker != nil {
		out.writeBrokerMetrics(m.Broker.Stats())
		out.writeLimitMetrics(m.Broker.Limits())
	}
	out.writeProducerMetrics(stats)
	out.writeConsumerMetrics(stats)
	out.writeJobMetrics(scheduler.Repeats(m.Client))
	if m.Handlers != nil {
		out.writeHandlerMetrics(m.Handlers.Topics())
	}
	groups := slices.Clone(m.Groups)
	for _, g := range report.Groups {
		if m.AllGroups && !slices.Contains(m.Groups, g.Name) {
			known, err := checkedLags(g)
			groups, lags, errs = append(groups, g.Name), append(lags, known...), append(errs, err)
		}
	}
	out.writeLagMetrics(groups, lags, errs)
	w.Header().Set("Content-Type", promContentType)
	_, _ = w.Write([]byte(out.String())) // the client may have disconnected
}

const (
	metricTypeCounter = "counter"
	metricTypeGauge   = "gauge"
)

func (w *promWriter) writeHealthMetrics(r health.Report) {
	var problems []metricSample
	for _, kind := range health.Kinds() {
		problems = append(problems, metricSample{float64(r.Count(kind)), []string{"kind", string(kind), "severity", kind.Severity().String()}})
	}
	w.writeMetric("samsa_health_problems", metricTypeGauge, "Problems by kind. The command samsa status shows their remedies.", problems)
	w.writeMetric("samsa_health_tolerated_broker_failures", metricTypeGauge, "Brokers that may stop now while all writes still succeed.", unlabeledSample(float64(r.Tolerance.Brokers)))
	w.writeMetric("samsa_health_tolerated_disk_losses", metricTypeGauge, "Disks that may be lost now without losing a committed record.", unlabeledSample(float64(r.Tolerance.Disks)))
}

func (w *promWriter) writeBackupMetrics(backups []health.Backup) {
	var ages, stale []metricSample
	for _, b := range backups {
		labels := []string{"archive", b.Archive}
		stale = append(stale, metricSample{boolToFloat(b.Stale), labels})
		if b.Complete {
			ages = append(ages, metricSample{b.Age.Seconds(), labels})
		}
	}
	w.writeMetric("samsa_backup_age_seconds", metricTypeGauge, "Time since an archive last held everything.", ages)
	w.writeMetric("samsa_backup_stale", metricTypeGauge, "1 if a continuous backup is failing, is behind or has stopped, 0 if not.", stale)
}

func (w *promWriter) writeOutboxMetrics(outboxes []health.Outbox) {
	var rows, ages []metricSample
	for _, o := range outboxes {
		labels := []string{"outbox", o.Name}
		rows = append(rows, metricSample{float64(o.Rows), labels})
		ages = append(ages, metricSample{o.Age.Seconds(), labels})
	}
	w.writeMetric("samsa_outbox_unpublished_rows", metricTypeGauge, "Rows of a SQL outbox that wait for its relay.", rows)
	w.writeMetric("samsa_outbox_oldest_seconds", metricTypeGauge, "Age of the oldest such row, or 0.", ages)
}

func (w *promWriter) writeTransactionMetrics(r health.Report) {
	if r.TransactionsError != "" {
		w.writeComment("No transaction metrics: " + r.TransactionsError)
		return
	}
	var oldest time.Duration
	if len(r.Transactions) > 0 {
		oldest = r.Transactions[0].Age
	}
	w.writeMetric("samsa_transactions_open", metricTypeGauge, "Transactions that are open, or whose markers are being written.", unlabeledSample(float64(len(r.Transactions))))
	w.writeMetric("samsa_transactions_oldest_seconds", metricTypeGauge, "Age of the oldest such transaction, or 0.", unlabeledSample(oldest.Seconds()))
}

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

func limitSamples(all []samsa.LimitStatus) (used, maxima []metricSample) {
	for _, l := range all {
		labels := []string{"limit", l.Name}
		used = append(used, metricSample{float64(l.Used), labels})
		if l.Max >= 0 {
			maxima = append(maxima, metricSample{float64(l.Max), labels})
		}
	}
	return used, maxima
}

func (w *promWriter) writeServiceLimitMetrics(all []samsa.LimitStatus) {
	used, maxima := limitSamples(all)
	w.writeMetric("samsa_service_limit_used", metricTypeGauge, "Usage of a limit in the instance that is nearest to it.", used)
	w.writeMetric("samsa_service_limit_max", metricTypeGauge, "Usage beyond which that instance admits no new job IDs or keys.", maxima)
}

func (w *promWriter) writeLimitMetrics(all []samsa.LimitStatus) {
	used, maxima := limitSamples(all)
	w.writeMetric("samsa_broker_limit_used", metricTypeGauge, "This broker's usage of a limit.", used)
	w.writeMetric("samsa_broker_limit_max", metricTypeGauge, "Usage beyond which this broker refuses requests.", maxima)
}

func (w *promWriter) writeBrokerMetrics(s samsa.Stats) {
	w.writeMetric("samsa_broker_replicas", metricTypeGauge, "Partitions of which this broker has a copy.", unlabeledSample(float64(s.Replicas)))
	w.writeMetric("samsa_broker_leaders", metricTypeGauge, "Partitions that this broker leads.", unlabeledSample(float64(s.Leading)))
	if s.Disk != nil {
		w.writeMetric("samsa_broker_log_bytes", metricTypeGauge, "Bytes of all records that this broker keeps.", unlabeledSample(float64(s.Disk.Logs)))
	}
	if s.Disk != nil && s.Disk.FreeKnown {
		w.writeMetric("samsa_broker_disk_free_bytes", metricTypeGauge, "Bytes that this broker can still write to its disk.", unlabeledSample(float64(s.Disk.Free)))
	}
	if s.Disk != nil && s.Disk.Total > 0 {
		w.writeMetric("samsa_broker_disk_total_bytes", metricTypeGauge, "Size of this broker's disk.", unlabeledSample(float64(s.Disk.Total)))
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

func (w *promWriter) writeJobMetrics(repeats map[string]int64) {
	var samples []metricSample
	for _, topic := range slices.Sorted(maps.Keys(repeats)) {
		samples = append(samples, metricSample{float64(repeats[topic]), []string{"topic", topic}})
	}
	w.writeMetric("samsa_job_repeats_total", metricTypeCounter, "Jobs that this program has dropped, because their ID was in use.", samples)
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

const (
	// maxScrapeTime is how long a scrape waits for the cluster. It is shorter than the default scrape
	// timeout of Prometheus.
	maxScrapeTime = 5 * time.Second
	// healthCheckTimeout is shorter still, so that the monitor can reuse a check that timed out.
	healthCheckTimeout = 4 * time.Second
)

// scrapeTimeout returns how long a scrape may wait for the cluster. A response that comes after
// the scraper's own timeout would lose all metrics.
func scrapeTimeout(r *http.Request) time.Duration {
	seconds, err := strconv.ParseFloat(r.Header.Get("X-Prometheus-Scrape-Timeout-Seconds"), 64)
	if err == nil && seconds > 0 && seconds/2 < maxScrapeTime.Seconds() {
		return time.Duration(seconds / 2 * float64(time.Second))
	}
	return maxScrapeTime
}
