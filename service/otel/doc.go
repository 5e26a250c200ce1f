// Package otel integrates Samsa with OpenTelemetry. It traces records from their producer to their
// handlers, and reports client and handler metrics. For a service.App, one call covers all sends and handlers:
//
//	otel.Instrument(app)
//
// Without an App, use the parts:
//
//	rec, err := otel.Send(ctx, producer, samsa.Record{Topic: "orders", Value: order})
//
//	err := handle.Run(ctx, client, cfg, otel.Handler(thank))
//
//	registration, err := otel.Metrics(meter, client, "mail") // includes the lag of the group "mail"
//	registration, err = otel.HandlerMetrics(meter, &stats)   // statistics of package handle
//
// # Traces
//
// The trace context is propagated in the record headers traceparent and tracestate, as defined by
// W3C Trace Context, so all spans of a record belong to one trace:
//
//	send orders       from the call of Send until the record is acknowledged
//	process orders    one span for each attempt of the handler
//
// The global propagator of go.opentelemetry.io/otel adds its own headers, such as baggage.
//
// To propagate traces when you send or receive records in other ways, use [Inject] and [Extract].
//
// # Naming
//
// Span, metric and attribute names follow version 1.45.0 of the semantic conventions for messaging,
// with the system name "samsa". The conventions are not stable yet, so a later release of this
// package may change the names. The attributes messaging.samsa.offset and
// messaging.samsa.delivery_attempt are specific to Samsa.
//
// [Instrument], [Send] and [Handler] use the global tracer and meter providers of go.opentelemetry.io/otel.
// They record the histogram messaging.client.operation.duration for sends, and messaging.process.duration
// for handlers.
package otel
