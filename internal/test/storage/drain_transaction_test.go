package storage

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
)

// transactionSizes runs a backlog of calls that each send 256 KiB, with the given space above the 32 MiB that
// the broker keeps free. It returns the number of calls in each transaction.
func transactionSizes(t *testing.T, spaceBytes int64, run func(context.Context, *samsa.Client, handle.Config) error) (sizes []int) {
	const calls = 64
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Logger: quiet, Topics: []samsa.TopicConfig{{Name: "in", Partitions: 1}, {Name: "out", Partitions: 1}}})
		c.Seed(t, "in", make([]samsatest.Record, calls)...)
		c.Disk(1).Limit(1 << 30)
		other, err := c.Disk(1).Create("other")
		require.NoError(t, err)
		require.NoError(t, other.Truncate(1<<30-c.Disk(1).Used()-32<<20-spaceBytes))
		require.NoError(t, other.Close())
		require.NoError(t, c.Kill(1)) // a start queries the free space
		require.NoError(t, c.Restart(t.Context(), 1))
		client, err := c.Dial(t.Context())
		require.NoError(t, err)
		c.Delay(0, 1, 10*time.Millisecond)
		c.Go(t, func(ctx context.Context) error {
			return run(ctx, client, handle.Config{Group: "work", Topics: []string{"in"}, Logger: quiet})
		})
		sizes = recordsPerTransaction(t, c, "out", calls)
	})
	return sizes
}

// recordsPerTransaction waits for n records in a topic with one partition.
func recordsPerTransaction(t *testing.T, c *samsatest.Cluster, topic string, n int) (sizes []int) {
	c.Collect(t, topic, n)
	p := c.Client().Topic(topic).Partition(0)
	info, err := p.Info(t.Context())
	require.NoError(t, err)
	next := samsa.Offset(-1)
	for rec, err := range p.Range(t.Context(), 0, info.HighWatermark) {
		require.NoError(t, err)
		if rec.Offset != next { // a marker has ended the previous transaction
			sizes = append(sizes, 0)
		}
		sizes[len(sizes)-1]++
		next = rec.Offset + 1
	}
	return sizes
}

func sendOutput(ctx context.Context) error {
	return handle.Send(ctx, samsa.Record{Topic: "out", Value: make([]byte, 256<<10)})
}

func TestTransactionsGrowWithTheFreeSpace(t *testing.T) {
	for name, run := range map[string]func(context.Context, *samsa.Client, handle.Config) error{
		"records": func(ctx context.Context, client *samsa.Client, cfg handle.Config) error {
			return handle.Run(ctx, client, cfg, func(ctx context.Context, _ samsa.Record) error { return sendOutput(ctx) })
		},
		"batches": func(ctx context.Context, client *samsa.Client, cfg handle.Config) error {
			cfg.BatchSize = 1
			return handle.RunBatch(ctx, client, cfg, func(ctx context.Context, _ []samsa.Record) error { return sendOutput(ctx) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, 4, slices.Max(transactionSizes(t, 63<<20, run)), "the broker refuses new work")
			require.Equal(t, 9, slices.Max(transactionSizes(t, 70<<20, run)))
			sizes := transactionSizes(t, 280<<20, run)
			require.Equal(t, 1, sizes[0], "the space is not known yet")
			require.Greater(t, slices.Max(sizes), 16)
		})
	}
}

func TestSchedulerRoundsGrowWithTheFreeSpace(t *testing.T) {
	const count = 40
	for limit, want := range map[int64]int{queueDiskBytes: 9, 1 << 30: 21} {
		synctest.Test(t, func(t *testing.T) {
			c := samsatest.SetupConfig(t, samsatest.Config{
				Brokers: 1, Broker: samsa.Config{DiskLimit: limit}, Logger: quiet, Topics: []samsa.TopicConfig{{Name: "archive", Partitions: 1}},
			})
			app, _ := (&queue{T: t, dial: c.Dial}).startApp(func(app *service.App) { app.Sends(archivedJobs) })
			due := service.At(time.Now().Add(2 * time.Minute))
			for number := range count {
				require.NoError(t, archivedJobs.Send(t.Context(), app, newJob(number, plain, 50_000), due))
			}
			time.Sleep(3 * time.Minute)
			require.InDelta(t, want, slices.Max(recordsPerTransaction(t, c, "archive", count)), 1)
		})
	}
}
