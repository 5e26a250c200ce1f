package otel

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	semconv "go.opentelemetry.io/otel/semconv/v1.45.0"
	"go.opentelemetry.io/otel/semconv/v1.45.0/messagingconv"
)

// Metrics registers observable metrics for a client, its cluster, and the lag of the given consumer
// groups:
//
//	messaging.client.sent.messages            records sent; error.type is "failed" or "unknown" if unacknowledged
//	messaging.client.consumed.messages        records received by consumers
//	samsa.producer.bytes                      bytes of acknowledged batches, after compression
//	samsa.producer.buffered.bytes             bytes waiting to be sent or acknowledged
//	samsa.consumer.rebalances                 changes of the consumers' assignments
//	samsa.consumer.commit_errors              commits that failed permanently
//	samsa.consumer.lag.records                records that a group has yet to consume
//	samsa.consumer.lag.age                    age of the oldest such record in seconds
//	samsa.consumer.lag.known                  1 if a group's lag is known for all its topics, otherwise 0
//	samsa.health.problems                     problems of package health, by kind and severity
//	samsa.health.tolerated_broker_failures    brokers that may stop while all writes still succeed
//	samsa.health.tolerated_disk_losses        disks that may be lost without losing a committed record
//	samsa.backup.age                          seconds since an archive last held everything; omitted until it has
//	samsa.backup.stale                        1 if a continuous backup is failing, is behind or has stopped, otherwise 0
//	samsa.transactions.open                   transactions that are open, or whose markers are being written
//	samsa.transactions.oldest.age             age of the oldest such transaction in seconds, or 0
//	samsa.cluster.has_controller              1 if the cluster has a controller, otherwise 0
//	samsa.cluster.offline_partitions          partitions without a leader
//	samsa.cluster.below_min_isr_partitions    partitions that reject writes with AcksAll
//	samsa.cluster.under_replicated_partitions partitions with an out-of-sync replica
//
// Every collection queries the cluster for the lag, so it is enough to list each group in one
// process. It waits for at most 5 s, or half of the collection's timeout. A lag that is unknown is
// omitted, and the reason goes to OpenTelemetry's error handler. The collection itself never fails.
// For broker metrics, see package service/ops.
//
// Unregister the result before closing the client.
func Metrics(meter metric.Meter, client *samsa.Client, groups ...string) (metric.Registration, error) {
	m := clientMetrics{client: client, groups: slices.Clone(groups), monitor: health.NewMonitor(health.Config{Client: client, Timeout: healthCheckTimeout})}
	var errs []error
	counter := func(name, unit, text string) metric.Int64ObservableCounter {
		c, err := meter.Int64ObservableCounter(name, metric.WithUnit(unit), metric.WithDescription(text))
		errs = append(errs, err)
		return c
	}
	gauge := func(name, unit, text string) metric.Int64ObservableGauge {
		g, err := meter.Int64ObservableGauge(name, metric.WithUnit(unit), metric.WithDescription(text))
		errs = append(errs, err)
		return g
	}
	sent, err := messagingconv.NewClientSentMessagesObservable(meter)
	errs = append(errs, err)
	consumed, err := messagingconv.NewClientConsumedMessagesObservable(meter)
	errs = append(errs, err)
	m.sentRecords, m.consumedRecords = sent.Inst(), consumed.Inst()
	m.sentBytes = counter("samsa.producer.bytes", "By", "Bytes of acknowledged batches, after compression.")
	m.bufferedBytes = gauge("samsa.producer.buffered.bytes", "By", "Records that wait to be sent or acknowledged.")
	m.rebalances = counter("samsa.consumer.rebalances", "{rebalance}", "How often partitions were assigned to a consumer, revoked or lost.")
	m.commitErrors = counter("samsa.consumer.commit_errors", "{error}", "Commits that have failed for good.")
	m.lag = gauge("samsa.consumer.lag.records", "{record}", "Records that a group has still to read. With transactions or compaction, an upper bound.")
	m.lagAge, err = meter.Float64ObservableGauge("samsa.consumer.lag.age", metric.WithUnit("s"), metric.WithDescription("Age of the oldest record that a group has still to read."))
	errs = append(errs, err)
	m.lagKnown = gauge("samsa.consumer.lag.known", "", "1 if the lag of a group is known for all its topics, 0 if not.")
	m.problems = gauge("samsa.health.problems", "{problem}", "Problems by kind. The command samsa status shows their remedies.")
	m.toleratedBrokerFailures = gauge("samsa.health.tolerated_broker_failures", "{broker}", "Brokers that may stop now while all writes still succeed.")
	m.toleratedDiskLosses = gauge("samsa.health.tolerated_disk_losses", "{disk}", "Disks that may be lost now without losing a committed record.")
	m.backupAge, err = meter.Float64ObservableGauge("samsa.backup.age", metric.WithUnit("s"), metric.WithDescription("Time since an archive last held everything."))
	errs = append(errs, err)
	m.backupStale = gauge("samsa.backup.stale", "", "1 if a continuous backup is failing, is behind or has stopped, 0 if not.")
	m.openTransactions = gauge("samsa.transactions.open", "{transaction}", "Transactions that are open, or whose markers are being written.")
	m.oldestTransactionAge, err = meter.Float64ObservableGauge("samsa.transactions.oldest.age", metric.WithUnit("s"), metric.WithDescription("Age of the oldest open transaction, or 0."))
	errs = append(errs, err)
	m.hasController = gauge("samsa.cluster.has_controller", "", "1 if the cluster has a controller, 0 if not.")
	m.offlinePartitions = gauge("samsa.cluster.offline_partitions", "{partition}", "Partitions without a leader.")
	m.partitionsBelowMinISR = gauge("samsa.cluster.below_min_isr_partitions", "{partition}", "Partitions that refuse writes with AcksAll.")
	m.underReplicatedPartitions = gauge("samsa.cluster.under_replicated_partitions", "{partition}", "Partitions with a replica that is not in sync.")
	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("otel: %w", err)
	}
	return meter.RegisterCallback(m.observe, m.sentRecords, m.consumedRecords, m.sentBytes, m.bufferedBytes, m.rebalances, m.commitErrors,
		m.lag, m.lagAge, m.hasController, m.offlinePartitions, m.partitionsBelowMinISR, m.underReplicatedPartitions,
		m.lagKnown, m.problems, m.toleratedBrokerFailures, m.toleratedDiskLosses, m.backupAge, m.backupStale, m.openTransactions, m.oldestTransactionAge)
}

