package backup_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/backup"
)

const gap = backup.DefaultGap

func position(topic string, p samsa.PartitionID, offset samsa.Offset, metadata string) samsa.Position {
	return samsa.Position{Topic: topic, Partition: p, Offset: offset, Metadata: metadata}
}

// positions returns a group's commits as "topic/partition@offset metadata".
func (f *fixture) positions(group string) (all []string) {
	f.Helper()
	info, err := f.client.Group(group).Info(f.ctx)
	require.NoError(f, err)
	for _, p := range info.Partitions {
		all = append(all, strings.TrimSpace(fmt.Sprintf("%s/%d@%d %s", p.Topic, p.Partition, p.Committed, p.Metadata)))
	}
	slices.Sort(all)
	return all
}

func TestRestoreKeepsKeyHistory(t *testing.T) {
	run(t, func(f *fixture) {
		f.create(samsa.TopicConfig{Name: "events"})
		f.once()
		require.NoError(f, f.client.AlterTopic(f.ctx, samsa.TopicConfig{Name: "events", KeyHistory: true}))
		f.send("events", 0, "ann=opened", "ann=paid")
		f.once()

		g := f.newCluster(1)
		g.restore(backup.RestoreConfig{})
		require.True(f, g.config("events").KeyHistory)
		require.Equal(f, f.config("events"), g.config("events"))
		require.Equal(f, f.contents("events", 0), g.contents("events", 0))
	})
}

func TestRestoreKeepsWhichSettingsWereChosen(t *testing.T) {
	const week = 7 * 24 * time.Hour
	run(t, func(f *fixture) {
		f.create(samsa.TopicConfig{Name: "default"}, samsa.TopicConfig{Name: "altered"})
		f.create(samsa.TopicConfig{Name: "chosen", Retention: week, KeyHash: samsa.XXHash64})
		f.once()
		require.NoError(f, f.client.AlterTopic(f.ctx, samsa.TopicConfig{Name: "altered", Retention: week}))
		f.once()

		g := f.newCluster(1)
		g.restore(backup.RestoreConfig{})
		require.True(f, g.config("default").HasDefaultRetention())
		require.False(f, g.config("altered").HasDefaultRetention())
		require.False(f, g.config("chosen").HasDefaultRetention())
		require.Equal(f, f.config("chosen"), g.config("chosen"))
	})
}

func TestRestoreKeepsOffsetsIDsConfigsAndPositions(t *testing.T) {
	run(t, func(f *fixture) {
		f.create(
			samsa.TopicConfig{Name: "orders", Partitions: 2, Retention: time.Hour, KeyHash: samsa.Murmur2, LogAppendTime: true},
			samsa.TopicConfig{Name: "prices", Compact: true},
		)
		f.send("orders", 0, "a", "b", "c")
		_, err := f.client.Topic("orders").Partition(0).DeleteBefore(f.ctx, 1)
		require.NoError(f, err)
		f.send("prices", 0, "tea=1", "rum=2", "tea=3")
		f.cluster.RunCleanup(f, "prices", 0)
		require.NoError(f, f.client.Group("billing").Commit(f.ctx, position("orders", 0, 2, "note"), position("orders", 1, 0, "")))
		point := f.once()

		g := f.newCluster(3)
		var phases []backup.Progress
		report := g.restore(backup.RestoreConfig{Progress: func(p backup.Progress) {
			if p.Bytes == p.TotalBytes && (len(phases) == 0 || phases[len(phases)-1] != p) {
				phases = append(phases, p)
			}
		}})
		require.Equal(f, []backup.Progress{
			{Phase: backup.Checking, Bytes: point.Bytes, TotalBytes: point.Bytes}, {Phase: backup.Loading, Bytes: point.Bytes, TotalBytes: point.Bytes},
		}, phases)
		require.Equal(f, point.Number, report.Point.Number)
		require.Equal(f, []string{"billing"}, report.Groups)
		require.Equal(f, []string{"1:b", "2:c"}, g.contents("orders", 0))
		require.Equal(f, []string{"1:rum=2", "2:tea=3"}, g.contents("prices", 0))
		require.Equal(f, []string{"orders/0@2 note", "orders/1@0"}, g.positions("billing"))
		for _, topic := range report.Topics {
			want := f.config(topic.Name)
			want.Replicas, want.MinISR = 3, 2
			require.Equal(f, want, g.config(topic.Name))
			require.Equal(f, f.end(topic.Name, 0).TopicID, g.end(topic.Name, 0).TopicID)
			require.Equal(f, topic.ArchivedID, topic.ID)
		}
		g.send("orders", 0, "d")
		require.Equal(f, []string{"1:b", "2:c", fmt.Sprint(3+gap, ":d")}, g.contents("orders", 0))
		require.Equal(f, point.Number, f.once().Number, "a restore without Adopt must leave the archive to its cluster")
	})
}

