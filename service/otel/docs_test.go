package otel_test

import (
	"context"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/otel"
)

// This function mirrors the snippets in docs/build/service.md. It only has to compile.
var _ = func(
	ctx context.Context, client *samsa.Client, producer *samsa.Producer, order []byte, thank handle.Func, cfg handle.Config,
	meter metric.Meter, app *service.App,
) {
	otel.Instrument(app) // before Run; uses the global providers and propagator
	var stats handle.Stats
	rec, err := otel.Send(ctx, producer, samsa.Record{Topic: "orders", Value: order})
	_ = err
	err = handle.Run(ctx, client, cfg, otel.Handler(thank))
	_ = err
	registration, err := otel.Metrics(meter, client, "mail") // with the lag of the group "mail"
	_, _ = registration, err                                 // not in the docs; keeps the linter quiet
	registration, err = otel.HandlerMetrics(meter, &stats)   // the handle.Stats in cfg
	_, _, _ = rec, registration, err
}

func TestDocsSnippetCompiles(t *testing.T) {
	page, err := os.ReadFile("../../docs/build/service.md")
	require.NoError(t, err)
	code, err := os.ReadFile("docs_test.go")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(page), "\n### Traces\n")
	parts := strings.Split(section, "```\n")
	require.Greater(t, len(parts), 4)
	for line := range strings.Lines(parts[1] + parts[3]) {
		require.Contains(t, string(code), "\t"+line, "correct docs/build/service.md, or this file")
	}
}
