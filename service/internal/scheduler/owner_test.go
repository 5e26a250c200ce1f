package scheduler

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/base/loglimit"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/internal/logread"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

// An ownerFixture has an owner of the topic "orders" whose rounds the test runs. It has committed
// its first round, and the time is a whole second.
type ownerFixture struct {
	*owner
	t        *testing.T
	cluster  *samsatest.Cluster
	consumer *samsa.Consumer
}

func withOwner(t *testing.T, test func(*testing.T, *ownerFixture)) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		n := namesOf("orders")
		f := &ownerFixture{t: t}
		f.cluster = samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Topics: []samsa.TopicConfig{{Name: n.topic}}})
		s, err := New(f.cluster.Client(), slog.New(slog.DiscardHandler), 0)
		require.NoError(t, err)
		defer s.Close()
		require.NoError(t, n.ensureTopics(ctx, s.router))

		f.consumer, err = s.client.NewConsumer(samsa.ConsumerConfig{Group: n.group, Topics: []string{n.commands}, Manual: true})
		require.NoError(t, err)
		go func() {
			for {
				if _, err := f.consumer.Poll(ctx, 100); err != nil {
					return
				}
			}
		}()
		require.NoError(t, f.cluster.WaitAssigned(ctx, n.group, 1))
		synctest.Wait()

		f.owner = &owner{candidate: newCandidate(s, n), router: s.router, producer: s.producers[0]}
		f.ids, _ = n.lookUp(s.router)
		f.readAhead = logread.NewReadAhead(*f.tableReader())
		defer f.readAhead.Release()
		f.transactor, err = s.client.NewTransactor(samsa.TransactorConfig{Consumer: f.consumer, ManualOffsets: true, Timeout: time.Minute})
		require.NoError(t, err)
		require.NoError(t, f.takeOver(ctx, f.consumer, nil))
		f.round()
		time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second)))
		test(t, f)
	})
}

// sendAfter returns the command for a job whose value is its ID.
func sendAfter(id string, delay time.Duration) jobtable.Command {
	due := time.Now().Add(delay).UnixMilli()
	return jobtable.Command{Op: jobtable.Send, ID: id, Due: due, Payload: jobtable.Payload{Value: []byte(id)}}
}

func (f *ownerFixture) record(c jobtable.Command) samsa.Record {
	rec, err := f.recordOf(f.router, c)
	require.NoError(f.t, err)
	return rec
}

func (f *ownerFixture) store(commands ...jobtable.Command) {
	for _, c := range commands {
		_, err := f.producer.Send(f.t.Context(), f.record(c))
		require.NoError(f.t, err)
	}
}

// round stores the commands, and runs one round.
func (f *ownerFixture) round(commands ...jobtable.Command) (caughtUp bool) {
	f.store(commands...)
	caughtUp, err := f.runRound(f.t.Context())
	require.NoError(f.t, err)
	synctest.Wait() // for the markers
	return caughtUp
}

func (f *ownerFixture) delivered() (recs []samsa.Record) {
	for rec, err := range f.service.client.Topic(f.topic).Partition(0).Range(f.t.Context(), 0, -1) {
		require.NoError(f.t, err)
		recs = append(recs, rec)
	}
	return recs
}

func (f *ownerFixture) pauseDeliveries() {
	f.pausedUntil = time.Now().Add(time.Hour)
	f.deliveryErr = errors.New("delivery failed")
}

// runSuccessor runs a new owner of the same candidate for a while.
func (f *ownerFixture) runSuccessor(d time.Duration) {
	require.NoError(f.t, f.transactor.Close())
	ctx, cancel := context.WithTimeout(f.t.Context(), d)
	defer cancel()
	require.ErrorIs(f.t, f.own(ctx, f.consumer, f.ids, nil), context.DeadlineExceeded)
}

