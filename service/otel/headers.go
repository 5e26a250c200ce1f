package otel

import (
	"context"
	"slices"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/samsalog/samsa"
)

var traceContext propagation.TraceContext

// Inject returns a copy of rec whose headers carry the trace context of ctx, replacing any trace
// headers that it had. If ctx has no valid span context, rec is returned unchanged.
func Inject(ctx context.Context, rec samsa.Record) samsa.Record {
	if !trace.SpanContextFromContext(ctx).IsValid() {
		return rec
	}
	carrier := headerCarrier(slices.DeleteFunc(slices.Clone(rec.Headers), func(h samsa.Header) bool {
		return slices.Contains(traceContext.Fields(), h.Key)
	}))
	traceContext.Inject(ctx, &carrier)
	rec.Headers = carrier
	return rec
}

// Extract returns a copy of ctx with the trace context from the headers of rec. A span started from
// the result is a child of the span that sent the record. If rec has no valid trace headers,
// Extract returns ctx.
func Extract(ctx context.Context, rec samsa.Record) context.Context {
	carrier := headerCarrier(rec.Headers)
	return traceContext.Extract(ctx, &carrier)
}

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
	*hs = append(*hs, samsa.Header{Key: key, Value: []byte(value)})
}

func (hs *headerCarrier) Keys() []string {
	var keys []string
	for _, h := range *hs {
		keys = append(keys, h.Key)
	}
	return keys
}
