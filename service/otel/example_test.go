package otel_test

import (
	"context"
	"fmt"
	"log"

	global "go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/otel"
)

// An order is sent and handled within one trace. A real service would export its spans to a
// collector instead of keeping them in memory.
func Example() {
	exporter := tracetest.NewInMemoryExporter()
	global.SetTracerProvider(trace.NewTracerProvider(trace.WithSyncer(exporter)))

	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	broker, err := samsa.Open(ctx, samsa.Config{InMemory: true})
	if err != nil {
		log.Fatal(err)
	}
	defer broker.Close()
	client := broker.Client()
	if err := client.EnsureTopic(ctx, samsa.TopicConfig{Name: "orders"}); err != nil {
		log.Fatal(err)
	}
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	if err != nil {
		log.Fatal(err)
	}
	if _, err := otel.Send(ctx, producer, samsa.Record{Topic: "orders", Value: []byte("a lamp")}); err != nil {
		log.Fatal(err)
	}

	cfg := handle.Config{Group: "mail", Topics: []string{"orders"}}
	err = handle.Run(ctx, client, cfg, otel.Handler(func(context.Context, samsa.Record) error {
		stop() // a real service would run until it is shut down
		return nil
	}))
	if err != nil {
		log.Fatal(err)
	}
	spans := exporter.GetSpans()
	for _, span := range spans {
		fmt.Println(span.Name, span.SpanContext.TraceID() == spans[0].SpanContext.TraceID())
	}
	// Output:
	// send orders true
	// process orders true
}
