package otel

import (
	"context"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	semconv "go.opentelemetry.io/otel/semconv/v1.45.0"
	"go.opentelemetry.io/otel/trace"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service"
)

// Instrument traces all sends and handlers of an App, and reports its [HandlerMetrics] while it runs. It uses the global
// tracer and meter providers, and the global propagator in addition to W3C Trace Context. Call it once,
// before [service.App.Run].
//
// A trace continues through jobs, retries, dead letters that are sent back, the timers of a process and an outbox. The
// spans are:
//
//	send TOPIC             a call of Topic.Send or SendVia, or the scheduling of a timer
//	process TOPIC          one attempt of a handler; a batch starts a trace, with links to its records
//	process PROCESS/TIMER  one attempt of a timer's function
//	process JOB            one attempt of a cron job, which starts a trace
//
// A send in a handler or to an outbox ends when the record has joined the transaction, which may still fail. A timer that
// is postponed stays in the trace that has first set it.
//
// The histogram samsa.handler.batch.records has the sizes of batches.
//
// After ten successive timers or jobs, the next one starts a new trace with a link to its sender, so
// that one which recurs does not grow a trace forever. The entry "samsa" of the tracestate counts them.
func Instrument(app *service.App) {
	app.UseForSends(traceSend)
	app.UseForHandlers(traceCall)
	app.Go("OpenTelemetry metrics", func(ctx context.Context) error {
		registration, err := HandlerMetrics(otel.Meter(instrumentationScopeName), app.HandlerStats())
		if err != nil {
			otel.Handle(err) // telemetry must not stop the service
			return nil
		}
		<-ctx.Done()
		if err := registration.Unregister(); err != nil {
			otel.Handle(err)
		}
		return nil
	})
}

func traceSend(ctx context.Context, rec samsa.Record, next func(context.Context, samsa.Record) error) error {
	if !trace.SpanContextFromContext(ctx).IsValid() {
		ctx = Extract(ctx, rec) // the caller may pass a trace on in a header
	}
	return send(ctx, rec, next)
}

func traceCall(ctx context.Context, call service.Call, next func(context.Context) error) error {
	if call.Batch != nil {
		return processBatch(ctx, call, next)
	}
	rec, attrs := call.Record, []attribute.KeyValue{attemptKey.Int(call.Attempt)}
	switch {
	case call.Timer != "":
		rec.Topic = call.Group + "/" + call.Timer
	case call.Cron:
		rec.Topic = call.Group
	default:
		attrs = append(attrs, partitionOffsetAttributes(rec)...)
		if id := jobID(rec); id != "" {
			attrs = append(attrs, semconv.MessagingMessageID(id))
		}
	}
	// Otherwise all records without a trace would join that of the context of Run.
	ctx = trace.ContextWithSpanContext(ctx, trace.SpanContext{})
	return process(ctx, rec, call.Timer != "", []attribute.KeyValue{groupAttribute(call.Group)}, attrs, next)
}
