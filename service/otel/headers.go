package otel

import (
	"context"
	"slices"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/samsalog/samsa"
)

var traceContext propagation.TraceContext

// Inject returns a copy of rec whose headers carry the W3C trace context of ctx, and the fields of the
// global propagator, such as baggage. They replace any headers with the same keys. If ctx has nothing
// to propagate, rec is returned unchanged.
func Inject(ctx context.Context, rec samsa.Record) samsa.Record {
	carrier := headerCarrier(slices.Clone(rec.Headers))
	if trace.SpanContextFromContext(ctx).IsValid() {
		carrier.remove(traceContext.Fields()...) // the tracestate of another trace must not remain
	}
	otel.GetTextMapPropagator().Inject(ctx, &carrier)
	traceContext.Inject(ctx, &carrier)
	rec.Headers = carrier
	return rec
}

// Extract returns a copy of ctx with the trace context and the global propagator's fields from the
// headers of rec. A span started from the result is a child of the span that sent the record. If the
// headers name two traces, that of W3C Trace Context wins. If rec has no such headers, Extract
// returns ctx.
func Extract(ctx context.Context, rec samsa.Record) context.Context {
	carrier := headerCarrier(rec.Headers)
	ctx = otel.GetTextMapPropagator().Extract(ctx, &carrier)
	return traceContext.Extract(ctx, &carrier)
}

// jobID returns the ID of a delivered job, or "" for any other record.
func jobID(rec samsa.Record) string { return new(headerCarrier(rec.Headers)).Get("samsa-job-id") }

// headerCarrier adapts record headers to [propagation.TextMapCarrier].
type headerCarrier []samsa.Header

func (hs *headerCarrier) Get(key string) string {
	for _, h := range *hs {
		if h.Key == key {
			return string(h.Value)
		}
	}
	return ""
}

func (hs *headerCarrier) Set(key, value string) {
	hs.remove(key)
	*hs = append(*hs, samsa.Header{Key: key, Value: []byte(value)})
}

func (hs *headerCarrier) remove(keys ...string) {
	*hs = slices.DeleteFunc(*hs, func(h samsa.Header) bool { return slices.Contains(keys, h.Key) })
}

func (hs *headerCarrier) Keys() []string {
	var keys []string
	for _, h := range *hs {
		keys = append(keys, h.Key)
	}
	return keys
}