func TestRestoreKeepsChosenReplicasThatFit(t *testing.T) {
	run(t, func(f *fixture) {
		three := f.newCluster(3)
		three.create(samsa.TopicConfig{Name: "cache", Replicas: 1}, samsa.TopicConfig{Name: "events", MinISR: 3, Durability: samsa.Replicated})
		three.once()
		f.restore(backup.RestoreConfig{})
		events := f.config("events")
		require.Equal(f, []any{1, 1, samsa.Synced}, []any{events.Replicas, events.MinISR, events.Durability})
		four := f.newCluster(4)
		four.restore(backup.RestoreConfig{})
		require.Equal(f, three.config("cache"), four.config("cache"))
		require.Equal(f, three.config("events"), four.config("events"))
	})
}

func TestRestoreOfEarlierPointAvoidsAllLaterOffsets(t *testing.T) {
	run(t, func(f *fixture) {
		f.create(samsa.TopicConfig{Name: "orders"})
		once := func() backup.Point { // with a full point each minute
			p, err := backup.Once(f.ctx, f.client, f.store, backup.Config{Keep: 8 * time.Minute})
			require.NoError(f, err)
			return p
		}
		var times []time.Time
		for i := range 5 {
			f.send("orders", 0, fmt.Sprint("v", i))
			times = append(times, once().Time)
			time.Sleep(25 * time.Second)
		}
		require.NoError(f, f.client.AddPartitions(f.ctx, "orders", 2))
		f.send("orders", 1, "late")
		time.Sleep(time.Minute)
		once()
		require.NoError(f, f.client.DeleteTopic(f.ctx, "orders"))
		once()

		for i, at := range times {
			g := f.newCluster(1)
			require.EqualValues(f, i+1, g.restore(backup.RestoreConfig{At: at.Add(time.Second)}).Point.Number)
			require.Len(f, g.contents("orders", 0), i+1)
			require.Equal(f, []samsa.Offset{5 + gap, 1 + gap}, []samsa.Offset{g.end("orders", 0).Offset, g.end("orders", 1).Offset})
		}
		g := f.newCluster(1)
		_, err := backup.Restore(f.ctx, g.client, f.store, backup.RestoreConfig{At: times[0].Add(-time.Second)})
		require.ErrorIs(f, err, backup.ErrEmpty)
		require.ErrorContains(f, err, "the oldest is 1 of")
		g.restore(backup.RestoreConfig{Point: 2, Gap: backup.NoGap})
		require.EqualValues(f, 2, g.end("orders", 0).Offset)
		require.Equal(f, 1, g.config("orders").Partitions)
	})
}

