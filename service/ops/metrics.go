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

// A MetricsConfig says what [Metrics] shows. It needs Broker, Client, or both.
type MetricsConfig struct {
	// Broker is the program's broker. Its numbers are shown, and those of the cluster.
	//
	// Nil means that the program has no broker.
	Broker *samsa.Broker

	// Client is the client whose producers and consumers are shown.
	//
	// Nil means the broker's own client.
	Client *samsa.Client

	// Groups are the consumer groups whose lag is shown. Each request asks the cluster for it. One
	// program is enough for each group.
	Groups []string

	// Handlers are those of the program: use the same Stats in [handle.Config].
	//
	// Nil means that there are none.
	Handlers *handle.Stats
}

// Metrics answers with numbers in the text format of Prometheus. The page docs/metrics.md lists them.
//
// A request takes a few milliseconds. While partitions have no leader, it may take 5 s. Then the lag of
// their groups is missing.
func Metrics(cfg MetricsConfig) http.Handler {
	if cfg.Client == nil && cfg.Broker != nil {
		cfg.Client = cfg.Broker.Client()
	}
	cfg.Groups = slices.Clone(cfg.Groups)
	return metrics(cfg)
}

type metrics MetricsConfig

func (m metrics) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if m.Client == nil {
		http.Error(w, "ops: MetricsConfig has neither Broker nor Client; set one of them", http.StatusInternalServerError)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), lagWithin)
	defer cancel()
	var lags []lag
	var errs []error
	var asking sync.WaitGroup
	asking.Go(func() { lags, errs = lagOf(ctx, m.Client, m.Groups) })

	var t text
	t.cluster(m.Client.Cluster())
	if m.Broker != nil {
		t.broker(m.Broker.Stats())
	}
	stats := m.Client.Stats()
	t.producers(stats)
	t.consumers(stats)
	if m.Handlers != nil {
		t.handlers(m.Handlers.Topics())
	}
	asking.Wait()
	t.lag(lags, errs)
	w.Header().Set("Content-Type", textType)
	_, _ = w.Write([]byte(t.String())) // the caller may have gone
}

const (
	counter = "counter"
	gauge   = "gauge"
)

func (t *text) cluster(info samsa.ClusterInfo) {
	t.add("samsa_cluster_has_controller", gauge, "1 if the cluster has a controller, 0 if not.", one(truth(info.Controller != 0)))
	t.add("samsa_cluster_offline_partitions", gauge, "Partitions without a leader.", one(float64(len(info.Offline))))
	t.add("samsa_cluster_below_min_isr_partitions", gauge, "Partitions that refuse writes with AcksAll.", one(float64(len(info.BelowMinISR))))
	t.add("samsa_cluster_under_replicated_partitions", gauge, "Partitions with a replica that is not in sync.", one(float64(len(info.UnderReplicated))))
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
	t.add("samsa_cluster_brokers", gauge, "Brokers by state. A broker that does not answer counts as fenced.", []sample{
		{live, []string{"state", "live"}}, {fenced, []string{"state", "fenced"}}, {full, []string{"state", "full"}},
	})
}

func truth(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func (t *text) broker(s samsa.Stats) {
	t.add("samsa_broker_replicas", gauge, "Partitions of which this broker has a copy.", one(float64(s.Replicas)))
	t.add("samsa_broker_leaders", gauge, "Partitions that this broker leads.", one(float64(s.Leading)))
	if s.Disk != nil {
		t.add("samsa_broker_log_bytes", gauge, "Bytes of all records that this broker keeps.", one(float64(s.Disk.Logs)))
	}
	if s.Disk != nil && s.Disk.Free > 0 {
		t.add("samsa_broker_disk_free_bytes", gauge, "Bytes that this broker can still write to its disk.", one(float64(s.Disk.Free)))
	}
	if s.Work == nil {
		return
	}
	var records, bytes, read []sample
	for _, topic := range s.Work.Topics {
		labels := []string{"topic", topic.Topic}
		records = append(records, sample{float64(topic.Records), labels})
		bytes = append(bytes, sample{float64(topic.Bytes), labels})
		read = append(read, sample{float64(topic.Read), labels})
	}
	t.add("samsa_broker_produced_records_total", counter, "Records that this broker has appended as leader.", records)
	t.add("samsa_broker_produced_bytes_total", counter, "Bytes that this broker has appended as leader.", bytes)
	t.add("samsa_broker_read_bytes_total", counter, "Bytes that consumers have read from this broker.", read)
	t.histogram("samsa_broker_produce_duration_seconds", "How long batches took to be as safe as their producer asked.", &s.Work.Produced)
	t.histogram("samsa_broker_flush_duration_seconds", "How long the disk took to flush a partition.", &s.Work.Flushed)
}

func (t *text) producers(s samsa.ClientStats) {
	t.add("samsa_producer_buffered_bytes", gauge, "Records that wait to be sent or acknowledged.", one(float64(s.Buffered)))
	if s.Sent == nil {
		return
	}
	var records, bytes, errors []sample
	for _, topic := range s.Sent.Topics {
		labels := []string{"topic", topic.Topic}
		records = append(records, sample{float64(topic.Records), labels})
		bytes = append(bytes, sample{float64(topic.Bytes), labels})
		errors = append(errors,
			sample{float64(topic.Failed), []string{"topic", topic.Topic, "outcome", "failed"}},
			sample{float64(topic.Unknown), []string{"topic", topic.Topic, "outcome", "unknown"}})
	}
	t.add("samsa_producer_records_total", counter, "Acknowledged records.", records)
	t.add("samsa_producer_bytes_total", counter, "Bytes of acknowledged batches, after compression.", bytes)
	t.add("samsa_producer_errors_total", counter, "Records without an acknowledgement: failed ones are not in the log, unknown ones may be.", errors)
	t.histogram("samsa_producer_send_duration_seconds", "How long batches took, from their first record to their result.", &s.Sent.Took)
}

func (t *text) consumers(s samsa.ClientStats) {
	if s.Read == nil {
		return
	}
	var records, rebalances, commits []sample
	for _, topic := range s.Read.Topics {
		records = append(records, sample{float64(topic.Records), []string{"group", topic.Group, "topic", topic.Topic}})
	}
	for _, group := range s.Read.Groups {
		labels := []string{"group", group.Group}
		rebalances = append(rebalances, sample{float64(group.Rebalances), labels})
		commits = append(commits, sample{float64(group.CommitErrors), labels})
	}
	t.add("samsa_consumer_records_total", counter, "Records that consumers have received.", records)
	t.add("samsa_consumer_rebalances_total", counter, "How often partitions were assigned to a consumer, revoked or lost.", rebalances)
	t.add("samsa_consumer_commit_errors_total", counter, "Commits that have failed for good.", commits)
}

// lagWithin is how long a request waits for the lag of groups. It is shorter than Prometheus waits by
// default.
const lagWithin = 5 * time.Second
