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
//	samsa.cluster.has_controller              1 if the cluster has a controller, otherwise 0
//	samsa.cluster.offline_partitions          partitions without a leader
//	samsa.cluster.below_min_isr_partitions    partitions that reject writes with AcksAll
//	samsa.cluster.under_replicated_partitions partitions with an out-of-sync replica
//
// Every collection queries the cluster for the lag, waiting for at most 5 s, so it is enough to
// list each group in one process. For broker metrics, see package service/ops.
//
// Unregister the result before closing the client.
func Metrics(meter metric.Meter, client *samsa.Client, groups ...string) (metric.Registration, error) {
	m := clientMetrics{client: client, groups: slices.Clone(groups)}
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
	m.lag = gauge("samsa.consumer.lag.records", "{record}", "Records that a group has still to read.")
	m.lagAge, err = meter.Float64ObservableGauge("samsa.consumer.lag.age", metric.WithUnit("s"), metric.WithDescription("Age of the oldest record that a group has still to read."))
	errs = append(errs, err)
	m.hasController = gauge("samsa.cluster.has_controller", "", "1 if the cluster has a controller, 0 if not.")
	m.offlinePartitions = gauge("samsa.cluster.offline_partitions", "{partition}", "Partitions without a leader.")
	m.partitionsBelowMinISR = gauge("samsa.cluster.below_min_isr_partitions", "{partition}", "Partitions that refuse writes with AcksAll.")
	m.underReplicatedPartitions = gauge("samsa.cluster.under_replicated_partitions", "{partition}", "Partitions with a replica that is not in sync.")
	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("otel: %w", err)
	}
	return meter.RegisterCallback(m.observe, m.sentRecords, m.consumedRecords, m.sentBytes, m.bufferedBytes, m.rebalances, m.commitErrors,
		m.lag, m.lagAge, m.hasController, m.offlinePartitions, m.partitionsBelowMinISR, m.underReplicatedPartitions)
}

type clientMetrics struct {
	client *samsa.Client
	groups []string // groups whose lag is reported

	sentRecords, consumedRecords, sentBytes, rebalances, commitErrors                                      metric.Int64ObservableCounter
	bufferedBytes, lag, hasController, offlinePartitions, partitionsBelowMinISR, underReplicatedPartitions metric.Int64ObservableGauge
	lagAge                                                                                                 metric.Float64ObservableGauge
}

// observe reports all metrics. It returns an error if the lag of a group could not be determined.
func (m *clientMetrics) observe(ctx context.Context, o metric.Observer) error {
	stats := m.client.Stats()
	m.observeProducers(o, stats)
	m.observeConsumers(o, stats)
	info := m.client.Cluster()
	hasController := int64(0)
	if info.Controller != 0 {
		hasController = 1
	}
	o.ObserveInt64(m.hasController, hasController)
	o.ObserveInt64(m.offlinePartitions, int64(len(info.Offline)))
	o.ObserveInt64(m.partitionsBelowMinISR, int64(len(info.BelowMinISR)))
	o.ObserveInt64(m.underReplicatedPartitions, int64(len(info.UnderReplicated)))
	return m.observeLag(ctx, o)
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

// lagFetchTimeout is how long a collection waits for the lag of the groups.
const lagFetchTimeout = 5 * time.Second

// observeLag reports the lag of each group by topic. Groups that do not exist are skipped without
// an error.
func (m *clientMetrics) observeLag(ctx context.Context, o metric.Observer) error {
	ctx, cancel := context.WithTimeout(ctx, lagFetchTimeout)
	defer cancel()
	found, errs := make([][]handle.Lag, len(m.groups)), make([]error, len(m.groups))
	var wg sync.WaitGroup
	for i, name := range m.groups {
		wg.Go(func() {
			info, err := m.client.Group(name).Info(ctx)
			if err == nil {
				found[i], err = handle.LagOf(ctx, m.client, info)
			}
			if !errors.Is(err, samsa.ErrUnknownGroup) {
				errs[i] = err
			}
		})
	}
	wg.Wait()
	for i, lags := range found {
		for _, l := range lags {
			attrs := metric.WithAttributes(groupAttribute(m.groups[i]), semconv.MessagingDestinationName(l.Topic))
			o.ObserveInt64(m.lag, int64(l.Records), attrs)
			o.ObserveFloat64(m.lagAge, l.Age.Seconds(), attrs)
		}
	}
	return errors.Join(errs...)
}
