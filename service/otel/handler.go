package otel

import (
	"context"
	"sync"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	semconv "go.opentelemetry.io/otel/semconv/v1.45.0"
	"go.opentelemetry.io/otel/semconv/v1.45.0/messagingconv"
	"go.opentelemetry.io/otel/trace"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

const attemptKey = attribute.Key("messaging.samsa.delivery_attempt")

var processDuration = sync.OnceValue(func() messagingconv.ProcessDuration {
	return reportInstrumentError(messagingconv.NewProcessDuration(otel.Meter(instrumentationScopeName), durationBuckets))
})

// panicError is the error recorded for a handler that did not return.
type panicError struct{}

func (panicError) Error() string     { return "the handler panicked" }
func (panicError) ErrorType() string { return "panic" }

// Handler wraps fn so that each attempt runs in its own span. The span is a child of the span that
// sent the record, and is available from the context passed to fn. A long chain of jobs is split into
// several traces, as with [Instrument].
//
// If fn returns an error, including one from [handle.Later], the span is marked as failed and its
// error.type attribute names the error's type. If fn panics, error.type is "panic".
func Handler(fn handle.Func) handle.Func {
	return func(ctx context.Context, rec samsa.Record) error {
		attrs := partitionOffsetAttributes(rec)
		if _, attempt := handle.Current(ctx); attempt > 0 {
			attrs = append(attrs, attemptKey.Int(attempt))
		}
		return process(ctx, rec, false, nil, attrs, func(ctx context.Context) error { return fn(ctx, rec) })
	}
}

// process calls fn in a span that continues the trace of rec. shared are the attributes of both the span and the duration.
func process(ctx context.Context, rec samsa.Record, isTimer bool, shared, attrs []attribute.KeyValue, fn func(context.Context) error) error {
	opts := []trace.SpanStartOption{trace.WithAttributes(attrs...)}
	ctx = Extract(ctx, rec)
	if sender := trace.LinkFromContext(ctx); sender.SpanContext.IsValid() {
		opts = append(opts, trace.WithLinks(sender))
	}
	if isTimer || jobID(rec) != "" {
		ctx = extendChain(ctx)
	}
	return processInSpan(ctx, rec, shared, fn, opts...)
}

// processInSpan calls fn in a span, and records its duration.
func processInSpan(ctx context.Context, rec samsa.Record, shared []attribute.KeyValue, fn func(context.Context) error, opts ...trace.SpanStartOption) (err error) {
	ctx, span := startSpan(ctx, trace.SpanKindConsumer, "process", rec, append(opts, trace.WithAttributes(shared...))...)
	defer span.End() // also records a panic as a span event
	begin := time.Now()
	err = panicError{}
	defer func() {
		var failure attribute.KeyValue
		if err != nil {
			failure = semconv.ErrorType(err)
			markSpanFailed(span, failure, err.Error())
		}
		processDuration().Record(ctx, secondsSince(begin), "process", messagingSystemName, append(durationAttributes(rec.Topic, failure), shared...)...)
	}()
	return fn(ctx)
}
