package backup_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/health"
)

func (f *fixture) points() (all []backup.Point) {
	f.Helper()
	for p, err := range backup.Points(f.ctx, f.store) {
		require.NoError(f, err)
		all = append(all, p)
	}
	return all
}

func (f *fixture) verify() backup.Verification {
	f.Helper()
	v, err := backup.Verify(f.ctx, f.store, backup.VerifyConfig{Deep: true})
	require.NoError(f, err)
	return v
}

func (f *fixture) staleBackups() int {
	return health.Check(f.ctx, health.Config{Client: f.client}).Count(health.StaleBackup)
}

func TestRunWritesTwoObjectsPerChangeAndNothingWhenIdle(t *testing.T) {
	sample.Heavy(t)
	run(t, func(f *fixture) {
		f.create(samsa.TopicConfig{Name: "orders", Partitions: 8}, samsa.TopicConfig{Name: "prices", Compact: true})
		cfg := backup.Config{Keep: 10 * time.Minute}
		stop := f.start(cfg)
		time.Sleep(time.Second)
		before := f.store.written()
		f.send("orders", 0, "a")
		f.send("orders", 5, "b")
		f.send("prices", 0, "tea=1")
		require.NoError(f, f.client.Group("billing").Commit(f.ctx, position("orders", 0, 1, "")))
		time.Sleep(10 * time.Second)
		require.Equal(f, before+2, f.store.written())

		time.Sleep(3 * cfg.Keep)
		require.NoError(f, stop())
		stop = f.start(cfg)
		time.Sleep(time.Minute)
		require.Equal(f, before+2, f.store.written())
		require.Zero(f, f.staleBackups())

		f.send("orders", 0, "last")
		require.NoError(f, stop())
		require.Equal(f, []string{"0:a", "1:last"}, f.archived(0, "orders", 0))
		require.Zero(f, f.logs.count("level=WARN")+f.logs.count("level=ERROR"))
	})
}

func TestRunSavesAddedPartitionsAtOnce(t *testing.T) {
	run(t, func(f *fixture) {
		f.create(samsa.TopicConfig{Name: "orders"})
		f.start(backup.Config{})
		time.Sleep(time.Second)
		require.NoError(f, f.client.AddPartitions(f.ctx, "orders", 2))
		time.Sleep(time.Second)
		require.Empty(f, f.archived(0, "orders", 1))
	})
}

func TestSecondWriterStandsByAndTakesOver(t *testing.T) {
	run(t, func(f *fixture) {
		f.create(samsa.TopicConfig{Name: "orders"})
		var dead atomic.Bool
		first := *f
		first.store = &spyStore{Store: f.store.Store}
		first.store.intercept(func(string, string) error {
			if dead.Load() {
				return errors.New("unplugged")
			}
			return nil
		})
		f.start(backup.Config{})
		time.Sleep(3 * time.Second)
		f.send("orders", 0, "the later writer gets this one")
		first.start(backup.Config{})
		time.Sleep(time.Second)
		before := f.store.written()
		for range 12 {
			f.send("orders", 0, "x")
			time.Sleep(5 * time.Second)
		}
		require.Equal(f, before, f.store.written())
		dead.Store(true)
		f.send("orders", 0, "y")
		time.Sleep(45 * time.Second)
		require.Equal(f, f.contents("orders", 0), f.archived(0, "orders", 0))
		time.Sleep(6 * time.Minute)
		require.Zero(f, f.staleBackups(), "the archive is up to date, although one writer fails")
	})
}

func TestRunOutlastsStoreOutageAndReportsIt(t *testing.T) {
	run(t, func(f *fixture) {
		f.create(samsa.TopicConfig{Name: "orders"})
		f.start(backup.Config{})
		time.Sleep(time.Second)
		f.store.intercept(func(op, name string) error {
			if op == "create" {
				return errors.New("no space left")
			}
			return nil
		})
		f.send("orders", 0, "a")
		time.Sleep(4 * time.Minute)
		require.Zero(f, f.staleBackups())
		time.Sleep(8 * time.Minute)
		problems := health.Check(f.ctx, health.Config{Client: f.client}).Problems
		require.Len(f, problems, 1)
		require.Contains(f, problems[0].Message, "no space left")
		require.Equal(f, []int{1, 1}, []int{f.logs.count("backup failed; retrying"), f.logs.count("backup is stale")})

		f.store.intercept(nil)
		time.Sleep(20 * time.Second)
		require.Zero(f, f.staleBackups())
		require.Equal(f, []string{"0:a"}, f.archived(0, "orders", 0))
	})
}

func TestRunEndsWithItsClient(t *testing.T) {
	run(t, func(f *fixture) {
		client, err := f.cluster.Dial(f.ctx)
		require.NoError(f, err)
		time.AfterFunc(time.Minute+time.Second, func() { _ = client.Close() })
		require.ErrorIs(f, backup.Run(f.ctx, client, f.store, backup.Config{}), samsa.ErrClosed)
	})
}

