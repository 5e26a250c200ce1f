package scenario

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
)

var (
	keylessOrders  = service.JSON[int](ordersTopic, nil)
	keylessRefunds = service.JSON[int]("refunds", nil)
	splitRequests  = service.JSON[int]("requests", nil).With(samsa.TopicConfig{Partitions: 1})
)

// A sendFunc sends the record with a number.
type sendFunc func(ctx context.Context, n int, options ...service.SendOption) error

// keylessSources has the ways in which an App sends records that must be spread. Each sends count records. The
// caller runs the App afterwards.
var keylessSources = map[string]func(ctx context.Context, t *testing.T, app *service.App, count int, send sendFunc){
	"concurrent senders": func(ctx context.Context, t *testing.T, _ *service.App, count int, send sendFunc) {
		var senders sync.WaitGroup
		for n := range count {
			senders.Go(func() { assert.NoError(t, send(ctx, n)) })
		}
		senders.Wait()
	},
	"one handler call": func(ctx context.Context, t *testing.T, app *service.App, count int, send sendFunc) {
		service.Handle(app, "split", splitRequests, func(ctx context.Context, _ int) (err error) {
			for n := range count {
				err = errors.Join(err, send(ctx, n))
			}
			return err
		})
		require.NoError(t, splitRequests.Send(ctx, app, 0))
	},
	"jobs that are due together": func(ctx context.Context, t *testing.T, _ *service.App, count int, send sendFunc) {
		due := time.Now().Add(20 * time.Second)
		for n := range count {
			require.NoError(t, send(ctx, n, service.At(due)))
		}
	},
	"jobs that are due one by one": func(ctx context.Context, t *testing.T, _ *service.App, count int, send sendFunc) {
		for n := range count {
			require.NoError(t, send(ctx, n, service.After(time.Duration(n+1)*200*time.Millisecond)))
		}
	},
}

func quietApp(ctx context.Context, t *testing.T, c *samsatest.Cluster) *service.App {
	t.Helper()
	app, err := service.Open(ctx, service.Config{Client: c.Client(), Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	return app
}

// countCommitted returns the number of records in each of the given partitions, or in all six.
func countCommitted(ctx context.Context, t *testing.T, c *samsatest.Cluster, topic string, partitions ...samsa.PartitionID) []int {
	t.Helper()
	if partitions == nil {
		partitions = []samsa.PartitionID{0, 1, 2, 3, 4, 5}
	}
	counts := make([]int, len(partitions))
	for i, id := range partitions {
		p := c.Client().Topic(topic).Partition(id)
		start, end, err := p.Bounds(ctx)
		require.NoError(t, err)
		for _, err := range p.Range(ctx, start, end.Offset) {
			require.NoError(t, err)
			counts[i]++
		}
	}
	return counts
}

func TestAppSpreadsKeylessRecordsOfAlternatingTopics(t *testing.T) {
	for name, source := range keylessSources {
		t.Run(name, func(t *testing.T) {
			withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
				app := quietApp(ctx, t, c)
				source(ctx, t, app, 48, func(ctx context.Context, n int, options ...service.SendOption) error {
					return []service.Topic[int]{keylessOrders, keylessRefunds}[n%2].Send(ctx, app, n, options...)
				})
				defer c.Go(t, app.Run)()
				time.Sleep(30 * time.Second)
				for _, topic := range []string{ordersTopic, "refunds"} {
					require.Equal(t, slices.Repeat([]int{4}, 6), countCommitted(ctx, t, c, topic), topic)
				}
			})
		})
	}
}

func TestAppSpreadsKeylessRecordsOverAvailablePartitions(t *testing.T) {
	for outage, replicas := range map[string]int{"no leader": 1, "below MinISR": 2} {
		for name, source := range keylessSources {
			t.Run(outage+"/"+name, func(t *testing.T) {
				withPartialOutage(t, replicas, func(ctx context.Context, t *testing.T, c *partialOutage) {
					require.NoError(t, c.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "requests", Replicas: 2}))
					app := quietApp(ctx, t, c.Cluster)
					source(ctx, t, app, 6*len(c.available), func(ctx context.Context, n int, options ...service.SendOption) error {
						return keylessOrders.Send(ctx, app, n, options...)
					})
					defer c.Go(t, app.Run)()
					time.Sleep(30 * time.Second)
					require.Equal(t, slices.Repeat([]int{6}, len(c.available)), countCommitted(ctx, t, c.Cluster, ordersTopic, c.available...))
				})
			})
		}
	}
}

func TestHandleSendSpreadsKeylessRecordsOfOneCall(t *testing.T) {
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		app := quietApp(ctx, t, c)
		require.NoError(t, keylessOrders.Create(ctx, app))
		service.Handle(app, "split", splitRequests, func(ctx context.Context, count int) error {
			return handle.Send(ctx, slices.Repeat([]samsa.Record{{Topic: ordersTopic, Partition: 2}}, count)...)
		})
		require.NoError(t, splitRequests.Send(ctx, app, 120))
		defer c.Go(t, app.Run)()
		time.Sleep(10 * time.Second)
		require.Equal(t, slices.Repeat([]int{20}, 6), countCommitted(ctx, t, c, ordersTopic))
	})
}

func TestOutputOfManyCallsReachesAllPartitions(t *testing.T) {
	for name, interval := range map[string]time.Duration{"burst": 0, "a transaction per call": 50 * time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
				app := quietApp(ctx, t, c)
				require.NoError(t, keylessOrders.Create(ctx, app))
				require.NoError(t, splitRequests.Create(ctx, app))
				service.Handle(app, "forward", splitRequests, func(ctx context.Context, n int) error {
					time.Sleep(interval)
					return keylessOrders.Send(ctx, app, n)
				}, func(cfg *handle.Config) { cfg.Workers = 1 })
				count := 180 // transactions start at random, and that many miss a partition with a probability below 1e-13
				if interval == 0 {
					count *= 16 // the length of a run
				}
				rec, err := splitRequests.Record(0)
				require.NoError(t, err)
				_, err = app.Producer().SendAll(ctx, slices.Repeat([]samsa.Record{rec}, count))
				require.NoError(t, err)
				defer c.Go(t, app.Run)()
				time.Sleep(30 * time.Second)
				require.NotContains(t, countCommitted(ctx, t, c, ordersTopic), 0)
			})
		})
	}
}

func TestShortLivedAppsReachAllPartitions(t *testing.T) {
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		for n := range 180 { // they miss a partition with a probability below 1e-13
			app := quietApp(ctx, t, c)
			require.NoError(t, keylessOrders.Send(ctx, app, n))
			require.NoError(t, app.Close())
		}
		require.NotContains(t, countCommitted(ctx, t, c, ordersTopic), 0)
	})
}

func TestProducerOfAppKeepsKeylessRecordsTogether(t *testing.T) {
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		app := quietApp(ctx, t, c)
		defer app.Close()
		require.NoError(t, keylessOrders.Send(ctx, app, 0))
		rec, err := keylessOrders.Record(1)
		require.NoError(t, err)
		for _, send := range []func(context.Context, []samsa.Record) ([]samsa.Record, error){app.Producer().SendAll, app.Producer().SendTogether} {
			sent, err := send(ctx, slices.Repeat([]samsa.Record{rec}, 12))
			require.NoError(t, err)
			for _, rec := range sent {
				require.Equal(t, sent[0].Partition, rec.Partition)
			}
		}
	})
}