func TestOwnerDoublesItsTransactionTimeoutUpToALimit(t *testing.T) {
	for timeouts, want := range map[int]time.Duration{0: 10 * time.Second, 1: 20 * time.Second, 4: 80 * time.Second} {
		withOwner(t, func(t *testing.T, f *ownerFixture) {
			f.timeouts = timeouts
			f.runSuccessor(time.Second)
			listed, err := f.router.Transactions().List(t.Context(), txn.ListRequest{})
			require.NoError(t, err)
			var got []time.Duration
			for _, info := range listed {
				got = append(got, time.Duration(info.TimeoutMs)*time.Millisecond)
			}
			require.Contains(t, got, want)
		})
	}
}

func TestOwnerPausesDeliveriesAfterRepeatedFailures(t *testing.T) {
	for failures, pause := range map[int]time.Duration{1: 0, 2: time.Second, 4: 4 * time.Second, 100: maxPause} {
		withOwner(t, func(t *testing.T, f *ownerFixture) {
			f.round(sendAfter("a", 0))
			f.deliveryFailures = failures
			f.deliveryErr = errors.New("delivery failed")
			began := time.Now()
			f.runSuccessor(pause + time.Second)
			delivered := f.delivered()
			require.Len(t, delivered, 1, failures)
			require.WithinDuration(t, began.Add(pause), delivered[0].Time, time.Second/4, failures)
		})
	}
}

func TestOwnerTakesOverWithoutACommitIfTheGroupMatchesTheTable(t *testing.T) {
	withOwner(t, func(t *testing.T, f *ownerFixture) {
		f.round(sendAfter("a", time.Hour))
		successor := &owner{candidate: f.candidate, ids: f.ids, router: f.router, producer: f.producer}
		require.NoError(t, successor.takeOver(t.Context(), f.consumer, nil))
		require.False(t, successor.mustCommit)
		require.Equal(t, f.cursor, successor.cursor)
		require.Equal(t, f.target, successor.target)
	})
}

func TestOwnerDeletesOnlyAppliedCommandsAfterADelay(t *testing.T) {
	withOwner(t, func(t *testing.T, f *ownerFixture) {
		trim := func() (start samsa.Offset) {
			f.trim(t.Context())
			start, _, err := f.service.client.Topic(f.commands).Partition(0).Bounds(t.Context())
			require.NoError(t, err)
			return start
		}
		f.round(sendAfter("applied", time.Hour))
		f.store(sendAfter("stored", time.Hour))
		require.Zero(t, trim())
		time.Sleep(trimDelay)
		require.EqualValues(t, 1, trim())
	})
}

func TestSuccessorContinuesTheDeletionOfAppliedCommands(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*ownerFixture)
		start  samsa.Offset
	}{
		"same log":             {func(*ownerFixture) {}, 1},
		"log that was rewound": {func(f *ownerFixture) { f.trimmer.before = 2 }, 0},
		"after a failure":      {func(f *ownerFixture) { f.backOff(samsa.ErrTimeout, 0, new(loglimit.Limiter)) }, 1},
		"after a denial":       {func(f *ownerFixture) { f.backOff(samsa.ErrDenied, 0, new(loglimit.Limiter)) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			withOwner(t, func(t *testing.T, f *ownerFixture) {
				f.round(sendAfter("applied", time.Hour))
				f.trim(t.Context())
				f.store(sendAfter("stored", time.Hour))
				test.change(f)
				time.Sleep(trimDelay)
				f.runSuccessor(time.Second)
				start, _, err := f.service.client.Topic(f.commands).Partition(0).Bounds(t.Context())
				require.NoError(t, err)
				require.Equal(t, test.start, start)
			})
		})
	}
}

func TestFailingRoundStillDeletesAppliedCommands(t *testing.T) {
	withOwner(t, func(t *testing.T, f *ownerFixture) {
		f.round(sendAfter("applied", time.Hour))
		f.trim(t.Context())
		f.store(sendAfter("stored", time.Hour))
		time.Sleep(trimDelay)
		require.NoError(t, f.transactor.Close())
		_, err := f.runRound(t.Context())
		require.Error(t, err)
		start, _, err := f.service.client.Topic(f.commands).Partition(0).Bounds(t.Context())
		require.NoError(t, err)
		require.EqualValues(t, 1, start)
	})
}
