package handle_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/samsalog/samsa/service/handle"
)

func TestRunStateRejectsConflictingDeclarations(t *testing.T) {
	withFixture(t, func(f *fixture) {
		stop := f.startTotals()
		f.cluster.WaitIdle(f.T)
		stop()
		mail := handle.Config{Group: "mail"}
		for _, tc := range []struct {
			cfg                handle.Config
			input, state, want string
		}{
			{handle.Config{Group: "other"}, "orders", "totals", `holds the state of group "mail"`},
			{mail, "refunds", "totals", `for topic "orders"`},
			{mail, "orders", "refunds", "must be compacted"},
			{mail, "orders", "orders", "both input and state"},
			{mail, "orders*", "totals", "use 1 to 249"},
			{mail, "orders", "__consumer_offsets", "__consumer_offsets"},
			{mail, "orders", "mail.dead", "mail.dead"},
			{mailGroupConfig("orders", "refunds"), "orders", "totals", "merge several topics"},
			{handle.Config{Group: "mail", Consumer: samsa.ConsumerConfig{Assignor: "uniform"}}, "orders", "totals", "leave it empty"},
		} {
			ctx, cancel := context.WithTimeout(f.Context(), time.Second)
			require.ErrorContains(f, handle.RunState(ctx, f.client, tc.cfg, samsa.JSON[int](tc.input), samsa.JSON[int](tc.state), addAmount), tc.want)
			cancel()
		}
	})
}

func TestStateAdoptsExistingValues(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.createTopics(samsa.TopicConfig{Name: "totals", Compact: true, Partitions: 2, KeyHash: samsa.Murmur2})
		want := make(map[string]int)
		for _, key := range "abcdefgh" {
			f.produce(samsa.Record{Topic: "totals", Key: []byte{byte(key)}, Value: []byte("10")}, keyed(string(key), "1"))
			want[string(key)] = 11
		}
		require.ErrorContains(f, handle.RunState(f.Context(), f.client, mailGroupConfig(), amounts, totalsState, addAmount), "copy them to a new topic")
		require.NoError(f, f.client.AddPartitions(f.Context(), "orders", 3))
		f.requireStateRefusal(mailGroupConfig(), totalsState, "no offsets for partitions [0]")
		require.NoError(f, f.client.Group("mail").Reset(f.Context(), samsa.StartEarliest, "orders"))
		f.startTotals()
		f.requireState(want)
	})
}

func TestStatePausesAfterItsTopicIsDeleted(t *testing.T) {
	withFixture(t, func(f *fixture) {
		stop := f.startTotals()
		f.produce(keyed("a", "1"))
		f.requireState(map[string]int{"a": 1})
		require.NoError(f, f.client.DeleteTopic(f.Context(), "totals"))
		f.produce(keyed("a", "2"))
		time.Sleep(time.Minute)
		f.requireLogged(1, `level=ERROR msg="`+statePaused)
		require.NotContains(f, unexported.KnownTopics(f.client), "totals")
		f.requirePause("the state topic was deleted")

		stop()
		f.createTopics(samsa.TopicConfig{Name: "totals", Compact: true})
		f.startTotals()
		time.Sleep(time.Minute)
		f.requireLogged(2, "the state topic was deleted")
		require.Empty(f, readState(f, totalsState))

		require.NoError(f, f.client.Group("mail").Reset(f.Context(), samsa.StartEarliest, "orders"))
		require.NoError(f, f.client.DeleteTopic(f.Context(), topics.StateOwnerTopic("totals")))
		f.requireState(map[string]int{"a": 3})
	})
}

func TestStatePausesWhileRecreatedInputLacksPartitions(t *testing.T) {
	withFixture(t, func(f *fixture) {
		require.NoError(f, f.client.AddPartitions(f.Context(), "orders", 3))
		f.startTotals()
		f.produceToEachPartition("a")
		f.requireState(map[string]int{"a": 3})
		f.recreateTopic("orders")
		time.Sleep(time.Minute)
		f.produceToEachPartition("a")
		f.requireLogged(1, "add partitions until it has 3")
		f.requirePause("add partitions until it has 3")
		require.NoError(f, f.client.AddPartitions(f.Context(), "orders", 3))
		f.requireState(map[string]int{"a": 4})
	})
}

