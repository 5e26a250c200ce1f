package trim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
)

func TestTrimmerDeletesOneToTwoMinutesAfterTheCommit(t *testing.T) {
	for name, prepare := range map[string]func(*fixture){
		"watching the commits": func(*fixture) {},
		"polling": func(f *fixture) {
			f.deny(func(r samsa.Request) bool { return r.Topic == topics.Offsets && r.Operation == samsa.OpRead })
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, public, func(f *fixture) {
				prepare(f)
				f.run()
				for i, pause := range []time.Duration{time.Second, 50 * time.Second, 10 * time.Minute, 3 * time.Hour} {
					time.Sleep(pause)
					f.commit("work", at(samsa.Offset(i+1)))
					time.Sleep(time.Minute - time.Millisecond)
					f.requireStart(samsa.Offset(i))
					time.Sleep(time.Minute + time.Second)
					f.requireStart(samsa.Offset(i + 1))
				}
			})
		})
	}
}

// The partitions of a round wait for one description of each group. If they did so on a mutex, this test would hang.
func TestRoundLetsVirtualTimePass(t *testing.T) {
	withFixture(t, public, func(f *fixture) {
		f.must(f.admin.AddPartitions(f.t.Context(), jobs, 2))
		f.send(jobs, 1, 10)
		second := at(5)
		second.Partition = 1
		f.commit("work", at(4), second)
		f.Delay(0, 1, time.Millisecond)
		f.requireTrimmedTo(4, 5)
	})
}

func TestTrimmerSleepsUntilAPublicTopicHasARecord(t *testing.T) {
	withFixture(t, public, func(f *fixture) {
		requireDeleted := func(commit samsa.Position, want ...samsa.Offset) {
			f.commit("work", commit)
			time.Sleep(2*Delay + time.Second)
			f.requireStart(want...)
			time.Sleep(2 * time.Hour) // the broker's own cleanup resumes parked fetches
			require.Zero(f.t, f.requestsDuring(3*time.Hour))
		}
		f.run()
		requireDeleted(at(10), 10)

		f.inOpenTransaction(samsa.TransactorConfig{}, sendOne, func() {})
		requireDeleted(at(11), 11) // the marker stays

		f.must(f.admin.DeleteTopic(f.t.Context(), jobs))
		time.Sleep(5 * Delay)
		f.create(jobs)
		requireDeleted(at(10), 10)

		f.must(f.admin.AddPartitions(f.t.Context(), jobs, 2))
		f.send(jobs, 1, 3)
		added := at(3)
		added.Partition = 1
		requireDeleted(added, 10, 3)
		require.Empty(f.t, f.reported())
	})
}

func TestTrimmerSleepsWhileAnIdleGroupHoldsTheRecords(t *testing.T) {
	withFixture(t, public, func(f *fixture) {
		f.run()
		time.Sleep(5 * Delay)
		require.Zero(f.t, f.requestsDuring(50*time.Minute))
	})
}

func TestTrimmerOfAPrivateTopicSleepsUntilItIsWoken(t *testing.T) {
	withFixture(t, private, func(f *fixture) {
		f.run()
		time.Sleep(Delay) // the first round may have to wait for a coordinator
		require.Zero(f.t, f.requestsDuring(3*time.Hour))
		f.commit("work", at(4))
		f.trimmer.Wake()
		time.Sleep(2*Delay + time.Second)
		f.requireStart(4)
		require.Zero(f.t, f.requestsDuring(3*time.Hour))
		require.Empty(f.t, f.reported())
	})
}

func TestTrimmerReportsAStallOnlyAfterItsLimit(t *testing.T) {
	const firstFailure = Delay
	denyDeletions := func(f *fixture) {
		f.commit("work", at(4))
		f.deny(isDeletion)
	}
	for name, c := range map[string]struct {
		target  Target
		prepare func(*fixture)
		silent  time.Duration // the time of the last round without a report
		group   string
	}{
		"private topic": {private, denyDeletions, firstFailure + time.Hour, ""},
		"denial":        {public, denyDeletions, 2 * Delay, "work"},
		"named group":   {public, func(*fixture) {}, time.Hour + Delay, "work"},
		"other group": {public, func(f *fixture) {
			f.commit("work", at(4))
			f.commit("other", at(0))
		}, time.Hour + Delay, "other"},
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, c.target, func(f *fixture) {
				c.prepare(f)
				f.run()
				time.Sleep(c.silent + Delay/2)
				require.Empty(f.t, f.reported())
				time.Sleep(Delay)
				require.Len(f.t, f.reported(), 1)
				require.Equal(f.t, c.group, f.reported()[0].Group)
				time.Sleep(time.Hour - Delay)
				require.Len(f.t, f.reported(), 1)
				time.Sleep(2 * Delay)
				require.Len(f.t, f.reported(), 2)
			})
		})
	}
}

func TestTrimmerReportsNoGroupThatMakesProgress(t *testing.T) {
	withFixture(t, public, func(f *fixture) {
		f.run()
		for offset := range samsa.Offset(5) {
			time.Sleep(50 * time.Minute)
			f.commit("work", at(offset+1))
		}
		require.Empty(f.t, f.reported())
	})
}
