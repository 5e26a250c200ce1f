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

// HandlerMetrics reports what handlers do, by group and topic. Use the same Stats in [handle.Config]:
//
//	samsa.handler.results           attempts; result is "ok", "retry", "later" or "dead"
//	samsa.handler.running           handlers that run now
//	samsa.handler.open.records      records that are neither handled nor dead letters
//	samsa.handler.open.age          seconds since the oldest of them was sent
//	samsa.handler.paused.partitions partitions that are not read until fewer records are open
//	samsa.handler.expired.records   open records that were deleted before their next attempt
//
// [Handler] records the duration of each attempt.
func HandlerMetrics(meter metric.Meter, stats *handle.Stats) (metric.Registration, error) {
	results, err1 := meter.Int64ObservableCounter("samsa.handler.results", metric.WithUnit("{attempt}"), metric.WithDescription("Attempts to handle a record."))
	running, err2 := meter.Int64ObservableGauge("samsa.handler.running", metric.WithUnit("{handler}"), metric.WithDescription("Handlers that run now."))
	open, err3 := meter.Int64ObservableGauge("samsa.handler.open.records", metric.WithUnit("{record}"), metric.WithDescription("Records that are neither handled nor dead letters."))
	age, err4 := meter.Float64ObservableGauge("samsa.handler.open.age", metric.WithUnit("s"), metric.WithDescription("Age of the oldest open record."))
	paused, err5 := meter.Int64ObservableGauge("samsa.handler.paused.partitions", metric.WithUnit("{partition}"), metric.WithDescription("Partitions that are not read until fewer records are open."))
	expired, err6 := meter.Int64ObservableCounter("samsa.handler.expired.records", metric.WithUnit("{record}"), metric.WithDescription("Open records that were deleted from their topic before their next attempt."))
	if err := errors.Join(err1, err2, err3, err4, err5, err6); err != nil {
		return nil, fmt.Errorf("otel: %w", err)
	}
	return meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		for _, t := range stats.Topics() {
			topic := []attribute.KeyValue{group(t.Group), semconv.MessagingDestinationName(t.Topic)}
			for result, n := range map[string]int64{"ok": t.Handled, "retry": t.Retried, "later": t.Postponed, "dead": t.Dead} {
				o.ObserveInt64(results, n, metric.WithAttributes(append(topic[:2:2], attribute.String("result", result))...))
			}
			about := metric.WithAttributes(topic...)
			o.ObserveInt64(running, int64(t.Running), about)
			o.ObserveInt64(open, int64(t.Open), about)
			o.ObserveInt64(paused, int64(len(t.Paused)), about)
			o.ObserveInt64(expired, t.Expired, about)
			if !t.Oldest.IsZero() {
				o.ObserveFloat64(age, max(0, time.Since(t.Oldest).Seconds()), about)
			}
		}
		return nil
	}, results, running, open, age, paused, expired)
}
