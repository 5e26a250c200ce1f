package ops_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/ops"
)

// One record keeps waiting for a retry while the records with other keys are handled.
func TestMetricsReportHandlerStats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := samsatest.Start(t, 1).Client()
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders"}))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		for _, key := range []string{"ann", "bob", "cat"} {
			_, err := producer.Send(t.Context(), samsa.Record{Topic: "orders", Key: []byte(key)})
			require.NoError(t, err)
		}
		_, err = producer.Send(t.Context(), samsa.Record{Topic: "orders", Headers: []samsa.Header{samsa.NotBefore(time.Now().Add(time.Hour))}})
		require.NoError(t, err)
		var stats handle.Stats
		metrics := ops.Metrics(ops.MetricsConfig{Client: client, Handlers: &stats})
		require.NotContains(t, scrapeMetrics(t, metrics), `samsa_handler_open_records{group="mail",topic="orders"}`)

		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		cfg := handle.Config{Group: "mail", Topics: []string{"orders"}, Stats: &stats, Backoff: func(int) time.Duration { return time.Hour }}
		go func() {
			done <- handle.Run(ctx, client, cfg, func(_ context.Context, rec samsa.Record) error {
				time.Sleep(300 * time.Millisecond)
				if string(rec.Key) == "ann" {
					return errors.New("the mailbox is full")
				}
				return nil
			})
		}()
		time.Sleep(10 * time.Minute)
		got := scrapeMetrics(t, metrics)
		for name, want := range map[string]float64{
			`samsa_handler_results_total{group="mail",topic="orders",result="ok"}`:        2,
			`samsa_handler_results_total{group="mail",topic="orders",result="retry"}`:     1,
			`samsa_handler_results_total{group="mail",topic="orders",result="later"}`:     0,
			`samsa_handler_results_total{group="mail",topic="orders",result="dead"}`:      0,
			`samsa_handler_duration_seconds_bucket{group="mail",topic="orders",le="0.2"}`: 0,
			`samsa_handler_duration_seconds_bucket{group="mail",topic="orders",le="0.5"}`: 3,
			`samsa_handler_duration_seconds_count{group="mail",topic="orders"}`:           3,
			`samsa_handler_running{group="mail",topic="orders"}`:                          0,
			`samsa_handler_open_records{group="mail",topic="orders"}`:                     1,
			`samsa_handler_scheduled_records{group="mail",topic="orders"}`:                1,
			`samsa_handler_paused_partitions{group="mail",topic="orders"}`:                0,
		} {
			require.Contains(t, got, name)
			require.Equal(t, want, got[name], name)
		}
		require.InDelta(t, 600, got[`samsa_handler_oldest_seconds{group="mail",topic="orders"}`], 1)
		cancel()
		require.NoError(t, <-done)
	})
}
