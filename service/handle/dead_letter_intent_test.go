package handle

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/partition/topics/deadletter"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle/window"
)

func TestLetterOfIgnoresOtherRecords(t *testing.T) {
	rec := samsa.Record{Topic: "orders", Partition: 1, Offset: 2, Value: []byte("a")}
	l := Letter{Record: rec, Returns: 1, Variant: 3}
	stored := l.encode("mail")
	tombstone := samsa.Record{Key: stored.Key}
	require.Equal(t, l.ID(), letterOf(rec, stored).ID())
	require.Equal(t, l.ID(), letterOf(rec, tombstone).ID())
	for _, other := range []samsa.Record{
		{Topic: "refunds", Partition: 1, Offset: 2, Value: rec.Value},
		{Topic: "orders", Partition: 0, Offset: 2, Value: rec.Value},
		{Topic: "orders", Partition: 1, Offset: 3, Value: rec.Value},
	} {
		require.Nil(t, letterOf(other, stored))
		require.Nil(t, letterOf(other, tombstone))
	}
	rec.Value = []byte("b")
	require.Nil(t, letterOf(rec, stored))
}

func TestIntentCoversEarlierWriteOfTheSameDeadLetter(t *testing.T) {
	for name, tc := range map[string]struct {
		earlier *deadletter.Intent
		want    samsa.Offset
	}{
		"first write":         {nil, 5},
		"same dead letter":    {&deadletter.Intent{KeyHash: 1, From: 3}, 3},
		"topic has shrunk":    {&deadletter.Intent{KeyHash: 1, From: 7}, 5},
		"another dead letter": {&deadletter.Intent{KeyHash: 2, From: 3}, 5},
	} {
		require.Equal(t, tc.want, searchStart(deadletter.Intent{KeyHash: 1, From: 5}, tc.earlier), name)
	}
}

func TestIntentSearchBackoffDoublesUpToItsLimit(t *testing.T) {
	require.Equal(t, 2*minLetterSearchBackoff, nextSearchBackoff(minLetterSearchBackoff))
	require.Equal(t, maxLetterSearchBackoff, nextSearchBackoff(maxLetterSearchBackoff-1))
}

func TestIntentWithoutDeadLetterLastsUntilItsProducerHasGivenUp(t *testing.T) {
	for name, tc := range map[string]struct {
		alone             bool
		left              time.Duration // until the earlier owner's write times out
		blocks, postpones time.Duration
	}{
		"before the timeout":        {left: time.Second, postpones: time.Second},
		"before the timeout, alone": {alone: true, left: time.Second, blocks: time.Second},
		"at the timeout":            {},
		"at the timeout, alone":     {alone: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client := samsatest.Start(t, 1).Client()
				require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "mail.dead", Partitions: 1}))
				cfg := Config{Group: "mail", Logger: slog.New(slog.DiscardHandler)}
				w := &deadLetterWriter{member: &member{cfg: cfg, client: client}, mu: newMonitor()}
				s := &partitionState{ctx: t.Context(), window: window.New(samsa.Position{Offset: -1}, 1)}
				s.window.Take(time.Now(), 0, 0, new(window.Item))
				it := s.window.Start(time.Now())
				it.Alone = tc.alone
				s.window.SetLetterIntent(it, &deadletter.Intent{})
				began := time.Now()
				s.takenOverAt = began.Add(tc.left - deadLetterWriteTimeout)

				res, ok := w.resolveIntent(s, it)
				require.Equal(t, tc.blocks, time.Since(began))
				require.Equal(t, tc.postpones, res.retryDelay)
				require.Equal(t, tc.postpones > 0, ok)
				require.Equal(t, ok, s.window.LetterIntent(it) != nil)
			})
		})
	}
}

func TestSearchWaitsOnlyForTheDeadLettersThatWereInFlightAtItsStart(t *testing.T) {
	for fsync, want := range map[time.Duration]error{30 * time.Millisecond: nil, 2 * letterSearchTimeout: errLettersInFlight} {
		synctest.Test(t, func(t *testing.T) {
			c := samsatest.Start(t, 1)
			client := c.Client()
			require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "mail.dead", Partitions: 1}))
			producer, err := client.NewProducer(samsa.ProducerConfig{})
			require.NoError(t, err)
			defer producer.Close()
			other := samsa.Record{Topic: "mail.dead", Key: []byte("other")}
			_, err = producer.Send(t.Context(), other)
			require.NoError(t, err)
			c.Disk(1).Delay(fsync)
			defer c.Disk(1).Delay(0)
			ctx, stop := context.WithCancel(t.Context())
			var sending sync.WaitGroup
			sending.Go(func() {
				for sleep.For(ctx, 7*time.Millisecond) {
					producer.SendAsync(ctx, other, nil)
				}
			})
			time.Sleep(50 * time.Millisecond)

			w := &deadLetterWriter{member: &member{cfg: Config{Group: "mail"}, client: client}}
			l, err := w.search(t.Context(), samsa.Record{}, deadletter.Intent{})
			stop()
			sending.Wait()
			require.Nil(t, l)
			require.Equal(t, want, err)
		})
	}
}
