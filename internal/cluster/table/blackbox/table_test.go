package blackbox

import (
	"context"
	"fmt"
	"iter"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

func TestOpenCatchesUpAndWaitSeesOwnWrite(t *testing.T) {
	cfg := pricesConfig
	cfg.Partitions = 4
	withFixture(t, cfg, func(f *fixture) {
		f.put("tea", 1)
		f.put("tea", 2)
		f.put("milk", 3)
		f.send("milk", nil)
		begun := time.Now()
		table := f.openTable()
		require.Equal(t, map[string]int{"tea": 2}, table.content())
		require.Zero(t, time.Since(begun), "empty partitions must not delay the opening")

		f.slow.Store(true)
		require.NoError(t, table.Wait(f.ctx, f.put("tea", 4)))
		price, ok, err := table.Get("tea")
		require.Equal(t, []any{4, true, nil}, []any{price, ok, err})
		require.NoError(t, table.Wait(f.ctx, f.send("tea", nil)))
		price, ok, err = table.Get("tea")
		require.Equal(t, []any{0, false, nil}, []any{price, ok, err})
	})
}

func TestDisconnectedTableDropsKeysWhoseTombstonesAreGone(t *testing.T) {
	withFixture(t, pricesConfig, func(f *fixture) {
		for i, key := range []string{"tea", "milk", "salt"} {
			f.put(key, i)
		}
		table := f.openTable()
		f.offline.Store(true)
		f.put("jam", 7)
		f.send("milk", nil)
		f.put("tea", 8)
		time.Sleep(tombstoneLifetime)
		f.requireNoTombstones()
		table.requireOneStep(map[string]int{"jam": 7, "tea": 8, "salt": 2})
		require.Equal(t, 3+3, table.events, "an unchanged key causes no event")
	})
}

// Each pass over the log takes longer than the tombstone retention, and keys are deleted during all.
func TestSlowLoadDropsKeysWhoseTombstonesAreGone(t *testing.T) {
	withFixture(t, pricesConfig, func(f *fixture) {
		want := make(map[string]int)
		for i := range 40 {
			want[fmt.Sprint(i)] = i
			f.put(fmt.Sprint(i), i)
		}
		f.send("0", nil)
		f.slow.Store(true)
		deleted := make(chan struct{})
		go func() {
			defer close(deleted)
			for i := 1; i < 8; i++ {
				time.Sleep(20 * time.Second)
				f.send(fmt.Sprint(i), nil)
			}
		}()
		table := f.openTable()
		opened := table.content()
		<-deleted
		require.NotContains(t, opened, "0")
		for i := range 8 {
			delete(want, fmt.Sprint(i))
		}
		table.requireContent(want)
	})
}

func TestTableWarnsOnceIfTombstonesKeepExpiringUnread(t *testing.T) {
	for retention, warnings := range map[time.Duration]int{time.Second: 1, time.Hour: 0} {
		cfg := samsa.TopicConfig{Name: prices.Name, Compact: true, MaxCompactionLag: time.Second, TombstoneRetention: retention}
		withFixture(t, cfg, func(f *fixture) {
			for i := range 100 {
				f.put(fmt.Sprint(i), i)
			}
			var logged strings.Builder
			client, err := samsa.Dial(f.ctx, samsa.DialConfig{Addrs: []string{"a"}, Transport: f, Logger: slog.New(slog.NewTextHandler(&logged, nil))})
			require.NoError(t, err)
			table, err := prices.OpenTable(f.ctx, client)
			require.NoError(t, err)

			f.slow.Store(true) // a sweep now outlasts several outages
			var last samsa.Record
			for i := range 4 {
				f.offline.Store(true)
				last = f.send(fmt.Sprint(i), nil)
				time.Sleep(tombstoneLifetime)
				f.offline.Store(false)
				time.Sleep(20 * time.Second)
			}
			require.NoError(t, table.Wait(f.ctx, last))
			require.NoError(t, table.Close())
			require.NoError(t, client.Close())
			require.Equal(t, warnings, strings.Count(logged.String(), "raise the topic's TombstoneRetention"))
		})
	}
}

func TestRecreatedTopicReplacesContentInOneStep(t *testing.T) {
	withFixture(t, pricesConfig, func(f *fixture) {
		old := f.put("tea", 1)
		f.put("milk", 2)
		table := f.openTable()
		f.offline.Store(true)
		cfg := pricesConfig
		cfg.Partitions = 2
		f.recreateTopic(cfg)
		want := map[string]int{"tea": 3, "jam": 4, "salt": 5, "rice": 6}
		for key, value := range want {
			f.put(key, value)
		}
		table.requireOneStep(want)
		require.ErrorIs(t, table.Wait(f.ctx, old), samsa.ErrUnknownTopic)

		require.NoError(t, f.admin().DeleteTopic(f.ctx, prices.Name))
		require.ErrorIs(t, table.Sync(f.ctx), samsa.ErrUnknownTopic)
		synctest.Wait()
		require.Empty(t, table.content())
	})
}

func TestTruncatedLogIsReadAgain(t *testing.T) {
	for name, later := range map[string]map[string]int{
		"shorter":     {"jam": 4},
		"same length": {"jam": 4, "rice": 5},
		"longer":      {"jam": 4, "rice": 5, "oil": 6},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := samsa.TopicConfig{Name: prices.Name, Compact: true, Durability: samsa.Unsynced}
			withFixture(t, cfg, func(f *fixture) {
				f.put("tea", 1)
				lost := f.put("milk", 2)
				table := f.openTable()
				f.offline.Store(true)
				f.cutPower()
				require.Empty(t, f.storedRecords())
				for key, value := range later {
					f.put(key, value)
				}
				table.requireOneStep(later)
				if name == "shorter" {
					require.ErrorIs(t, table.Wait(f.ctx, lost), samsa.ErrOutOfRange)
				}
			})
		})
	}
}

