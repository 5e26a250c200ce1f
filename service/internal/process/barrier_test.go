package process

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
)

func TestBarrierReusesOnlyARecentPassThatCoversTheTimer(t *testing.T) {
	for name, c := range map[string]struct {
		timer samsa.Offset
		age   time.Duration
		want  error
	}{
		"delivered before the pass": {timer: 4, age: passLifetime - 1},
		"delivered after the pass":  {timer: 5, want: errInputsUnchecked},
		"the pass has expired":      {timer: 4, age: passLifetime, want: errInputsUnchecked},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := NewBarrier(nil, "rides")
			b.begun = 1
			b.last = pass{number: 1, timersEnd: 5, endedAt: time.Now().Add(-c.age)}
			require.ErrorIs(t, b.Await(t.Context(), c.timer), c.want, name)
		})
	}
}

func TestBarrierReleasesATimerAfterTheNextPassToBegin(t *testing.T) {
	const runningPass = 3
	for completed, want := range map[int]error{runningPass: errInputsUnchecked, runningPass + 1: nil} {
		synctest.Test(t, func(t *testing.T) {
			b := NewBarrier(nil, "rides")
			b.begun = runningPass
			result := make(chan error, 1)
			go func() { result <- b.Await(t.Context(), 0) }()
			synctest.Wait()
			b.update(func() {
				close(b.passed)
				b.passed = make(chan struct{})
				b.begun = completed
				b.last = pass{number: completed}
			})
			require.ErrorIs(t, <-result, want, completed)
		})
	}
}

func TestBarrierBacksOffBetweenPolls(t *testing.T) {
	for elapsed, want := range map[time.Duration]time.Duration{
		0:                minPollInterval,
		time.Second:      time.Second / 4,
		10 * time.Second: maxPollInterval,
	} {
		synctest.Test(t, func(t *testing.T) {
			var failedAt time.Time
			require.True(t, NewBarrier(nil, "rides").retry(t.Context(), func(context.Context) error {
				if !failedAt.IsZero() {
					return nil
				}
				time.Sleep(elapsed)
				failedAt = time.Now()
				return errors.New("not yet")
			}))
			require.Equal(t, want, time.Since(failedAt), elapsed)
		})
	}
}

func TestBarrierWaitsForAllRunningInputsExceptItsGroupsOwnTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		group := topics.InputGroup("rides")
		inputs := []string{"requests", topics.DeadLetterTopic("billing")}
		subscribed := append([]string{topics.RequeueTopic(group)}, inputs...)
		c := samsatest.Setup(t, subscribed...)
		consumer, err := c.Client().NewConsumer(samsa.ConsumerConfig{Group: group, Topics: subscribed, Manual: true})
		require.NoError(t, err)
		go consumer.Poll(t.Context(), 1)
		require.NoError(t, c.WaitAssigned(t.Context(), group, 1))

		running, err := NewBarrier(c.Client(), "rides").runningInputs(t.Context())
		require.NoError(t, err)
		require.ElementsMatch(t, inputs, running)
	})
}

func TestBarrierPassesOnlyOnceTheInputsAreCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		input := samsa.TopicPartition{Topic: "requests"}
		c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Topics: []samsa.TopicConfig{{Name: input.Topic, Partitions: 1}}})
		c.Seed(t, input.Topic, samsatest.Record{Value: "a"})
		checkAt := func(committed samsa.Offset) error {
			commit := samsa.Position{TopicPartition: input, Offset: committed, Epoch: -1}
			require.NoError(t, c.Client().Group(topics.InputGroup("rides")).Commit(t.Context(), commit))
			return NewBarrier(c.Client(), "rides").check(t.Context(), []string{input.Topic}, fence{input: unknownEnd})
		}
		require.ErrorContains(t, checkAt(0), "requests/0@0 has not been read")
		require.NoError(t, checkAt(1))
	})
}
