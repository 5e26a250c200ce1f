package scenario

import (
	"context"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
)

// A busy broker runs every round of cleanup, so it shows whether an idle one has missed a deadline.
func TestCleanupOfIdleBrokerKeepsUpWithBusyOne(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	removed := 0
	seeds := sample.Seeds(t, 0, 12, func(t *testing.T, seed uint64) {
		busy, idle := recordLifetimes(t, seed, true), recordLifetimes(t, seed, false)
		for offset := range busy {
			require.InDelta(t, busy[offset], idle[offset], 1, "the last minute of offset %d", offset)
			if busy[offset] < observedMinutes-1 {
				removed++
			}
		}
	})
	if seeds > 1 {
		require.Greater(t, removed, seeds)
	}
}

const observedMinutes = 150

// recordLifetimes sends a few random records to a topic with random limits, and returns the last minute
// in which each was readable.
func recordLifetimes(t *testing.T, seed uint64, busy bool) (lastSeen []int) {
	synctest.Test(t, func(t *testing.T) {
		rng := rand.New(rand.NewPCG(seed, 0))
		minutes := func(from, to int) time.Duration { return time.Duration(from+rng.IntN(to-from)) * time.Minute }
		topic := samsa.TopicConfig{Name: ordersTopic, Retention: minutes(20, 70), Compact: seed%3 > 0, CompactAndDelete: seed%3 == 2}
		if topic.Compact {
			topic.MinCompactionLag = time.Duration(rng.IntN(2)) * minutes(5, 10)
			topic.MaxCompactionLag, topic.TombstoneRetention = minutes(15, 30), minutes(10, 30)
		}
		c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Topics: []samsa.TopicConfig{topic, {Name: "noise"}}})
		producer := ordersProducer(t, c.Client(), samsa.ProducerConfig{})
		time.Sleep(5 * time.Second) // between two rounds of cleanup, and after any checkpoint
		if busy {
			c.Go(t, func(ctx context.Context) (err error) {
				for err == nil && sleep.For(ctx, 9*time.Second) {
					_, err = producer.Send(ctx, samsa.Record{Topic: "noise"})
				}
				return err
			})
		}
		for minute := range observedMinutes {
			if minute < 60 && rng.IntN(7) == 0 {
				rec := samsa.Record{Topic: ordersTopic, Key: []byte{byte(rng.IntN(3))}, Time: time.Now()}
				if rng.IntN(3) > 0 {
					rec.Value = []byte("v")
				}
				if rng.IntN(4) == 0 {
					rec.Time = rec.Time.Add(minutes(5, 40))
				}
				_, err := producer.Send(t.Context(), rec)
				require.NoError(t, err)
				lastSeen = append(lastSeen, minute)
			}
			p := c.Client().Topic(ordersTopic).Partition(0)
			info, err := p.Info(t.Context())
			require.NoError(t, err)
			offsets, err := rangeOffsets(t.Context(), p, info.Start, info.HighWatermark)
			require.NoError(t, err)
			for _, offset := range offsets {
				lastSeen[offset] = minute
			}
			time.Sleep(time.Minute)
		}
	})
	return lastSeen
}
