package groups

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
	"github.com/samsalog/samsa/service/jobs"
	"github.com/samsalog/samsa/service/ops"
)

func TestNoCallNeedsARoundTripPerPartition(t *testing.T) {
	const partitions, roundTrip = 128, 2 * time.Millisecond
	withLagFixture(t, func(f *lagFixture) {
		ctx := f.Context()
		require.NoError(f, f.client.CreateTopic(ctx, samsa.TopicConfig{Name: "orders", Partitions: partitions, Compact: true}))
		f.create("unused", partitions)
		require.NoError(f, f.group.Reset(ctx, samsa.StartEarliest, "orders"))
		f.fill("orders")
		info, err := f.group.Info(ctx)
		require.NoError(f, err)
		table, err := samsa.JSON[int]("orders").OpenTable(ctx, f.client)
		require.NoError(f, err)
		defer func() { _ = table.Close() }()
		consumer, err := f.client.NewConsumer(samsa.ConsumerConfig{Topics: []string{"unused"}, AllPartitions: true})
		require.NoError(f, err)
		defer func() { _ = consumer.Close() }()
		f.background(func(ctx context.Context) {
			for range consumer.Records(ctx) {
			}
		})()
		require.Len(f, consumer.Assigned(), partitions)
		f.cluster.Delay(0, 1, roundTrip/2)
		f.cluster.Delay(1, 0, roundTrip/2)

		for name, call := range map[string]func() error{
			"Topic.Info": func() error { return errorOf(f.client.Topic("orders").Info(ctx)) },
			"Group.Info": func() error { return errorOf(f.group.Info(ctx)) },
			"LagOf":      func() error { return errorOf(handle.LagOf(ctx, f.client, info)) },
			"Reset":      func() error { return f.group.Reset(ctx, samsa.StartEarliest) },
			"Positions":  func() error { return errorOf(f.group.Positions(ctx, samsa.StartAt(time.Now()))) },
			"Table.Sync": func() error { return table.Sync(ctx) },
			"SeekTime":   func() error { return consumer.SeekTime(ctx, time.Now()) },
			"jobs.List":  func() error { return errorOf(jobs.List(ctx, f.client, "mail", jobs.Query{ID: "x"})) },
			"IsUnused": func() error {
				router := unexported.Router(f.client)
				topic, _ := router.View.Topic("unused")
				return errorOf(router.TopicAdmin().IsUnused(ctx, topic))
			},
			"start by time": func() error {
				c, err := f.client.NewConsumer(samsa.ConsumerConfig{Topics: []string{"orders"}, AllPartitions: true, Start: samsa.StartAt(time.UnixMilli(1))})
				require.NoError(f, err)
				defer func() { _ = c.Close() }()
				read := 0
				for range c.Records(ctx) {
					read++
					if read == partitions {
						return nil
					}
				}
				return errors.New("records are missing")
			},
			"health": func() error {
				assert.EqualValues(f, partitions, health.Check(ctx, health.Config{Client: f.client}).Groups[0].Lag)
				return nil
			},
			"scrape": func() error {
				resp := httptest.NewRecorder()
				ops.Metrics(ops.MetricsConfig{Client: f.client, Groups: []string{"mail"}}).ServeHTTP(resp, httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil))
				assert.Contains(f, resp.Body.String(), `samsa_consumer_lag_records{group="mail",topic="orders"} 128`)
				return nil
			},
		} {
			began := time.Now()
			require.NoError(f, call(), name)
			f.Logf("%s: %v", name, time.Since(began))
			assert.Less(f, time.Since(began), partitions/2*roundTrip, name)
		}
	})
}

func errorOf[T any](_ T, err error) error { return err }
