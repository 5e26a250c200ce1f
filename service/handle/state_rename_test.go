package handle_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle"
)

var renamed = handle.Config{Group: "post", FormerGroup: "mail"}

func (f *fixture) requireStateRefusal(cfg handle.Config, state samsa.TypedTopic[int], want string) {
	f.Helper()
	ctx, cancel := context.WithTimeout(f.Context(), time.Minute)
	defer cancel()
	require.ErrorContains(f, handle.RunState(ctx, f.client, cfg, amounts, state, addAmount), want)
}

// requireRenamePause runs the group "post" for a minute, during which it must stay paused.
func (f *fixture) requireRenamePause(want string) {
	f.Helper()
	defer startState(f, renamed, totalsState, addAmount)()
	time.Sleep(time.Minute)
	require.Regexp(f, "paused_state: Handlers of group post .*"+want, f.pauses())
}

func TestGroupWithoutOffsetsDoesNotAdoptValues(t *testing.T) {
	withFixture(t, func(f *fixture) {
		stop := f.startTotals()
		f.produce(keyed("a", "1"))
		f.requireState(map[string]int{"a": 1})
		stop()
		f.requireStateRefusal(handle.Config{Group: "post"}, totalsState, `FormerGroup to "mail"`)
		require.NoError(f, f.client.DeleteTopic(f.Context(), topics.StateOwnerTopic("totals")))
		f.createTopics(samsa.TopicConfig{Name: "copy", Compact: true})
		f.produce(samsa.Record{Topic: "copy", Key: []byte("a"), Value: []byte("1")}, keyed("a", "10"))
		for _, state := range []string{"totals", "copy"} {
			f.requireStateRefusal(handle.Config{Group: "post"}, samsa.JSON[int](state), "no offsets for partitions [0]")
		}
		f.startTotals()
		f.requireState(map[string]int{"a": 11})
	})
}

func TestRenamedGroupCountsEachRecordOnce(t *testing.T) {
	withFixture(t, func(f *fixture) {
		require.NoError(f, f.client.AddPartitions(f.Context(), "orders", 3))
		stop := startState(f, handle.Config{}, totalsState, func(ctx context.Context, amount int, total *int) error {
			if amount == 100 {
				return handle.Later(20*time.Second, nil)
			}
			return addAmount(ctx, amount, total)
		})
		f.cluster.WaitIdle(f.T)
		stopFirst, stopSecond := startState(f, renamed, totalsState, addAmount), startState(f, renamed, totalsState, addAmount)
		f.produce(keyed("unfinished", "100"))
		f.produceToEachPartition("a")
		time.Sleep(10 * time.Second)
		stop()
		f.produceToEachPartition("a")
		time.Sleep(time.Minute)
		f.requireState(map[string]int{"a": 6, "unfinished": 100})
		f.requirePause("")

		stopRollback := f.startTotals()
		time.Sleep(time.Minute)
		stopFirst()
		stopSecond()
		f.produceToEachPartition("a")
		time.Sleep(time.Minute)
		f.requireState(map[string]int{"a": 9, "unfinished": 100})
		f.requireGroups("mail")

		stopRollback()
		f.produceToEachPartition("a")
		startState(f, renamed, totalsState, addAmount)
		f.requireState(map[string]int{"a": 12, "unfinished": 100})
	})
}

func TestInterruptedRenameContinues(t *testing.T) {
	withFixture(t, func(f *fixture) {
		stop := f.startTotals()
		f.produce(keyed("a", "1"))
		f.requireState(map[string]int{"a": 1})
		stop()
		f.deniedOperations.Store("write "+topics.StateOwnerTopic("totals"), true)
		f.requireRenamePause("not allowed")
		f.deniedOperations.Clear()
		f.produce(keyed("a", "10"))
		startState(f, renamed, totalsState, addAmount)
		f.requireState(map[string]int{"a": 11})
	})
}

func TestRenameAbandonsNoJob(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.leaveWaitingRecords(1)
		f.requireRenamePause(topics.WaitTopic("mail", "orders"))
		stop := startState(f, handle.Config{Attempts: 1}, totalsState, func(context.Context, int, *int) error { return errors.New("no") })
		time.Sleep(time.Minute)
		stop()
		f.requireRenamePause("samsa dead list mail")
		for letter, err := range handle.Letters(f.Context(), f.client, "mail") {
			require.NoError(f, err)
			require.NoError(f, handle.SendBack(f.Context(), f.client, "mail", letter))
		}
		f.requireRenamePause("mail.again")
		stop = f.startTotals()
		f.cluster.WaitIdle(f.T)
		stop()
		f.produce(keyed("b", "1"))
		startState(f, renamed, totalsState, addAmount)
		f.requireState(map[string]int{"a": 1, "b": 2})
		f.requireLogged(0, "wait topic was deleted")
	})
}

func TestFormerGroupIsValidated(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.requireStateRefusal(handle.Config{Group: "mail", FormerGroup: "mail"}, totalsState, "FormerGroup equals Group")
	})
}