func TestStateWaitsForMembersOfEarlierReleases(t *testing.T) {
	for _, rollback := range []bool{false, true} {
		withFixture(t, func(f *fixture) {
			require.NoError(f, f.client.AddPartitions(f.Context(), "orders", 2))
			start := func() {
				startState(f, handle.Config{Attempts: 1}, totalsState, addAmount)
				time.Sleep(10 * time.Second)
			}
			if rollback {
				start()
			}
			old, err := f.client.NewConsumer(samsa.ConsumerConfig{Group: "mail", Topics: []string{"orders"}, Manual: true})
			require.NoError(f, err)
			go func() {
				for range old.Records(f.Context()) {
					continue
				}
			}()
			if time.Sleep(10 * time.Second); !rollback {
				start()
			}
			f.produceToEachPartition("a", "b", "c", "d")
			time.Sleep(5 * time.Minute)
			f.requireLogged(1, "plain consumers, or handlers of an earlier release")
			f.requirePause("plain consumers, or handlers of an earlier release")
			require.Empty(f, readState(f, totalsState))
			require.NoError(f, old.Close())
			f.requireState(map[string]int{"a": 2, "b": 2, "c": 2, "d": 2})
		})
	}
}

func TestStateWaitsForPermissionToTransact(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.deniedOperations.Store(string(samsa.OpTransact), true)
		startState(f, handle.Config{Attempts: 1}, totalsState, addAmount)
		f.produce(keyed("a", "1"))
		time.Sleep(time.Minute)
		f.requireLogged(1, `level=ERROR msg="`+statePaused)
		f.requirePause("not allowed")
		f.deniedOperations.Clear()
		f.requireState(map[string]int{"a": 1})
		time.Sleep(10 * time.Second)
		f.requirePause("")
	})
}

func TestStateAfterRestore(t *testing.T) {
	for name, cfg := range map[string]backup.RestoreConfig{
		"whole": {}, "new IDs": {NewIDs: true}, "selection": {Topics: []string{"orders", "totals"}}, "without state": {Topics: []string{"orders"}},
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(f *fixture) {
				require.NoError(f, f.client.AddPartitions(f.Context(), "orders", 2))
				f.deniedOperations.Store(string(samsa.OpDelete), true) // the finished records stay in the forward topic
				stop := f.startTotals()
				f.produceToEachPartition("a")
				f.requireState(map[string]int{"a": 2})
				stop()
				f.produceToEachPartition("a")
				store := storetest.Memory()
				_, err := backup.Once(f.Context(), f.client, store, backup.Config{Topics: cfg.Topics})
				require.NoError(f, err)

				if f.deniedOperations.Clear(); cfg.NewIDs {
					for _, name := range unexported.KnownTopics(f.client) {
						require.NoError(f, f.client.DeleteTopic(f.Context(), name))
					}
				} else {
					require.NoError(f, f.cluster.Close())
					f.cluster = samsatest.Start(f.T, 1)
					f.client = f.cluster.Client()
				}
				_, err = backup.Restore(f.Context(), f.client, store, cfg)
				require.NoError(f, err)
				f.startTotals()
				f.produceToEachPartition("a")
				if len(cfg.Topics) == 1 {
					time.Sleep(time.Minute)
					f.requireLogged(1, "the state topic was deleted")
					return
				}
				f.requireState(map[string]int{"a": 6})
			})
		})
	}
}

func TestUnrelatedBackupSelectionOmitsOwnerTopic(t *testing.T) {
	refunds := []string{"refunds"}
	for _, selections := range [][2][]string{{refunds, nil}, {nil, refunds}} {
		withFixture(t, func(f *fixture) {
			f.startTotals()
			f.cluster.WaitIdle(f.T)
			store := storetest.Memory()
			_, err := backup.Once(f.Context(), f.client, store, backup.Config{Topics: selections[0]})
			require.NoError(f, err)
			other := samsatest.Start(f.T, 1).Client()
			_, err = backup.Restore(f.Context(), other, store, backup.RestoreConfig{Topics: selections[1]})
			require.NoError(f, err)
			require.Equal(f, refunds, unexported.KnownTopics(other))
		})
	}
}

func TestStateDetectsLossOfOffsetsAfterRestoreWithNewIDs(t *testing.T) {
	withFixture(t, func(f *fixture) {
		stop := f.startTotals()
		f.produce(keyed("a", "1"))
		f.requireState(map[string]int{"a": 1})
		stop()
		store := storetest.Memory()
		_, err := backup.Once(f.Context(), f.client, store, backup.Config{})
		require.NoError(f, err)
		for _, name := range unexported.KnownTopics(f.client) {
			require.NoError(f, f.client.DeleteTopic(f.Context(), name))
		}
		_, err = backup.Restore(f.Context(), f.client, store, backup.RestoreConfig{NewIDs: true})
		require.NoError(f, err)
		f.requirePause("")
		require.NoError(f, f.client.Group("mail").Delete(f.Context()))
		f.requirePause("progress is lost")
	})
}
