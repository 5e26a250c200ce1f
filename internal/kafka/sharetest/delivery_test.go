package sharetest

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
)

func TestWaitingWorkersTakeTurnsWithoutDelay(t *testing.T) {
	run(t, 3, func(t *testing.T, f *fixture) {
		first, second, third := f.start("a", 1), f.start("b", 2), f.start("c", 3)
		var fetches sync.WaitGroup
		began := time.Now()
		for _, fetch := range []func(){
			func() {
				got := first.expect("x1")
				time.Sleep(100 * time.Millisecond)
				first.mark(share.Release, got...).flush()
			},
			func() { second.expect("y1") },
			func() { third.expect("x2") },
		} {
			fetches.Go(fetch)
			synctest.Wait()
		}
		f.produce("x")
		time.Sleep(50 * time.Millisecond)
		f.produce("y")
		fetches.Wait()
		require.Less(t, time.Since(began), 115*time.Millisecond)
	})
}

func TestNextCoordinatorRefusesOldHolderAndKeepsConfirmedState(t *testing.T) {
	run(t, 3, func(t *testing.T, f *fixture) {
		coordinator, _ := f.coordinator()
		w := f.start("a", coordinator%3+1)
		f.produce("x", "y", "z")
		got := w.expect("x1 y1 z1")
		w.mark(share.Accept, got[1]).mark(share.Release, got[2]).flush()
		require.NoError(t, f.PowerFail(coordinator))
		time.Sleep(15 * time.Second)
		_, err := w.mark(share.Accept, got[0]).exchange(0)
		require.Equal(t, kafkaError(errcode.ShareSessionNotFound), err)
		w.expect("x1 z2")
	})
}

func TestDeposedCoordinatorDeliversNothing(t *testing.T) {
	run(t, 3, func(t *testing.T, f *fixture) {
		old, _ := f.coordinator()
		require.NoError(t, f.Client().TransferLeader(t.Context(), "jobs", 0, old))
		w := f.start("a", old)
		f.produce("x")
		w.mark(share.Release, w.expect("x1")...).flush()
		f.Isolate(old)
		got, err := w.exchange(1)
		require.Empty(t, got, "it cannot know that the others have not replaced it")
		require.Error(t, err)
		f.Heal()
		time.Sleep(10 * time.Second)
		w.expect("x2")
	})
}

func TestFetchWithAcknowledgementsWaitsForOneFsync(t *testing.T) {
	const fsync, fetches = 5 * time.Millisecond, 40
	for brokers, withoutAcks := range map[int]float64{1: 0, 3: 1} {
		run(t, brokers, func(t *testing.T, f *fixture) {
			w := f.start("a", 1)
			f.produce(slices.Repeat([]string{"x"}, 2*fetches)...)
			for _, id := range f.Brokers() {
				f.Disk(id).Delay(fsync)
			}
			w.maxRecords = 1
			var got []delivery
			began := time.Now()
			for range fetches {
				got = w.expect("x1")
			}
			require.InDelta(t, withoutAcks, float64(time.Since(began)/fetches)/float64(fsync), 0.25)
			began = time.Now()
			for range fetches {
				got = w.mark(share.Accept, got...).expect("x1")
			}
			require.InDelta(t, 1, float64(time.Since(began)/fetches)/float64(fsync), 0.25)
		})
	}
}

func TestNewGroupGetsWaitingRecords(t *testing.T) {
	run(t, 1, func(_ *testing.T, f *fixture) {
		f.produce("w")
		f.join("a", 1).expect("w1")
	})
}

func TestStoredPositionOutlastsChangeOfStart(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		require.Zero(t, f.configure("mail", "auto.offset.reset=latest"))
		f.produce("w")
		f.start("a", 1).leave()
		require.Zero(t, f.configure("mail", "auto.offset.reset=earliest"))
		f.produce("x")
		f.join("b", 1).expect("x1")
	})
}