type clientMetrics struct {
	client  *samsa.Client
	groups  []string // groups whose lag is reported
	monitor *health.Monitor

	sentRecords, consumedRecords, sentBytes, rebalances, commitErrors                                      metric.Int64ObservableCounter
	bufferedBytes, lag, hasController, offlinePartitions, partitionsBelowMinISR, underReplicatedPartitions metric.Int64ObservableGauge
	lagKnown, problems, toleratedBrokerFailures, toleratedDiskLosses, backupStale, openTransactions        metric.Int64ObservableGauge
	lagAge, backupAge, oldestTransactionAge                                                                metric.Float64ObservableGauge
}

// observe reports all metrics. It neither returns an error nor outlasts ctx, because either makes
// the SDK's periodic reader discard the whole collection, including the application's own metrics.
func (m *clientMetrics) observe(ctx context.Context, o metric.Observer) error {
	timeout := maxCollectionTime
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var stats samsa.ClientStats
	var info samsa.ClusterInfo
	var report health.Report
	var wg sync.WaitGroup // during an outage, each of these calls waits
	wg.Go(func() { stats = m.client.Stats() })
	wg.Go(func() { info = m.client.Cluster() })
	wg.Go(func() { report = m.monitor.Report(ctx) })
	m.observeLag(ctx, o)
	wg.Wait()
	m.observeProducers(o, stats)
	m.observeConsumers(o, stats)
	m.observeCluster(o, info)
	m.observeHealth(o, report)
	m.observeTransactions(o, report)
	return nil
}

func (m *clientMetrics) observeCluster(o metric.Observer, info samsa.ClusterInfo) {
	o.ObserveInt64(m.hasController, boolToInt(info.Controller != 0))
	o.ObserveInt64(m.offlinePartitions, int64(len(info.Offline)))
	o.ObserveInt64(m.partitionsBelowMinISR, int64(len(info.BelowMinISR)))
	o.ObserveInt64(m.underReplicatedPartitions, int64(len(info.UnderReplicated)))
}

func (m *clientMetrics) observeHealth(o metric.Observer, r health.Report) {
	for _, kind := range health.Kinds() {
		o.ObserveInt64(m.problems, int64(r.Count(kind)), metric.WithAttributes(attribute.String("kind", string(kind)), attribute.Stringer("severity", kind.Severity())))
	}
	o.ObserveInt64(m.toleratedBrokerFailures, int64(r.Tolerance.Brokers))
	o.ObserveInt64(m.toleratedDiskLosses, int64(r.Tolerance.Disks))
	for _, b := range r.Backups {
		attrs := metric.WithAttributes(attribute.String("archive", b.Archive))
		o.ObserveInt64(m.backupStale, boolToInt(b.Stale), attrs)
		if b.Complete {
			o.ObserveFloat64(m.backupAge, b.Age.Seconds(), attrs)
		}
	}
}