func TestDeleteBeforeDropsKeys(t *testing.T) {
	withFixture(t, pricesConfig, func(f *fixture) {
		f.put("tea", 1)
		milk := f.put("milk", 2)
		table := f.openTable()
		_, err := f.admin().Topic(prices.Name).Partition(0).DeleteBefore(f.ctx, milk.Offset)
		require.NoError(t, err)
		table.requireContent(map[string]int{"milk": 2})
	})
}

func TestKeysThatMoveToAddedPartitions(t *testing.T) {
	withFixture(t, samsa.TopicConfig{Name: prices.Name, Compact: true}, func(f *fixture) {
		var moved []string
		for i := 0; len(moved) < 3; i++ {
			if p, _ := samsa.Murmur2.Partition(fmt.Append(nil, i), 2); p == 1 {
				moved = append(moved, fmt.Sprint(i))
				f.put(fmt.Sprint(i), 1)
			}
		}
		table := f.openTable()
		f.grow(2)
		f.put(moved[0], 2) // in the same millisecond as the old value
		f.send(moved[1], nil)
		want := map[string]int{moved[0]: 2, moved[2]: 1}
		table.requireContent(want)
		f.openTable().requireContent(want)

		time.Sleep(time.Second)
		f.deleteFromPartition(moved[0], 0) // the clean-up that AddPartitions recommends
		table.requireContent(want)
		f.openTable().requireContent(want)
	})
}

func TestUndecodableValueReplacesOldOneWithError(t *testing.T) {
	withFixture(t, pricesConfig, func(f *fixture) {
		f.put("tea", 1)
		f.put("milk", 2)
		table := f.openTable()
		bad := f.send("tea", []byte("cheap"))
		table.requireContent(map[string]int{"tea": undecodable, "milk": 2})
		price, _, err := table.Get("tea")
		var decodeErr *samsa.DecodeError
		require.ErrorAs(t, err, &decodeErr)
		require.Equal(t, bad.Offset, decodeErr.Offset)
		require.Zero(t, price)
		f.put("tea", 3)
		table.requireContent(map[string]int{"tea": 3, "milk": 2})
	})
}

func TestSlowWatcherReceivesOnlyNetChanges(t *testing.T) {
	withFixture(t, pricesConfig, func(f *fixture) {
		f.put("milk", 0)
		table := f.openTable()
		ctx, cancel := context.WithTimeout(f.ctx, time.Second)
		defer cancel()
		var got []samsa.TableEntry[int]
		for e, err := range table.Watch(ctx) {
			require.NoError(t, err)
			for i := 0; i < 50 && len(got) == 0; i++ {
				f.put("tea", i)
				require.NoError(t, table.Wait(ctx, f.put(fmt.Sprint("short-lived ", i), i)))
				f.send("milk", nil)
				require.NoError(t, table.Wait(ctx, f.send(fmt.Sprint("short-lived ", i), nil)))
			}
			got = append(got, e)
		}
		require.Equal(t, []samsa.TableEntry[int]{{Key: "milk"}, {Key: "tea", Value: 49}, {Key: "milk", Deleted: true}}, got)
	})
}

func lastError[T any](all iter.Seq2[T, error]) (last error) {
	for _, last = range all {
	}
	return last
}

