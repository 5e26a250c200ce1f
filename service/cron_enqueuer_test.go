package service

import (
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/internal/cron"
	"github.com/samsalog/samsa/service/internal/pause"
)

// An enqueuerFixture has the enqueuer of an hourly job without a handler. Its topic is empty.
type enqueuerFixture struct {
	*cronEnqueuer
	app     *appFixture
	cluster *samsatest.Cluster

	afterPlan func() error // if set, runs between the plan of an entry and its transaction
	afterRead func()       // if set, runs for each entry that is read
}

func withEnqueuer(t *testing.T, test func(*testing.T, *enqueuerFixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &enqueuerFixture{cluster: samsatest.SetupConfig(t, samsatest.Config{Brokers: 1})}
		f.app = openFixture(t, Config{Client: f.cluster.Client()})
		schedule, err := cron.Parse("@hourly")
		require.NoError(t, err)
		topic := cronTopic("report")
		require.NoError(t, f.app.ensureForUse(t.Context(), topic.declaration(), usedToSend))
		encode := topic.Codec.Encode
		topic.Codec.Encode = func(entry cron.Entry) ([]byte, error) {
			if f.afterPlan != nil {
				if err := f.afterPlan(); err != nil {
					return nil, err
				}
			}
			return encode(entry)
		}
		decode := topic.Codec.Decode
		topic.Codec.Decode = func(value []byte) (cron.Entry, error) {
			if f.afterRead != nil {
				f.afterRead()
			}
			return decode(value)
		}
		f.cronEnqueuer = newCronEnqueuer(f.app.App, "report", topic, schedule)
		f.planner = cron.NewPlanner(schedule, time.Now())
		test(t, f)
	})
}

// lastEntry returns the last entry and its offset, once the latest transaction has its marker.
func (f *enqueuerFixture) lastEntry(t *testing.T) (cron.Entry, samsa.Offset) {
	synctest.Sleep(time.Second)
	last, offset, err := f.readLast(t.Context())
	require.NoError(t, err)
	return last, offset
}

func (f *enqueuerFixture) mustAppendAfter(t *testing.T, offset samsa.Offset) (wake time.Time) {
	wake, err := f.appendAfter(t.Context(), offset)
	require.NoError(t, err)
	return wake
}

// appendFirstEntry appends the entry at offset 0, and sets the commit of the job's group.
func (f *enqueuerFixture) appendFirstEntry(t *testing.T, committed samsa.Offset) {
	f.mustAppendAfter(t, -1)
	f.lastEntry(t)
	commit := samsa.Position{Topic: f.topic.Codec.Name, Offset: committed, Epoch: -1}
	require.NoError(t, f.client.Group(f.group).Commit(t.Context(), commit))
}

func TestCronEnqueuerSleepsUntilTheNextSlotOnlyAfterARun(t *testing.T) {
	withEnqueuer(t, func(t *testing.T, f *enqueuerFixture) {
		require.Zero(t, f.mustAppendAfter(t, -1))
		time.Sleep(90 * time.Minute)
		_, offset := f.lastEntry(t)
		require.WithinDuration(t, time.Now().Truncate(time.Hour).Add(time.Hour), f.mustAppendAfter(t, offset), 0)
	})
}

func TestCronEnqueuerFindsItsEntryBehindOtherRecords(t *testing.T) {
	withEnqueuer(t, func(t *testing.T, f *enqueuerFixture) {
		f.mustAppendAfter(t, -1)
		producer, err := f.client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		for range 4 {
			_, offset := f.lastEntry(t)
			require.Zero(t, offset)
			_, err = producer.Send(t.Context(), samsa.Record{Topic: f.topic.Codec.Name, Key: []byte("other"), Value: []byte("{}")})
			require.NoError(t, err)
		}
	})
}

func TestCronEnqueuerAppendsOnlyAfterTheExpectedEntry(t *testing.T) {
	withEnqueuer(t, func(t *testing.T, f *enqueuerFixture) {
		f.mustAppendAfter(t, -1)
		time.Sleep(90 * time.Minute)

		f.mustAppendAfter(t, -1)
		last, offset := f.lastEntry(t)
		require.False(t, last.Run, "the caller has not checked that the group has committed the last entry")

		f.mustAppendAfter(t, offset)
		last, _ = f.lastEntry(t)
		require.True(t, last.Run)
	})
}