func TestRestoreNeverOverwritesOrReusesAnID(t *testing.T) {
	run(t, func(f *fixture) {
		f.create(samsa.TopicConfig{Name: "invoices"}, samsa.TopicConfig{Name: "orders"})
		f.send("orders", 0, "a")
		require.NoError(f, f.client.Group("billing").Commit(f.ctx, position("orders", 0, 1, "")))
		f.once()
		restored := f.newCluster(1)
		restored.restore(backup.RestoreConfig{})

		for _, g := range []*fixture{f, restored} {
			require.NoError(f, g.client.DeleteTopic(f.ctx, "orders"))
			_, err := backup.Restore(f.ctx, g.client, f.store, backup.RestoreConfig{NewIDs: true})
			require.ErrorIs(f, err, samsa.ErrTopicExists)
			require.ErrorContains(f, err, `topic "invoices"`)
			_, err = backup.Restore(f.ctx, g.client, f.store, backup.RestoreConfig{Topics: []string{"ord*"}})
			require.ErrorIs(f, err, backup.ErrTopicIDUsed)
			require.ErrorContains(f, err, "UPDATE samsa_offsets")
			require.Equal(f, []string{"invoices"}, unexported.KnownTopics(g.client))

			topic := g.restore(backup.RestoreConfig{Topics: []string{"orders"}, NewIDs: true}).Topics[0]
			require.NotEqual(f, topic.ArchivedID, topic.ID)
			require.Equal(f, topic.ID, g.end("orders", 0).TopicID)
			g.restore(backup.RestoreConfig{Topics: []string{"orders"}, Rename: map[string]string{"orders": "before"}, NewIDs: true})
			require.Equal(f, []string{"0:a"}, g.contents("before", 0))
			require.Equal(f, []string{"before/0@1", "orders/0@1"}, g.positions("billing"))
		}
	})
}

func TestRestoreRejectsBadConfigBeforeAnyChange(t *testing.T) {
	run(t, func(f *fixture) {
		g := f.newCluster(1)
		_, err := backup.Restore(f.ctx, g.client, f.store, backup.RestoreConfig{})
		require.ErrorIs(f, err, backup.ErrEmpty)
		f.create(samsa.TopicConfig{Name: "a"}, samsa.TopicConfig{Name: "b"})
		f.once()
		for want, cfg := range map[string]backup.RestoreConfig{
			"choose one":                       {Point: 1, At: time.Now()},
			"Gap is -2":                        {Gap: -2},
			"has the points 1 to 1, and not 7": {Point: 7},
			"RestoreConfig.Topics":             {Topics: []string{"a b"}},
			`has no topic "c"`:                 {Topics: []string{"a", "c"}},
			"not among the restored":           {Topics: []string{"a"}, Rename: map[string]string{"b": "c"}},
			`two topics the name "A"`:          {Rename: map[string]string{"b": "A"}},
			`Name "x y"`:                       {Rename: map[string]string{"b": "x y"}},
		} {
			_, err := backup.Restore(f.ctx, g.client, f.store, cfg)
			require.ErrorContains(f, err, want)
			require.Empty(f, unexported.KnownTopics(g.client))
		}
	})
}

// A group that starts at the end must still read a partition that is younger than itself.
func TestRestoreKeepsAddedPartitionUnreadForStartLatest(t *testing.T) {
	run(t, func(f *fixture) {
		f.create(samsa.TopicConfig{Name: "orders"})
		consumer, err := f.client.NewConsumer(samsa.ConsumerConfig{Group: "mail", Topics: []string{"orders"}, Start: samsa.StartLatest})
		require.NoError(f, err)
		ctx, cancel := context.WithTimeout(f.ctx, 10*time.Second)
		defer cancel()
		for _, err := range consumer.Records(ctx) {
			require.NoError(f, err)
		}
		require.NoError(f, consumer.Close())
		require.NoError(f, f.client.AddPartitions(f.ctx, "orders", 2))
		f.send("orders", 1, "unread")
		f.once()
		g := f.newCluster(1)
		g.recover()
		require.Equal(f, []string{"orders/0@0", "orders/1@0"}, g.positions("mail"))
	})
}