func (m *clientMetrics) observeTransactions(o metric.Observer, r health.Report) {
	if r.TransactionsError != "" {
		return
	}
	var oldest time.Duration
	if len(r.Transactions) > 0 {
		oldest = r.Transactions[0].Age
	}
	o.ObserveInt64(m.openTransactions, int64(len(r.Transactions)))
	o.ObserveFloat64(m.oldestTransactionAge, oldest.Seconds())
}

func boolToInt(b bool) int64 {
	if b {
		return 1
	}
	return 0
}

func (m *clientMetrics) observeProducers(o metric.Observer, stats samsa.ClientStats) {
	o.ObserveInt64(m.bufferedBytes, int64(stats.Buffered))
	if stats.Sent == nil {
		return
	}
	for _, t := range stats.Sent.Topics {
		topic := semconv.MessagingDestinationName(t.Topic)
		o.ObserveInt64(m.sentRecords, t.Records, operationAttributes("send", topic))
		o.ObserveInt64(m.sentRecords, t.Failed, operationAttributes("send", topic, errorTypeFailed))
		o.ObserveInt64(m.sentRecords, t.Unknown, operationAttributes("send", topic, errorTypeUnknown))
		o.ObserveInt64(m.sentBytes, t.Bytes, metric.WithAttributes(topic))
	}
}

func (m *clientMetrics) observeConsumers(o metric.Observer, stats samsa.ClientStats) {
	if stats.Read == nil {
		return
	}
	for _, t := range stats.Read.Topics {
		o.ObserveInt64(m.consumedRecords, t.Records, operationAttributes("receive", groupAttribute(t.Group), semconv.MessagingDestinationName(t.Topic)))
	}
	for _, g := range stats.Read.Groups {
		o.ObserveInt64(m.rebalances, g.Rebalances, metric.WithAttributes(groupAttribute(g.Group)))
		o.ObserveInt64(m.commitErrors, g.CommitErrors, metric.WithAttributes(groupAttribute(g.Group)))
	}
}

func groupAttribute(name string) attribute.KeyValue { return semconv.MessagingConsumerGroupName(name) }

// operationAttributes returns the given attributes plus those that the semantic conventions require
// for a messaging operation.
func operationAttributes(operation string, more ...attribute.KeyValue) metric.MeasurementOption {
	return metric.WithAttributes(append(more, semconv.MessagingSystemNameKey.String(messagingSystemName), semconv.MessagingOperationName(operation))...)
}

const (
	// maxCollectionTime is how long a collection waits for the cluster.
	maxCollectionTime = 5 * time.Second
	// healthCheckTimeout is shorter, so that the monitor can reuse a check that timed out.
	healthCheckTimeout = 4 * time.Second
)

// observeLag reports the lag of each group by topic, as far as it is known.
func (m *clientMetrics) observeLag(ctx context.Context, o metric.Observer) {
	found, errs := make([][]handle.Lag, len(m.groups)), make([]error, len(m.groups))
	var wg sync.WaitGroup
	for i, name := range m.groups {
		wg.Go(func() {
			var info samsa.GroupInfo
			if info, errs[i] = m.client.Group(name).Info(ctx); errs[i] == nil {
				found[i], errs[i] = handle.LagOf(ctx, m.client, info)
			}
		})
	}
	wg.Wait()
	for i, name := range m.groups {
		for _, l := range found[i] {
			if l.Incomplete {
				errs[i] = fmt.Errorf("a partition of topic %q has no working leader", l.Topic)
				continue
			}
			attrs := metric.WithAttributes(groupAttribute(name), semconv.MessagingDestinationName(l.Topic))
			o.ObserveInt64(m.lag, int64(l.Records), attrs)
			o.ObserveFloat64(m.lagAge, l.Age.Seconds(), attrs)
		}
		o.ObserveInt64(m.lagKnown, boolToInt(errs[i] == nil), metric.WithAttributes(groupAttribute(name)))
		if errs[i] != nil && !errors.Is(errs[i], samsa.ErrUnknownGroup) { // a group may not have started yet
			otel.Handle(fmt.Errorf("otel: lag of group %.32q: %w", name, errs[i]))
		}
	}
}