func TestCronEnqueuerCannotAppendAStalePlan(t *testing.T) {
	withEnqueuer(t, func(t *testing.T, f *enqueuerFixture) {
		f.afterPlan = func() error { time.Sleep(cron.MaxClockError + 90*time.Second); return nil }
		_, err := f.appendAfter(t.Context(), -1)
		require.ErrorContains(t, err, "MaxTimestampAge")
		_, offset := f.lastEntry(t)
		require.EqualValues(t, -1, offset)
	})
}

func TestCronEnqueuerDelaysATakeoverOnlyIfItHasRivals(t *testing.T) {
	for members := range 3 {
		withEnqueuer(t, func(t *testing.T, f *enqueuerFixture) {
			f.appendFirstEntry(t, 1)
			f.lastWritten = time.Time{} // as after a restart
			time.Sleep(90 * time.Minute)
			for i := range members {
				consumer, err := f.client.NewConsumer(samsa.ConsumerConfig{Group: f.group, Topics: []string{f.topic.Codec.Name}, Manual: true})
				require.NoError(t, err)
				go consumer.Poll(t.Context(), 1)
				require.NoError(t, f.cluster.WaitAssigned(t.Context(), f.group, i+1))
			}

			var planned time.Time
			f.afterPlan = func() error { planned = time.Now(); return nil }
			began := time.Now()
			_, err := f.step(t.Context())
			require.NoError(t, err)
			require.NotZero(t, planned)
			require.Equal(t, members > 1, planned.Sub(began) >= cronRivalDelay, "%d members", members)
		})
	}
}

func TestCronEnqueuerWaitsForTheCommitOfItsFirstEntry(t *testing.T) {
	withEnqueuer(t, func(t *testing.T, f *enqueuerFixture) {
		f.appendFirstEntry(t, 0)
		for range 3 { // a slot is due in the last step
			time.Sleep(25 * time.Minute)
			_, err := f.step(t.Context())
			require.ErrorIs(t, err, errRunUnfinished)
		}
	})
}

func TestCronEnqueuerReadsOnlyTheTailOfItsTopic(t *testing.T) {
	withEnqueuer(t, func(t *testing.T, f *enqueuerFixture) {
		const bytesPerSecond = 16 << 10
		incompressible := make([]byte, 4*bytesPerSecond)
		rand.NewChaCha8([32]byte{}).Read(incompressible)
		f.cluster.Seed(t, f.topic.Codec.Name, samsatest.Record{Key: "other", Value: string(incompressible)})
		f.mustAppendAfter(t, -1)
		f.lastEntry(t)

		f.cluster.Bandwidth(1, 0, 8*bytesPerSecond)
		defer f.cluster.Heal()
		began := time.Now()
		_, offset, err := f.readLast(t.Context())
		require.NoError(t, err)
		require.EqualValues(t, 1, offset)
		require.Less(t, time.Since(began), time.Second)
	})
}

func TestCronEnqueuerBacksOffWhileARunIsUnfinished(t *testing.T) {
	for schedule, longest := range map[string]time.Duration{"@hourly": time.Minute, "* * * * *": 30 * time.Second} {
		withEnqueuer(t, func(t *testing.T, f *enqueuerFixture) {
			f.appendFirstEntry(t, 0)
			var err error
			f.schedule, err = cron.Parse(schedule)
			require.NoError(t, err)
			var polls []time.Time
			f.afterRead = func() { polls = append(polls, time.Now()) }
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
			defer cancel()
			require.NoError(t, f.run(ctx))
			require.Equal(t, 50*time.Millisecond, polls[1].Sub(polls[0]))
			require.Equal(t, longest, polls[len(polls)-1].Sub(polls[len(polls)-2]))
		})
	}
}

func TestCronEnqueuerExpectsACommitOnlyBriefly(t *testing.T) {
	for waited, busy := range map[time.Duration]bool{cronCommitWait - 1: true, cronCommitWait: false} {
		withEnqueuer(t, func(t *testing.T, f *enqueuerFixture) {
			f.appendFirstEntry(t, 0)
			f.afterRead = func() { time.Sleep(waited) }
			stop := f.cluster.Go(t, f.run)
			defer stop()
			time.Sleep(waited + time.Millisecond)
			require.Equal(t, busy, f.testState().Busy != "", waited)
		})
	}
}

