package otel

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	semconv "go.opentelemetry.io/otel/semconv/v1.45.0"
	"go.opentelemetry.io/otel/semconv/v1.45.0/messagingconv"

	"github.com/samsalog/samsa"
)

// Metrics reports the numbers of a client, of the cluster, and the lag of some groups:
//
//	messaging.client.sent.messages            records; error.type is "failed" or "unknown" without an acknowledgement
//	messaging.client.consumed.messages        records that consumers have received
//	samsa.producer.bytes                      of acknowledged batches, after compression
//	samsa.producer.buffered.bytes             of records that wait to be sent or acknowledged
//	samsa.consumer.rebalances                 changes of the consumers' partitions
//	samsa.consumer.commit_errors              commits that have failed for good
//	samsa.consumer.lag.records                records that a group has still to read
//	samsa.consumer.lag.age                    seconds since the oldest of them was sent
//	samsa.cluster.has_controller              1 or 0
//	samsa.cluster.offline_partitions          without a leader
//	samsa.cluster.below_min_isr_partitions    that refuse writes with AcksAll
//	samsa.cluster.under_replicated_partitions with a replica that is not in sync
//
// Each collection asks the cluster for the lag, for at most 5 s. One program is enough for each group.
// Package service/ops also has the numbers of a broker.
//
// Unregister the result before the client closes.
func Metrics(meter metric.Meter, client *samsa.Client, groups ...string) (metric.Registration, error) {
	m := metrics{client: client, groups: slices.Clone(groups)}
	var wrong []error
	counter := func(name, unit, text string) metric.Int64ObservableCounter {
		c, err := meter.Int64ObservableCounter(name, metric.WithUnit(unit), metric.WithDescription(text))
		wrong = append(wrong, err)
		return c
	}
	gauge := func(name, unit, text string) metric.Int64ObservableGauge {
		g, err := meter.Int64ObservableGauge(name, metric.WithUnit(unit), metric.WithDescription(text))
		wrong = append(wrong, err)
		return g
	}
	sent, err := messagingconv.NewClientSentMessagesObservable(meter)
	wrong = append(wrong, err)
	consumed, err := messagingconv.NewClientConsumedMessagesObservable(meter)
	wrong = append(wrong, err)
	m.sent, m.consumed = sent.Inst(), consumed.Inst()
	m.bytes = counter("samsa.producer.bytes", "By", "Bytes of acknowledged batches, after compression.")
	m.buffered = gauge("samsa.producer.buffered.bytes", "By", "Records that wait to be sent or acknowledged.")
	m.rebalances = counter("samsa.consumer.rebalances", "{rebalance}", "How often partitions were assigned to a consumer, revoked or lost.")
	m.commitErrors = counter("samsa.consumer.commit_errors", "{error}", "Commits that have failed for good.")
	m.lag = gauge("samsa.consumer.lag.records", "{record}", "Records that a group has still to read.")
	m.age, err = meter.Float64ObservableGauge("samsa.consumer.lag.age", metric.WithUnit("s"), metric.WithDescription("Age of the oldest record that a group has still to read."))
	wrong = append(wrong, err)
	m.controller = gauge("samsa.cluster.has_controller", "", "1 if the cluster has a controller, 0 if not.")
	m.offline = gauge("samsa.cluster.offline_partitions", "{partition}", "Partitions without a leader.")
	m.belowMinISR = gauge("samsa.cluster.below_min_isr_partitions", "{partition}", "Partitions that refuse writes with AcksAll.")
	m.underReplicated = gauge("samsa.cluster.under_replicated_partitions", "{partition}", "Partitions with a replica that is not in sync.")
	if err := errors.Join(wrong...); err != nil {
		return nil, fmt.Errorf("otel: %w", err)
	}
	return meter.RegisterCallback(m.observe, m.sent, m.consumed, m.bytes, m.buffered, m.rebalances, m.commitErrors,
		m.lag, m.age, m.controller, m.offline, m.belowMinISR, m.underReplicated)
}

type metrics struct {
	client *samsa.Client
	groups []string // with lag

	sent, consumed, bytes, rebalances, commitErrors                  metric.Int64ObservableCounter
	buffered, lag, controller, offline, belowMinISR, underReplicated metric.Int64ObservableGauge
	age                                                              metric.Float64ObservableGauge
}

// observe reports all numbers. Its error is that of groups without a lag.
func (m *metrics) observe(ctx context.Context, o metric.Observer) error {
	stats := m.client.Stats()
	m.producers(o, stats)
	m.consumers(o, stats)
	info := m.client.Cluster()
	has := int64(0)
	if info.Controller != 0 {
		has = 1
	}
	o.ObserveInt64(m.controller, has)
	o.ObserveInt64(m.offline, int64(len(info.Offline)))
	o.ObserveInt64(m.belowMinISR, int64(len(info.BelowMinISR)))
	o.ObserveInt64(m.underReplicated, int64(len(info.UnderReplicated)))
	return m.lags(ctx, o)
}

func (m *metrics) producers(o metric.Observer, stats samsa.ClientStats) {
	o.ObserveInt64(m.buffered, int64(stats.Buffered))
	if stats.Sent == nil {
		return
	}
	for _, t := range stats.Sent.Topics {
		topic := semconv.MessagingDestinationName(t.Topic)
		o.ObserveInt64(m.sent, t.Records, about("send", topic))
		o.ObserveInt64(m.sent, t.Failed, about("send", topic, failed))
		o.ObserveInt64(m.sent, t.Unknown, about("send", topic, unknown))
		o.ObserveInt64(m.bytes, t.Bytes, metric.WithAttributes(topic))
	}
}

func (m *metrics) consumers(o metric.Observer, stats samsa.ClientStats) {
	if stats.Read == nil {
		return
	}
	for _, t := range stats.Read.Topics {
		o.ObserveInt64(m.consumed, t.Records, about("receive", group(t.Group), semconv.MessagingDestinationName(t.Topic)))
	}
	for _, g := range stats.Read.Groups {
		o.ObserveInt64(m.rebalances, g.Rebalances, metric.WithAttributes(group(g.Group)))
		o.ObserveInt64(m.commitErrors, g.CommitErrors, metric.WithAttributes(group(g.Group)))
	}
}

func group(name string) attribute.KeyValue { return semconv.MessagingConsumerGroupName(name) }

// about returns the attributes of a metric that the semantic conventions define.
func about(operation string, more ...attribute.KeyValue) metric.MeasurementOption {
	return metric.WithAttributes(append(more, semconv.MessagingSystemNameKey.String(system), semconv.MessagingOperationName(operation))...)
}
