package handle_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
)

// requirePause checks the cause of the pause that health reports, or that it reports none if cause is empty.
func (f *fixture) requirePause(cause string) {
	f.Helper()
	problems := health.Check(f.Context(), health.Config{Client: f.client}).Problems
	i := slices.IndexFunc(problems, func(p health.Problem) bool { return p.Kind == "paused_state" })
	require.Equal(f, cause != "", i >= 0, problems)
	if i >= 0 {
		require.Equal(f, "mail", problems[i].Group)
		require.Contains(f, problems[i].String(), cause)
	}
}

func TestGroupWithStateDoesNotExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := samsatest.New(t.Context(), samsatest.Config{Brokers: 1, Broker: samsa.Config{GroupExpiry: time.Hour}})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, c.Close()) })
		f := &fixture{T: t, cluster: c, client: c.Client()}
		f.createTopics(samsa.TopicConfig{Name: "orders"})
		for total := 1; total <= 2; total++ {
			stop := f.startTotals()
			f.produce(keyed("a", "1"))
			f.requireState(map[string]int{"a": total})
			stop()
			time.Sleep(48 * time.Hour)
		}
	})
}

// evictAndDelete deletes a group whose one member keeps running. The member learns of its eviction at once, so
// the attempt is repeated if it has rejoined first.
func (f *fixture) evictAndDelete(group *samsa.Group) {
	for range 100 {
		time.Sleep(10*time.Second + 123*time.Millisecond) // between two heartbeats
		info, err := group.Info(f.Context())
		require.NoError(f, err)
		require.NoError(f, group.Evict(f.Context(), info.Members[0].ID))
		if err := group.Delete(f.Context()); !errors.Is(err, samsa.ErrGroupNotEmpty) {
			require.NoError(f, err)
			return
		}
	}
	f.Fatal("the member has always rejoined before the deletion")
}

func TestStatePausesAfterItsOffsetsAreLost(t *testing.T) {
	for _, running := range []bool{false, true} {
		withFixture(t, func(f *fixture) {
			stop, group := f.startTotals(), f.client.Group("mail")
			f.produce(keyed("a", "1"))
			f.requireState(map[string]int{"a": 1})
			f.requirePause("")
			if running { // the member joins again without a restart, as after a long outage
				f.evictAndDelete(group)
			} else {
				stop()
				require.NoError(f, group.Delete(f.Context()))
				f.startTotals()
			}
			time.Sleep(time.Minute)
			lostAt := time.Now()
			f.produce(keyed("a", "10"))
			time.Sleep(time.Minute)
			require.Equal(f, map[string]int{"a": 1}, readState(f, totalsState))
			f.requireLogged(1, `level=ERROR msg="`+statePaused)
			f.requirePause("no offsets for partitions [0]")

			require.NoError(f, group.Reset(f.Context(), samsa.StartAt(lostAt), "orders"))
			f.requireState(map[string]int{"a": 11})
			f.requirePause("")
		})
	}
}

// leaveWaitingRecords stops a member that has n records of key "a" in the wait topic, and has counted a
// later one of "b".
func (f *fixture) leaveWaitingRecords(n int) {
	stop := startState(f, handle.Config{}, totalsState, func(ctx context.Context, amount int, total *int) error {
		if rec, _ := handle.Current(ctx); string(rec.Key) == "a" {
			return handle.Later(2*time.Minute, nil)
		}
		return addAmount(ctx, amount, total)
	})
	f.produce(append(slices.Repeat([]samsa.Record{keyed("a", "1")}, n), keyed("b", "1"))...)
	time.Sleep(100 * time.Second)
	stop()
	require.Equal(f, map[string]int{"b": 1}, readState(f, totalsState))
}

func TestStateRepeatsNoRecordWithoutItsWaitTopic(t *testing.T) {
	sample.Heavy(t)
	const few, many = 3, 5000 // a commit lists a few waiting records
	wait := topics.WaitTopic("mail", "orders")
	t.Run("deleted with few records", func(t *testing.T) {
		withFixture(t, func(f *fixture) {
			f.leaveWaitingRecords(few)
			require.NoError(f, f.client.DeleteTopic(f.Context(), wait))
			f.startTotals()
			time.Sleep(time.Minute)
			f.requireState(map[string]int{"a": few, "b": 1})
		})
	})
	t.Run("deleted with many records", func(t *testing.T) {
		withFixture(t, func(f *fixture) {
			f.leaveWaitingRecords(many)
			f.deniedOperations.Store("read "+wait, true) // the deletion then falls within a takeover
			f.startTotals()
			time.Sleep(5 * time.Second)
			require.NoError(f, f.client.DeleteTopic(f.Context(), wait))
			time.Sleep(time.Minute)
			require.Equal(f, map[string]int{"b": 1}, readState(f, totalsState))
			f.requirePause("was deleted")

			require.NoError(f, f.client.DeleteTopic(f.Context(), "totals"))
			require.NoError(f, f.client.Group("mail").Reset(f.Context(), samsa.StartEarliest, "orders"))
			require.NoError(f, f.client.DeleteTopic(f.Context(), topics.StateOwnerTopic("totals")))
			f.requireState(map[string]int{"a": many, "b": 1})
		})
	})
	t.Run("denied", func(t *testing.T) {
		withFixture(t, func(f *fixture) {
			f.leaveWaitingRecords(many)
			f.deniedOperations.Store("write "+wait, true)
			f.startTotals()
			time.Sleep(time.Minute)
			require.Equal(f, map[string]int{"b": 1}, readState(f, totalsState))
			f.requirePause(wait)
			f.deniedOperations.Clear()
			f.requireState(map[string]int{"a": many, "b": 1})
			time.Sleep(10 * time.Second)
			f.requirePause("")
		})
	})
}
