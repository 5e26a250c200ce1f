package otel

import (
	"context"
	"strconv"

	"go.opentelemetry.io/otel/trace"
)

const (
	// maxChainLength is the number of successive timers and jobs in one trace. It is enough for the
	// steps of a request, and bounds the trace of a timer or job that recurs.
	maxChainLength = 10

	// chainLengthKey is the entry of the W3C tracestate that counts them. There, the count also
	// survives a cycle through other topics and services.
	chainLengthKey = "samsa"
)

// extendChain counts a timer or job in the trace of ctx. If the chain is at its limit, the result
// has no trace, so that the next span starts one.
func extendChain(ctx context.Context) context.Context {
	parent := trace.SpanContextFromContext(ctx)
	if !parent.IsValid() {
		return ctx
	}
	length, _ := strconv.Atoi(parent.TraceState().Get(chainLengthKey)) // zero if it is missing
	if length < 0 || length >= maxChainLength {
		return trace.ContextWithSpanContext(ctx, trace.SpanContext{})
	}
	state, _ := parent.TraceState().Insert(chainLengthKey, strconv.Itoa(length+1)) // both are valid
	return trace.ContextWithSpanContext(ctx, parent.WithTraceState(state))
}
