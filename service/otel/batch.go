package otel

import (
	"context"
	"sync"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	semconv "go.opentelemetry.io/otel/semconv/v1.45.0"
	"go.opentelemetry.io/otel/trace"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service"
)

var batchRecords = sync.OnceValue(func() metric.Int64Histogram {
	return reportInstrumentError(otel.Meter(instrumentationScopeName).Int64Histogram("samsa.handler.batch.records",
		metric.WithUnit("{record}"), metric.WithDescription("Records in a call of a batch handler."),
		metric.WithExplicitBucketBoundaries(1, 4, 16, 64, 256, 1024, 4096, 16384)))
})

// processBatch calls fn in a new trace, because the records belong to many.
func processBatch(ctx context.Context, call service.Call, fn func(context.Context) error) error {
	group := groupAttribute(call.Group)
	batchRecords().Record(ctx, int64(len(call.Batch)), metric.WithAttributes(group, semconv.MessagingDestinationName(call.Record.Topic)))
	return processInSpan(Extract(ctx, call.Record), call.Record, []attribute.KeyValue{group}, fn,
		trace.WithNewRoot(), trace.WithLinks(senders(call.Batch)...),
		trace.WithAttributes(attemptKey.Int(call.Attempt), semconv.MessagingBatchMessageCount(len(call.Batch))))
}

// senders returns a link to each span that has sent any of recs.
func senders(recs []samsa.Record) (links []trace.Link) {
	seen := make(map[trace.SpanID]bool)
	for _, rec := range recs {
		link := trace.LinkFromContext(Extract(context.Background(), rec))
		if id := link.SpanContext.SpanID(); link.SpanContext.IsValid() && !seen[id] {
			seen[id] = true
			links = append(links, link)
		}
	}
	return links
}