func TestCronEnqueuerSleepsUnlessTheClockHasGoneBack(t *testing.T) {
	withEnqueuer(t, func(t *testing.T, f *enqueuerFixture) {
		began := time.Now()
		f.sleepUntil(t.Context(), began.Add(time.Second), began.Add(time.Minute))
		require.Zero(t, time.Since(began))
		f.sleepUntil(t.Context(), began.Add(-time.Second), began.Add(time.Minute))
		require.Equal(t, time.Minute, time.Since(began))
	})
}

func TestCronEnqueuerLimitsItsSleepOnlyOnARealClock(t *testing.T) {
	now := time.Now()
	require.Equal(t, time.Second, limitCronSleep(now, time.Second))
	require.Equal(t, cronClockInterval, limitCronSleep(now, time.Hour))
	require.Equal(t, time.Hour, limitCronSleep(now.Round(0), time.Hour))
}

func TestCronEnqueuerFailsIfUnsupportedAtTheStart(t *testing.T) {
	withEnqueuer(t, func(t *testing.T, f *enqueuerFixture) {
		f.afterPlan = func() error { return samsa.ErrUnsupported }
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		require.ErrorIs(t, f.run(ctx), samsa.ErrUnsupported)
	})
}

func TestCronEnqueuerPublishesADenialAsAPauseWithoutState(t *testing.T) {
	withEnqueuer(t, func(t *testing.T, f *enqueuerFixture) {
		f.afterPlan = func() error { return samsa.ErrDenied }
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		ended := make(chan error, 1)
		go func() { ended <- f.run(ctx) }()
		synctest.Sleep(cronClockInterval / 2)
		report := pause.Reports(f.client)[f.group]
		require.NotEmpty(t, report.Paused)
		require.True(t, report.Stateless)

		cancel()
		require.NoError(t, <-ended)
		require.Empty(t, pause.Reports(f.client))
	})
}

func TestCronEnqueuerWarnsOnceOfAPersistentFailure(t *testing.T) {
	withEnqueuer(t, func(t *testing.T, f *enqueuerFixture) {
		const warning = "cron slot not enqueued"
		f.afterPlan = func() error { return errors.New("failed") }
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		ended := make(chan error, 1)
		go func() { ended <- f.run(ctx) }()
		time.Sleep(9 * time.Second)
		require.NotContains(t, f.app.logged(), warning)
		require.NoError(t, <-ended)
		require.Equal(t, 1, strings.Count(f.app.logged(), warning))
	})
}

func TestCronEnqueuerDelaysAndSpacesItsWarnings(t *testing.T) {
	for _, c := range []struct {
		failures []time.Duration // since the start
		warnings int
	}{
		{[]time.Duration{10 * time.Second}, 0},
		{[]time.Duration{10*time.Second + 1}, 1},
		{[]time.Duration{time.Minute, 11 * time.Minute}, 1},
		{[]time.Duration{time.Minute, 11*time.Minute + 1}, 2},
	} {
		withEnqueuer(t, func(t *testing.T, f *enqueuerFixture) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			began := time.Now()
			attempt := 0
			f.afterPlan = func() error {
				if attempt < len(c.failures) {
					time.Sleep(c.failures[attempt] - time.Since(began))
				} else {
					cancel()
				}
				attempt++
				return errors.New("failed")
			}
			require.NoError(t, f.run(ctx))
			require.Equal(t, c.warnings, strings.Count(f.app.logged(), "cron slot not enqueued"), c.failures)
		})
	}
}

func TestCronEnqueuerIsIdleOnlyWhileItExpectsNoCommit(t *testing.T) {
	for _, expectsCommit := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			e := &cronEnqueuer{attempts: make(chan struct{}, 1)}
			go e.awaitAttempt(t.Context(), time.Minute, expectsCommit)
			synctest.Wait()
			require.Equal(t, expectsCommit, e.testState().Busy != "")
			e.attemptEnded()
			synctest.Wait()
			require.NotEmpty(t, e.testState().Busy)
		})
	}
}
