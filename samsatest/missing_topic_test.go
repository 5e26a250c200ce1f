package samsatest_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
)

func TestForgottenTopicIsNamedAtOnce(t *testing.T) {
	forward := func(t testing.TB, c *samsatest.Cluster) {
		p := producerOf(t, c.Client(), samsa.ProducerConfig{})
		goRead(t, c, runHandler, "g", "in", func(ctx context.Context, _ samsa.Record) error {
			_, err := p.Send(ctx, samsa.Record{Topic: "typo"})
			return err
		})
		c.Seed(t, "in", values("a")...)
	}
	for name, test := range map[string]func(testing.TB, *samsatest.Cluster){
		"Seed":         func(t testing.TB, c *samsatest.Cluster) { c.Seed(t, "typo", values("a")...) },
		"Collect":      func(t testing.TB, c *samsatest.Cluster) { c.Collect(t, "typo", 1) },
		"FailNextSend": func(t testing.TB, c *samsatest.Cluster) { c.FailNextSend(t, "typo", samsatest.Rejected) },
		"Redeliver":    func(t testing.TB, c *samsatest.Cluster) { c.Redeliver(t, "g", "typo") },
		"RunCleanup":   func(t testing.TB, c *samsatest.Cluster) { c.RunCleanup(t, "typo", 0) },
		"handler reads": func(t testing.TB, c *samsatest.Cluster) {
			goRead(t, c, runHandler, "g", "typo", new(received).add)
			c.WaitIdle(t)
		},
		"handler sends during WaitIdle": func(t testing.TB, c *samsatest.Cluster) { forward(t, c); c.WaitIdle(t) },
		"handler sends during Collect":  func(t testing.TB, c *samsatest.Cluster) { forward(t, c); c.Collect(t, "in", 2) },
		"test sends": func(t testing.TB, c *samsatest.Cluster) {
			_, err := producerOf(t, c.Client(), samsa.ProducerConfig{}).Send(t.Context(), samsa.Record{Topic: "typo"})
			require.ErrorIs(t, err, samsa.ErrUnknownTopic)
		},
		"test polls": func(t testing.TB, c *samsatest.Cluster) {
			_, err := consumerOf(t, c.Client(), samsa.ConsumerConfig{Group: "g", Topics: []string{"typo"}}).Poll(t.Context(), 1)
			require.ErrorIs(t, err, samsa.ErrUnknownTopic)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				begun := time.Now()
				failure := failureOf(t, func(t testing.TB) { test(t, samsatest.Setup(t, "in")) })
				require.Contains(t, failure, `nobody has created "typo"`)
				require.Contains(t, failure, `"in"]`)
				require.Less(t, time.Since(begun), 100*time.Millisecond)
			})
		})
	}
}

func TestTopicThatIsAboutToBeCreatedIsNotForgotten(t *testing.T) {
	onBothClocks(t, func(t *testing.T) {
		c, got := samsatest.Setup(t), new(received)
		goRead(t, c, runLoop, "audit", "in", got.add)
		c.Go(t, func(ctx context.Context) error { return c.Client().EnsureTopic(ctx, samsa.TopicConfig{Name: "in"}) })
		c.Seed(t, "in", values("a")...)
		c.WaitIdle(t)
		require.Equal(t, []string{"a"}, got.all())
	})
}

func TestStartLetsProducersWaitForTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Start(t, 1)
		p := producerOf(t, c.Client(), samsa.ProducerConfig{})
		c.Go(t, func(ctx context.Context) error {
			_, err := p.Send(ctx, samsa.Record{Topic: "late", Value: []byte("a")})
			return err
		})
		time.Sleep(time.Second)
		require.NoError(t, c.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "late"}))
		require.Equal(t, values("a"), c.Collect(t, "late", 1))
	})
}

// usesOfALateTopic need the topic "late".
var usesOfALateTopic = map[string]func(testing.TB, *samsatest.Cluster){
	"Seed":    func(t testing.TB, c *samsatest.Cluster) { c.Seed(t, "late", values("a")...) },
	"Collect": func(t testing.TB, c *samsatest.Cluster) { c.Collect(t, "late", 0) },
	"another service reads": func(t testing.TB, c *samsatest.Cluster) {
		goRead(t, c, runHandler, "g", "late", new(received).add)
		c.WaitIdle(t)
	},
	"test sends": func(t testing.TB, c *samsatest.Cluster) {
		_, err := producerOf(t, c.Client(), samsa.ProducerConfig{}).Send(t.Context(), samsa.Record{Topic: "late"})
		assert.NoError(t, err)
	},
}

func TestServiceThatIsStartingHasUntilTheTimeoutToCreateItsTopic(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	for name, use := range usesOfALateTopic {
		run := func(t testing.TB, delay time.Duration) {
			c := samsatest.Setup(t)
			c.Go(t, func(ctx context.Context) error {
				select {
				case <-time.After(delay):
					return c.Client().EnsureTopic(ctx, samsa.TopicConfig{Name: "late"})
				case <-ctx.Done():
					return nil
				}
			})
			use(t, c)
		}
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { run(t, 5*time.Second) })
			synctest.Test(t, func(t *testing.T) {
				require.Contains(t, failureOf(t, func(t testing.TB) { run(t, 15*time.Second) }), `nobody has created "late"`)
			})
		})
	}
}

func TestWaitForGeneratedTopicDoesNotFailTest(t *testing.T) {
	for _, name := range []string{topics.JobTableTopic("in"), topics.WaitTopic("g", "in"), topics.CronTopic("g")} {
		synctest.Test(t, func(t *testing.T) {
			c := samsatest.Setup(t, "in")
			_, err := producerOf(t, c.Client(), samsa.ProducerConfig{}).Send(t.Context(), samsa.Record{Topic: name})
			require.ErrorIs(t, err, samsa.ErrTimeout)
			c.WaitIdle(t)
		})
	}
}