func TestFirstPositionSurvivesPowerCut(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		require.Zero(t, f.configure("mail", "auto.offset.reset=latest"))
		f.produce("w")
		f.start("a", 1)
		f.produce("x")
		require.NoError(t, f.PowerFailAll())
		f.restart(1)
		f.join("b", 1).expect("x1")
	})
}

func TestWorkerThatStartsBeforeItsTopicSkipsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, samsatest.Config{})
		require.Zero(t, f.configure("mail", "auto.offset.reset=latest"))
		w := f.join("a", 1)
		require.NoError(t, f.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "jobs", Partitions: 3}))
		f.produce("x")
		require.NoError(t, w.heartbeat(0))
		w.expect("x1")
	})
}

func TestWorkerThatMovesToAnotherListenerDoesNotWaitForItsLocks(t *testing.T) {
	run(t, 3, func(_ *testing.T, f *fixture) {
		w := f.start("a", 1)
		f.produce("x")
		w.expect("x1")
		f.join("a", 2).expect("x2")
	})
}

func TestLargeBatchIsNotSentToEachWorker(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		w := f.start("a", 1)
		f.produce(slices.Repeat([]string{strings.Repeat("x", 1000)}, 100)...)
		w.maxRecords = 2
		w.mark(share.Release, w.expect("x1 x1")[0]).expect("x2 x1")
		require.Less(t, w.received, 4500)
	})
}

func TestGroupGetsOnlyCommittedRecordsAndEndsWithoutLag(t *testing.T) {
	for name, configs := range map[string][]string{"defaults": nil, "from the end": {"auto.offset.reset=latest"}} {
		t.Run(name, func(t *testing.T) { testOnlyCommittedRecords(t, configs) })
	}
}

func testOnlyCommittedRecords(t *testing.T, configs []string) {
	run(t, 3, func(t *testing.T, f *fixture) {
		if configs != nil {
			require.Zero(t, f.configure("mail", configs...))
		}
		w := f.join("a", 1)
		transactor, err := f.Client().NewTransactor(samsa.TransactorConfig{})
		require.NoError(t, err)
		defer transactor.Close()
		transact := func(value string, outcome error) {
			require.ErrorIs(t, transactor.Do(t.Context(), func(tx *samsa.Tx) error {
				require.NoError(t, errors.Join(tx.Send(samsa.Record{Topic: "jobs", Value: []byte(value)}), tx.Flush()))
				w.expect("")
				return outcome
			}), outcome)
		}
		transact("x", nil) // it is open at the group's start
		w.mark(share.Accept, w.expect("x1")...)
		transact("y", errors.ErrUnsupported)
		w.expect("")
		require.Zero(t, f.lag())
	})
}

func TestGroupLogsRecordsThatRetentionHasDeleted(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		w := f.start("a", 1)
		f.produce("v", "w")
		got := w.expect("v1 w1")
		f.produce("x")
		f.produce("y")
		_, err := f.Client().Topic("jobs").Partition(0).DeleteBefore(t.Context(), 3)
		require.NoError(t, err)
		w.mark(share.Release, got[0]).mark(share.Reject, got[1]).expect("y1")
		time.Sleep(time.Second)
		require.Regexp(t, `records deleted before the share group had finished them.* offsets=2 `, f.log())
		require.Regexp(t, `failed records were deleted before they became dead letters.* records=1`, f.log())
		require.EqualValues(t, 1, f.lag())
	})
}

func TestGroupGetsRecordsThatReuseOffsetsAfterUncleanElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, samsatest.Config{Topics: []samsa.TopicConfig{{Name: "jobs", Partitions: 1, Replicas: 2, MinISR: 1}}})
		info, err := f.Client().Topic("jobs").Partition(0).Info(t.Context())
		require.NoError(t, err)
		leader, follower := info.Replicas[0], info.Replicas[1]
		f.start("a", 6-leader-follower)
		require.NoError(t, f.Kill(follower))
		time.Sleep(15 * time.Second)
		f.produce("x", "y")
		w := f.join("a", 6-leader-follower)
		w.mark(share.Accept, w.expect("x1 y1")...).flush()
		require.NoError(t, f.Kill(leader))
		f.restart(follower)
		time.Sleep(time.Minute)
		_, err = f.Client().ElectUnclean(t.Context(), "jobs", 0, follower)
		require.NoError(t, err)
		f.produce("p", "q", "r")
		f.join("a", follower).expect("p1 q1 r1")
		require.Contains(t, f.log(), "the partition has lost its last records")
	})
}

