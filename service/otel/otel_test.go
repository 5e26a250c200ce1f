package otel_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	global "go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/transactor/txtest"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/otel"
)

// The global providers are set only once, because instruments stay bound to the first provider.
var (
	spanRecorder  = tracetest.NewSpanRecorder()
	metricReader  = metric.NewManualReader()
	meterProvider = metric.NewMeterProvider(metric.WithReader(metricReader))
)

func TestMain(m *testing.M) {
	global.SetTracerProvider(trace.NewTracerProvider(trace.WithSpanProcessor(spanRecorder)))
	global.SetMeterProvider(meterProvider)
	m.Run()
}

// startBrokerWithOrdersTopic starts a broker with the topic "orders" and returns a client and a
// producer for it.
func startBrokerWithOrdersTopic(t *testing.T) (*samsa.Client, *samsa.Producer) {
	t.Helper()
	spanRecorder.Reset()
	broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, broker.Close()) })
	client := broker.Client()
	require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders"}))
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	return client, producer
}

func spanAttributes(span trace.ReadOnlySpan) map[string]any {
	all := make(map[string]any)
	for _, a := range span.Attributes() {
		all[string(a.Key)] = a.Value.AsInterface()
	}
	return all
}

// collectMetrics returns the values of all sums and gauges and the counts of all histograms, keyed
// by name and attributes.
func collectMetrics(t *testing.T) map[string]int64 {
	t.Helper()
	var got metricdata.ResourceMetrics
	require.NoError(t, metricReader.Collect(t.Context(), &got))
	all := make(map[string]int64)
	name := func(m metricdata.Metrics, set attribute.Set) string {
		return m.Name + " " + set.Encoded(attribute.DefaultEncoder())
	}
	for _, scope := range got.ScopeMetrics {
		for _, m := range scope.Metrics {
			switch data := m.Data.(type) {
			case metricdata.Sum[int64]:
				for _, p := range data.DataPoints {
					all[name(m, p.Attributes)] = p.Value
				}
			case metricdata.Gauge[int64]:
				for _, p := range data.DataPoints {
					all[name(m, p.Attributes)] = p.Value
				}
			case metricdata.Gauge[float64]:
				for _, p := range data.DataPoints {
					all[name(m, p.Attributes)] = int64(p.Value)
				}
			case metricdata.Histogram[float64]:
				for _, p := range data.DataPoints {
					all[name(m, p.Attributes)] = int64(p.Count)
				}
			}
		}
	}
	return all
}

// A record fails twice and then succeeds. All of its spans must belong to one trace.
func TestSendAndHandlerSpansShareTrace(t *testing.T) {
	client, producer := startBrokerWithOrdersTopic(t)
	before := collectMetrics(t)
	sent, err := otel.Send(t.Context(), producer, samsa.Record{Topic: "orders", Value: []byte("a lamp")})
	require.NoError(t, err)
	require.Empty(t, sent.Key)

	ctx, stop := context.WithCancel(t.Context())
	calls := 0
	var stats handle.Stats
	registration, err := otel.HandlerMetrics(meterProvider.Meter("test"), &stats)
	require.NoError(t, err)
	defer func() { require.NoError(t, registration.Unregister()) }()
	cfg := handle.Config{Group: "mail", Topics: []string{"orders"}, Stats: &stats}
	require.NoError(t, handle.Run(ctx, client, cfg, otel.Handler(func(context.Context, samsa.Record) error {
		switch calls++; calls {
		case 1:
			return errors.New("busy")
		case 2:
			panic("no mailbox")
		}
		stop()
		return nil
	})))

	ended := spanRecorder.Ended()
	require.Len(t, ended, 4)
	send := ended[0]
	require.Equal(t, "send orders", send.Name())
	require.Equal(t, map[string]any{
		"messaging.system.name": "samsa", "messaging.operation.name": "send", "messaging.operation.type": "send",
		"messaging.destination.name": "orders", "messaging.destination.partition.id": "0", "messaging.samsa.offset": int64(0),
	}, spanAttributes(send))
	for i, attempt := range ended[1:] {
		require.Equal(t, "process orders", attempt.Name())
		require.Equal(t, send.SpanContext().SpanID(), attempt.Parent().SpanID())
		require.Equal(t, send.SpanContext().TraceID(), attempt.SpanContext().TraceID())
		require.Equal(t, int64(i+1), spanAttributes(attempt)["messaging.samsa.delivery_attempt"])
	}
	require.Equal(t, trace.Status{Code: codes.Error, Description: "busy"}, ended[1].Status())
	require.Equal(t, "panic", spanAttributes(ended[2])["error.type"])
	require.Len(t, ended[2].Events(), 1, "the panic")
	require.Equal(t, codes.Unset, ended[3].Status().Code)

	got := collectMetrics(t)
	for result, want := range map[string]int64{"ok": 1, "retry": 2, "later": 0, "dead": 0} {
		require.Equal(t, want, got["samsa.handler.results messaging.consumer.group.name=mail,messaging.destination.name=orders,result="+result], result)
	}
	require.Contains(t, got, "samsa.handler.scheduled.records messaging.consumer.group.name=mail,messaging.destination.name=orders")
	labels := "messaging.destination.name=orders,messaging.operation.name=process,messaging.system.name=samsa"
	for _, name := range []string{"messaging.process.duration ", "messaging.process.duration error.type=panic,"} {
		require.Equal(t, before[name+labels]+1, got[name+labels], name)
	}
}