func TestTableReportsLastingFailures(t *testing.T) {
	withFixture(t, pricesConfig, func(f *fixture) {
		rec := f.put("tea", 1)
		table := f.openTable()
		requireFailure := func(want error) {
			require.ErrorIs(t, lastError(table.Watch(f.ctx)), want)
			require.ErrorIs(t, lastError(table.All()), want)
			_, ok, err := table.Get("tea")
			require.False(t, ok)
			require.ErrorIs(t, err, want)
			require.ErrorIs(t, table.Wait(f.ctx, rec), want)
			require.ErrorIs(t, table.Sync(f.ctx), want)
		}
		f.forbidden.Store(true)
		requireFailure(samsa.ErrDenied)
		_, err := prices.OpenTable(f.ctx, f.reader)
		require.ErrorIs(t, err, samsa.ErrDenied)

		f.forbidden.Store(false)
		time.Sleep(time.Second)
		require.Equal(t, map[string]int{"tea": 1}, table.content())
		require.NoError(t, table.Close())
		requireFailure(samsa.ErrClosed)

		table = f.openTable()
		require.NoError(t, f.reader.Close())
		requireFailure(samsa.ErrClosed)
	})
}

func TestTableRejectsBadInput(t *testing.T) {
	withFixture(t, pricesConfig, func(f *fixture) {
		_, err := samsa.JSON[int]("missing").OpenTable(f.ctx, f.reader)
		require.ErrorIs(t, err, samsa.ErrUnknownTopic)
		require.NoError(t, f.admin().CreateTopic(f.ctx, samsa.TopicConfig{Name: "events"}))
		_, err = samsa.JSON[int]("events").OpenTable(f.ctx, f.reader)
		require.ErrorIs(t, err, samsa.ErrInvalidTopic)
		require.ErrorContains(t, err, "set TopicConfig.Compact")
		_, err = samsa.TypedTopic[int]{Name: prices.Name}.OpenTable(f.ctx, f.reader)
		require.ErrorContains(t, err, "Decode is nil")

		table := f.openTable()
		require.ErrorIs(t, table.Wait(f.ctx, samsa.Record{Topic: "events"}), samsa.ErrInvalidTopic)
		require.ErrorIs(t, table.Wait(f.ctx, samsa.Record{Topic: prices.Name, Offset: -1}), samsa.ErrOutOfRange)

		f.offline.Store(true)
		ctx, cancel := context.WithTimeout(f.ctx, time.Second)
		defer cancel()
		_, err = prices.OpenTable(ctx, f.reader)
		require.ErrorIs(t, err, context.DeadlineExceeded)
	})
}

func TestTableFollowsNewLeaderAndWaitIdleWaitsForIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cluster := t.Context(), samsatest.Start(t, 3)
		require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: prices.Name, Compact: true}))
		leader, err := cluster.Leader(ctx, prices.Name, 0)
		require.NoError(t, err)
		survivor := cluster.Broker(leader%3 + 1).Client()
		producer, err := survivor.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		_, err = prices.Send(ctx, producer, []byte("tea"), 1)
		require.NoError(t, err)
		table, err := prices.OpenTable(ctx, cluster.Client())
		require.NoError(t, err)

		require.NoError(t, cluster.Kill(leader))
		for _, id := range cluster.Brokers() {
			cluster.Delay(id, 0, 100*time.Millisecond)
		}
		_, err = prices.Send(ctx, producer, []byte("tea"), 2)
		require.NoError(t, err)
		cluster.WaitIdle(t)
		price, _, err := table.Get("tea")
		require.NoError(t, err)
		require.Equal(t, 2, price)
	})
}

func TestDecodeRunsOnlyForEntriesAndItsPanicIsADecodeError(t *testing.T) {
	withFixture(t, samsa.TopicConfig{Name: prices.Name, Compact: true}, func(f *fixture) {
		f.put("tea", 1)
		f.put("tea", 22)
		f.put("salt", 3)
		f.send("salt", nil)
		bad := f.put("milk", 4)
		var decoded []string
		secondDigit := samsa.TypedTopic[byte]{Name: prices.Name, Decode: func(b []byte) (byte, error) {
			decoded = append(decoded, string(b))
			return b[1], nil
		}}
		table, err := secondDigit.OpenTable(f.ctx, f.reader)
		require.NoError(t, err)
		require.ElementsMatch(t, []string{"22", "4"}, decoded)
		_, _, err = table.Get("milk")
		var decodeErr *samsa.DecodeError
		require.ErrorAs(t, err, &decodeErr)
		require.Equal(t, bad.Offset, decodeErr.Offset)
		require.ErrorContains(t, err, "panic in TypedTopic.Decode")

		require.NoError(t, table.Wait(f.ctx, f.put("milk", 45)))
		digit, _, err := table.Get("milk")
		require.NoError(t, err)
		require.EqualValues(t, '5', digit)
	})
}
