package backup_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/internal/archive"
)

func TestRecoverUsesCompletePointOfIdleCluster(t *testing.T) {
	run(t, func(f *fixture) {
		f.create(samsa.TopicConfig{Name: "orders"})
		f.send("orders", 0, "a")
		stop := f.start(backup.Config{Interval: time.Minute, Progress: func(backup.Progress) { time.Sleep(time.Minute) }})
		time.Sleep(61*time.Minute + time.Second)
		for range 7 {
			f.send("orders", 0, strings.Repeat("x", 900<<10))
		}
		time.Sleep(5 * time.Minute)
		require.NoError(f, stop())
		f.alter(archive.PointName(3), remove) // as if the machine had been lost during that copy
		require.True(f, f.points()[0].Partial)
		require.EqualValues(f, 1, f.newCluster(1).recover().Point.Number)
	})
}

func TestRestorePositionsGroupsInPartitionsAddedAfterThePoint(t *testing.T) {
	run(t, func(f *fixture) {
		f.create(samsa.TopicConfig{Name: "orders"})
		require.NoError(f, f.client.Group("mail").Commit(f.ctx, position("orders", 0, 0, "")))
		f.once()
		require.NoError(f, f.client.AddPartitions(f.ctx, "orders", 2))
		f.once()

		g := f.newCluster(1)
		g.restore(backup.RestoreConfig{Point: 1})
		g.send("orders", 1, "new")
		consumer, err := g.client.NewConsumer(samsa.ConsumerConfig{Group: "mail", Topics: []string{"orders"}, Start: samsa.StartLatest})
		require.NoError(f, err)
		ctx, cancel := context.WithTimeout(f.ctx, 10*time.Second)
		defer cancel()
		require.Equal(f, []string{fmt.Sprint(gap, ":new")}, g.format(consumer.Records(ctx)))
		require.NoError(f, consumer.Close())
	})
}