func TestFailedSendMarksSpanAsFailed(t *testing.T) {
	_, producer := startBrokerWithOrdersTopic(t)
	require.NoError(t, producer.Close())
	_, err := otel.Send(t.Context(), producer, samsa.Record{Topic: "orders"})
	require.ErrorIs(t, err, samsa.ErrClosed)
	require.Equal(t, "failed", spanAttributes(spanRecorder.Ended()[0])["error.type"])
	require.Equal(t, codes.Error, spanRecorder.Ended()[0].Status().Code)
}

func TestInjectAndExtractPropagateTrace(t *testing.T) {
	ctx, span := global.Tracer("test").Start(t.Context(), "request")
	defer span.End()
	old := []samsa.Header{{Key: "traceparent", Value: []byte("old")}, {Key: "tracestate", Value: []byte("a=b")}, {Key: "colour", Value: []byte("red")}}
	rec := samsa.Record{Headers: old}
	require.Equal(t, rec, otel.Inject(t.Context(), rec), "no trace")
	require.Equal(t, t.Context(), otel.Extract(t.Context(), rec), "no valid trace")

	sent := otel.Inject(ctx, rec)
	require.Len(t, sent.Headers, 2)
	require.Equal(t, "old", string(old[0].Value), "the caller's headers are not modified")
	_, child := global.Tracer("test").Start(otel.Extract(t.Context(), sent), "work")
	defer child.End()
	require.Equal(t, span.SpanContext().TraceID(), child.SpanContext().TraceID())
}

func TestMetricsReportClientStatsLagAndClusterHealth(t *testing.T) {
	client, producer := startBrokerWithOrdersTopic(t)
	registration, err := otel.Metrics(meterProvider.Meter("test"), client, "mail", "no such group")
	require.NoError(t, err)
	defer func() { require.NoError(t, registration.Unregister()) }()
	for range 5 {
		_, err := producer.Send(t.Context(), samsa.Record{Topic: "orders"})
		require.NoError(t, err)
	}
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "mail", Topics: []string{"orders"}})
	require.NoError(t, err)
	recs, err := consumer.Poll(t.Context(), 2)
	require.NoError(t, err)
	require.NoError(t, consumer.Commit(t.Context(), recs...))
	require.NoError(t, unexported.Router(client).Backups().Report(t.Context(), protocol.BackupReport{Archive: "a", Complete: true, Age: time.Hour}))

	got := collectMetrics(t)
	require.GreaterOrEqual(t, got["samsa.backup.age archive=a"], int64(3600))
	require.Contains(t, got, "samsa.backup.stale archive=a")
	topic := "messaging.destination.name=orders,"
	require.Equal(t, int64(5), got["messaging.client.sent.messages "+topic+"messaging.operation.name=send,messaging.system.name=samsa"])
	require.Equal(t, int64(len(recs)), got["messaging.client.consumed.messages messaging.consumer.group.name=mail,"+topic+"messaging.operation.name=receive,messaging.system.name=samsa"])
	require.Equal(t, int64(5-len(recs)), got["samsa.consumer.lag.records messaging.consumer.group.name=mail,messaging.destination.name=orders"])
	require.Contains(t, got, "samsa.consumer.lag.age messaging.consumer.group.name=mail,messaging.destination.name=orders")
	require.Equal(t, int64(1), got["samsa.cluster.has_controller "])
	require.Zero(t, got["samsa.cluster.offline_partitions "])
	require.Positive(t, got["samsa.producer.bytes messaging.destination.name=orders"])
}

func TestMetricsReportOpenTransactions(t *testing.T) {
	client, _ := startBrokerWithOrdersTopic(t)
	registration, err := otel.Metrics(meterProvider.Meter("test"), client)
	require.NoError(t, err)
	defer func() { require.NoError(t, registration.Unregister()) }()
	txtest.Begin(t, client, samsa.TransactorConfig{}, txtest.Records("orders", "tea")...)
	got := collectMetrics(t)
	require.EqualValues(t, 1, got["samsa.transactions.open "])
	require.Contains(t, got, "samsa.transactions.oldest.age ")
}