func TestFetchOfDeletedTopicDoesNotSpin(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		w := f.start("a", 1)
		require.NoError(t, f.Client().DeleteTopic(t.Context(), "jobs"))
		began := time.Now()
		_, err := w.exchange(1)
		require.Equal(t, kafkaError(errcode.UnknownTopicID), err)
		require.Equal(t, 100*time.Millisecond, time.Since(began).Round(50*time.Millisecond))
	})
}

func TestSoleBrokerDeliversWhileAnotherWorkersAcknowledgementIsSynced(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		first, second := f.start("a", 1), f.start("b", 1)
		f.produce("x")
		first.mark(share.Accept, first.expect("x1")...)
		f.produce("y")
		f.Disk(1).Delay(time.Second)
		var acknowledging sync.WaitGroup
		acknowledging.Go(first.flush)
		defer acknowledging.Wait()
		synctest.Wait()
		began := time.Now()
		second.expect("y1")
		require.Less(t, time.Since(began), 100*time.Millisecond)
	})
}

func TestPartitionsOfSeveralLeadersTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, samsatest.Config{Topics: []samsa.TopicConfig{{Name: "jobs", Partitions: 3}}})
		w := f.start("a", 1)
		time.AfterFunc(time.Millisecond, func() { f.produce("x") })
		began := time.Now()
		w.expect("x1")
		require.Less(t, time.Since(began), 100*time.Millisecond, "the idle leaders hold nothing up")
		for key := range strings.SplitSeq("abcdefghijklmnopqrstuvwxyz", "") {
			f.Seed(t, "jobs", samsatest.Record{Key: key, Value: "y"})
		}
		w.maxRecords = 1
		require.ElementsMatch(t, []samsa.PartitionID{0, 1, 2}, []samsa.PartitionID{w.expect("y1")[0].Partition, w.expect("y1")[0].Partition, w.expect("y1")[0].Partition})
	})
}

func TestPartitionsTakeTurnsWhateverLiesBetweenTheFetches(t *testing.T) {
	for name, between := range map[string]func(*fixture, *worker) *worker{
		"a commit": func(_ *fixture, w *worker) *worker {
			w.flush()
			return w
		},
		"two commits": func(_ *fixture, w *worker) *worker {
			w.flush()
			w.flush()
			return w
		},
		"a new session": func(f *fixture, w *worker) *worker {
			w.flush()
			w.leave()
			return f.join("a", 1)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFixture(t, samsatest.Config{Brokers: 1, Topics: []samsa.TopicConfig{{Name: "jobs", Partitions: 6}}})
			w := f.start("a", 1)
			for key := range 100 {
				f.Seed(t, "jobs", samsatest.Record{Key: strconv.Itoa(key), Value: "x"})
			}
			var polls [6]int
			for range 12 {
				w.maxRecords = 2
				got := w.expect("x1 x1")
				polls[got[0].Partition]++
				w = between(f, w.mark(share.Accept, got...))
			}
			require.Equal(t, [6]int{2, 2, 2, 2, 2, 2}, polls, name)
		})
	}
}

func TestIdleWorkerWritesNothing(t *testing.T) {
	run(t, 3, func(t *testing.T, f *fixture) {
		w := f.start("a", 1)
		_, n := f.coordinator()
		end := func() samsa.Offset {
			info, err := f.Client().Topic(topics.Offsets).Partition(n).Info(t.Context())
			require.NoError(t, err)
			return info.HighWatermark
		}
		before, began := end(), time.Now()
		for range 10 {
			require.NoError(t, w.heartbeat(0))
			w.expect("")
		}
		require.Equal(t, before, end())
		require.Equal(t, 5*time.Second, time.Since(began).Round(100*time.Millisecond))
	})
}