func TestRecoverContinuesAfterInterruptionAtEachStoreCall(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	for n, finished := int32(1), false; !finished; n++ {
		run(t, func(f *fixture) {
			f.create(samsa.TopicConfig{Name: "invoices"}, samsa.TopicConfig{Name: "orders"})
			f.send("invoices", 0, "a")
			f.send("orders", 0, "b", "c")
			require.NoError(f, f.client.Group("billing").Commit(f.ctx, position("orders", 0, 1, "")))
			f.once()

			g := f.newCluster(1)
			ctx, cancel := context.WithCancel(f.ctx)
			defer cancel()
			var calls atomic.Int32
			f.store.intercept(func(string, string) error {
				if calls.Add(1) >= n {
					cancel()
				}
				return nil
			})
			_, err := backup.Recover(ctx, g.client, f.store)
			finished = err == nil
			f.store.intercept(nil)
			g.recover()
			require.Equal(f, []string{"0:b", "1:c"}, g.contents("orders", 0))
			require.Equal(f, []string{"orders/0@1"}, g.positions("billing"))
			require.Equal(f, 2+gap, g.end("orders", 0).Offset)
			require.Len(f, f.objects("points"), 2)
		})
	}
}

func TestConcurrentRecoveriesRestoreOnce(t *testing.T) {
	for _, delay := range []time.Duration{0, 3 * time.Millisecond, 11 * time.Millisecond, 40 * time.Millisecond} {
		run(t, func(f *fixture) {
			f.create(samsa.TopicConfig{Name: "orders", Partitions: 3})
			f.send("orders", 1, "a")
			require.NoError(f, f.client.Group("billing").Commit(f.ctx, position("orders", 1, 0, "")))
			f.once()
			f.store.intercept(func(string, string) error { time.Sleep(2 * time.Millisecond); return nil })
			g := f.newCluster(1)
			var all errgroup.Group
			for i := range 5 {
				all.Go(func() error {
					time.Sleep(time.Duration(i) * delay)
					if _, err := backup.Recover(f.ctx, g.client, f.store); err != nil || i > 0 {
						return err
					}
					return g.client.Group("billing").Commit(f.ctx, position("orders", 1, 1, ""))
				})
			}
			require.NoError(f, all.Wait())
			require.Equal(f, 1+gap, g.end("orders", 1).Offset)
			require.Equal(f, []string{"orders/1@1"}, g.positions("billing"), "a slow restore has rewound the group")
		})
	}
}

func TestAdoptionFencesOldCluster(t *testing.T) {
	run(t, func(f *fixture) {
		require.Zero(f, f.recover(), "an empty archive")
		f.create(samsa.TopicConfig{Name: "orders"})
		f.send("orders", 0, "a")
		stop := f.start(backup.Config{})
		time.Sleep(time.Second)
		require.Zero(f, f.recover(), "a cluster that has its data")

		g := f.newCluster(1)
		_, err := backup.Once(f.ctx, g.client, f.store, backup.Config{})
		require.ErrorIs(f, err, backup.ErrForeign)
		require.EqualValues(f, 1, g.restore(backup.RestoreConfig{Adopt: true}).Point.Number)
		f.send("orders", 0, "from the old cluster")
		time.Sleep(15 * time.Second)
		require.Equal(f, 1, f.logs.count("backup stopped"))
		require.ErrorIs(f, stop(), backup.ErrForeign)
		_, err = backup.Recover(f.ctx, f.client, f.store)
		require.ErrorIs(f, err, backup.ErrForeign)

		// A second loss, before any further point, must not use the offsets of this record again.
		g.send("orders", 0, "lost")
		h := f.newCluster(1)
		h.recover()
		h.send("orders", 0, "b")
		h.once()
		require.Equal(f, []string{"0:a", fmt.Sprint(1+2*gap, ":b")}, f.archived(0, "orders", 0))
		require.Len(f, f.objects("data"), 2, "an adoption reuses the archived records")
	})
}

func TestUnreachableStoreStopsOnlyAnEmptyCluster(t *testing.T) {
	run(t, func(f *fixture) {
		unreachable := errors.New("no route to the store")
		f.store.intercept(func(string, string) error { return unreachable })
		_, err := backup.Recover(f.ctx, f.client, f.store)
		require.ErrorIs(f, err, unreachable)
		require.ErrorContains(f, err, "object points/")
		f.create(samsa.TopicConfig{Name: "orders"})
		f.recover()
		require.Equal(f, 1, f.logs.count("cluster not compared with its backup"))
	})
}