type overwritingStore struct{ backup.Store }

func (s overwritingStore) Create(ctx context.Context, name string, data []byte) error {
	if err := s.Store.Create(ctx, name, data); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

func TestRunRefusesBadStoreAndConfig(t *testing.T) {
	run(t, func(f *fixture) {
		require.ErrorIs(f, backup.Run(f.ctx, f.client, overwritingStore{f.store}, backup.Config{}), backup.ErrUnsuitableStore)
		require.Empty(f, f.objects("points"))
		for want, cfg := range map[string]backup.Config{"Interval is 10ns": {Interval: 10}, "Keep is 7ns": {Keep: 7}, "Config.Topics": {Topics: []string{"a,b"}}} {
			require.ErrorContains(f, backup.Run(f.ctx, f.client, f.store, cfg), want)
		}
		f.store.intercept(func(string, string) error { return errors.ErrUnsupported })
		require.ErrorIs(f, backup.Run(f.ctx, f.client, f.store, backup.Config{}), backup.ErrUnsuitableStore)
	})
}

func TestLongCopySavesProgressInPartialPoints(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	run(t, func(f *fixture) {
		f.create(samsa.TopicConfig{Name: "orders"})
		for range 24 {
			f.send("orders", 0, strings.Repeat("x", 900<<10))
		}
		ctx, cancel := context.WithCancel(f.ctx)
		defer cancel()
		cfg := backup.Config{Progress: func(p backup.Progress) {
			if time.Sleep(4 * time.Second); p.Bytes > 15<<20 {
				cancel()
			}
		}}
		_, err := backup.Once(ctx, f.client, f.store, cfg)
		require.ErrorIs(f, err, context.Canceled)
		saved := f.points()[0]
		require.True(f, saved.Partial)
		_, err = backup.Verify(f.ctx, f.store, backup.VerifyConfig{})
		require.ErrorIs(f, err, backup.ErrIncomplete)

		g := f.newCluster(1)
		_, err = backup.Recover(f.ctx, g.client, f.store)
		require.ErrorIs(f, err, backup.ErrIncomplete)
		lost := g.restore(backup.RestoreConfig{Partial: true}).Lost
		require.Equal(f, []backup.LostRange{{Topic: "orders", From: samsa.Offset(saved.Records), To: 24}}, lost)
		require.Equal(f, 24+gap, g.end("orders", 0).Offset)

		var copied int64
		whole, err := backup.Once(f.ctx, f.client, f.store, backup.Config{Progress: func(p backup.Progress) { copied = p.Bytes }})
		require.NoError(f, err)
		require.Equal(f, whole.Bytes-saved.Bytes, copied)
		require.EqualValues(f, 24, f.verify().Usable.Records)
	})
}

func TestOfflinePartitionMakesPointsPartial(t *testing.T) {
	run(t, func(f *fixture) {
		c := f.newCluster(3)
		c.create(samsa.TopicConfig{Name: "cache", Replicas: 1}, samsa.TopicConfig{Name: "orders"})
		complete := c.once()
		leader, err := c.cluster.Leader(f.ctx, "cache", 0)
		require.NoError(f, err)
		c.send("orders", 0, "a")
		require.NoError(f, c.cluster.KillAll())
		require.NoError(f, c.client.Close())
		time.Sleep(61 * time.Minute)
		for _, id := range c.cluster.Brokers() {
			if id != leader {
				require.NoError(f, c.cluster.Restart(f.ctx, id))
				c.client = c.cluster.Broker(id).Client()
			}
		}
		time.Sleep(30 * time.Second)
		_, err = backup.Once(f.ctx, c.client, f.store, backup.Config{})
		require.ErrorContains(f, err, "partition cache/0: it has no leader")
		require.Equal(f, []string{"0:a"}, f.archived(2, "orders", 0))

		_, err = backup.Recover(f.ctx, f.client, f.store)
		require.ErrorIs(f, err, backup.ErrIncomplete)
		require.ErrorContains(f, err, "the newest usable point is "+complete.String())
		require.Equal(f, complete.Number, f.restore(backup.RestoreConfig{}).Point.Number)
	})
}

func TestBackupOfSomeTopicsOmitsOthers(t *testing.T) {
	run(t, func(f *fixture) {
		f.create(samsa.TopicConfig{Name: "orders.eu"}, samsa.TopicConfig{Name: "clicks"})
		require.NoError(f, f.client.Group("stats").Commit(f.ctx, position("clicks", 0, 0, "")))
		p, err := backup.Once(f.ctx, f.client, f.store, backup.Config{Topics: []string{"orders.*"}})
		require.NoError(f, err)
		require.Equal(f, []int{1, 0}, []int{p.Topics, p.Groups})
		require.Equal(f, []backup.Point{p}, f.points())
	})
}

func TestMissedTombstoneCausesNewCopy(t *testing.T) {
	run(t, func(f *fixture) {
		f.create(samsa.TopicConfig{Name: "prices", Compact: true})
		f.send("prices", 0, "tea=1")
		f.send("prices", 0, "rum=2")
		f.once()
		f.send("prices", 0, "tea=")
		f.send("prices", 0, "gin=3")
		f.cluster.RunCleanup(f, "prices", 48*time.Hour)
		require.Equal(f, []string{"1:rum=2", "3:gin=3"}, f.contents("prices", 0))
		f.once()
		require.Equal(f, f.contents("prices", 0), f.archived(0, "prices", 0))
	})
}

func TestRecordsDeletedBeforeBackupAreReported(t *testing.T) {
	run(t, func(f *fixture) {
		f.create(samsa.TopicConfig{Name: "orders"})
		f.send("orders", 0, "a")
		f.once()
		f.send("orders", 0, "b", "c", "d")
		_, err := f.client.Topic("orders").Partition(0).DeleteBefore(f.ctx, 3)
		require.NoError(f, err)
		f.once()
		require.Equal(f, []string{"3:d"}, f.archived(0, "orders", 0))
		require.Equal(f, 1, f.logs.count("partition=0 from=1 to=3"))
	})
}

func TestPruningBoundsArchiveAndErasesDeletedRecords(t *testing.T) {
	sample.Heavy(t)
	run(t, func(f *fixture) {
		f.create(
			samsa.TopicConfig{Name: "orders", Retention: -1}, samsa.TopicConfig{Name: "doomed"},
			samsa.TopicConfig{Name: "users", Compact: true, Partitions: 2},
		)
		cfg := backup.Config{Keep: 8 * time.Minute}
		f.start(cfg)
		f.send("orders", 0, "secret order")
		f.send("orders", 0, "kept")
		f.send("doomed", 0, "secret topic")
		f.send("users", 0, "ann=secret address", "bob=1")
		f.send("users", 1, "cat=2")
		for i := range 120 {
			time.Sleep(10 * time.Second)
			f.send("orders", 0, fmt.Sprint(i))
		}
		points := f.points()
		require.Less(f, len(points), 65)
		require.GreaterOrEqual(f, time.Since(points[len(points)-1].Time), cfg.Keep)
		require.Less(f, len(f.objects("data")), 100)

		require.NoError(f, f.client.DeleteTopic(f.ctx, "doomed"))
		_, err := f.client.Topic("orders").Partition(0).DeleteBefore(f.ctx, 1)
		require.NoError(f, err)
		f.send("users", 0, "ann=")
		f.cluster.RunCleanup(f, "users", 0)
		require.True(f, f.archiveContains("secret"))
		time.Sleep(2*cfg.Keep + cfg.Keep/2)
		require.False(f, f.archiveContains("secret"))
		require.Equal(f, f.contents("orders", 0), f.archived(0, "orders", 0))
		require.Equal(f, []string{"0:cat=2"}, f.archived(0, "users", 1))
		f.verify()

		time.Sleep(3 * cfg.Keep)
		before := f.store.written()
		time.Sleep(2 * cfg.Keep)
		require.Equal(f, before, f.store.written(), "upkeep must come to rest")
	})
}

func TestHungStoreBlocksNeitherStartNorShutdown(t *testing.T) {
	run(t, func(f *fixture) {
		f.create(samsa.TopicConfig{Name: "orders"})
		released := make(chan struct{})
		f.store.intercept(func(string, string) error { <-released; return errors.New("stale file handle") })
		began := time.Now()
		f.recover()
		stop := f.start(backup.Config{})
		time.Sleep(time.Second)
		require.ErrorContains(f, stop(), "the store does not respond")
		require.Less(f, time.Since(began), 25*time.Second)
		close(released)
		time.Sleep(time.Minute) // for the abandoned calls to end
	})
}

func TestWriterThatCannotReachAPartitionYieldsToOneThatCan(t *testing.T) {
	sample.Heavy(t)
	run(t, func(f *fixture) {
		c := f.newCluster(3)
		c.create(samsa.TopicConfig{Name: "orders", Partitions: 3})
		dialed, embedded := *c, *c
		embedded.client = c.cluster.Broker(1).Client()
		embedded.start(backup.Config{})
		time.Sleep(3 * time.Second)
		embedded.send("orders", 0, "the dialed writer gets this one")
		dialed.start(backup.Config{})
		time.Sleep(time.Second)
		c.cluster.Cut(0, 3)
		for range 12 {
			for p := range samsa.PartitionID(3) {
				embedded.send("orders", p, "x")
			}
			time.Sleep(10 * time.Second)
		}
		require.Less(f, time.Since(f.verify().Usable.Time), 30*time.Second)
		c.cluster.Heal()
	})
}
