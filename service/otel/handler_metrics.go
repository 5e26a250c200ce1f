package otel

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	semconv "go.opentelemetry.io/otel/semconv/v1.45.0"

	"github.com/samsalog/samsa/service/handle"
)

// HandlerMetrics registers observable metrics for stats, with attributes for the group and topic.
// Pass the same Stats as in [handle.Config]. The metrics are:
//
//	samsa.handler.results           attempts, with result "ok", "retry", "later" or "dead"
//	samsa.handler.running           handlers currently running
//	samsa.handler.open.records      records read but neither handled nor dead letters
//	samsa.handler.open.age          age of the oldest open record in seconds
//	samsa.handler.scheduled.records scheduled records read but not due yet
//	samsa.handler.paused.partitions partitions paused until fewer records are open
//	samsa.handler.expired.records   open records deleted before their next attempt
//
// The duration of each attempt is recorded by [Handler]. Unregister the result to stop reporting.
func HandlerMetrics(meter metric.Meter, stats *handle.Stats) (metric.Registration, error) {
	results, err1 := meter.Int64ObservableCounter("samsa.handler.results", metric.WithUnit("{attempt}"), metric.WithDescription("Attempts to handle a record."))
	running, err2 := meter.Int64ObservableGauge("samsa.handler.running", metric.WithUnit("{handler}"), metric.WithDescription("Handlers that run now."))
	open, err3 := meter.Int64ObservableGauge("samsa.handler.open.records", metric.WithUnit("{record}"), metric.WithDescription("Records that are neither handled nor dead letters."))
	age, err4 := meter.Float64ObservableGauge("samsa.handler.open.age", metric.WithUnit("s"), metric.WithDescription("Age of the oldest open record."))
	paused, err5 := meter.Int64ObservableGauge("samsa.handler.paused.partitions", metric.WithUnit("{partition}"), metric.WithDescription("Partitions that are not read until fewer records are open."))
	expired, err6 := meter.Int64ObservableCounter("samsa.handler.expired.records", metric.WithUnit("{record}"), metric.WithDescription("Open records that were deleted from their topic before their next attempt."))
	scheduled, err7 := meter.Int64ObservableGauge("samsa.handler.scheduled.records", metric.WithUnit("{record}"), metric.WithDescription("Scheduled records that are not due yet."))
	if err := errors.Join(err1, err2, err3, err4, err5, err6, err7); err != nil {
		return nil, fmt.Errorf("otel: %w", err)
	}
	return meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		for _, t := range stats.Topics() {
			topic := []attribute.KeyValue{groupAttribute(t.Group), semconv.MessagingDestinationName(t.Topic)}
			for result, n := range map[string]int64{"ok": t.Handled, "retry": t.Retried, "later": t.Postponed, "dead": t.Dead} {
				o.ObserveInt64(results, n, metric.WithAttributes(append(topic[:2:2], attribute.String("result", result))...))
			}
			attrs := metric.WithAttributes(topic...)
			o.ObserveInt64(running, int64(t.Running), attrs)
			o.ObserveInt64(open, int64(t.Open), attrs)
			o.ObserveInt64(scheduled, int64(t.Scheduled), attrs)
			o.ObserveInt64(paused, int64(len(t.Paused)), attrs)
			o.ObserveInt64(expired, t.Expired, attrs)
			if !t.Oldest.IsZero() {
				o.ObserveFloat64(age, max(0, time.Since(t.Oldest).Seconds()), attrs)
			}
		}
		return nil
	}, results, running, open, age, paused, expired, scheduled)
}
