package samsatest_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

var outcomes = []samsatest.Outcome{samsatest.Rejected, samsatest.RequestLost, samsatest.ResponseLost}

func requireOutcome(t *testing.T, outcome samsatest.Outcome, err error) {
	t.Helper()
	require.ErrorContains(t, err, "injected by samsatest")
	require.Equal(t, outcome != samsatest.Rejected, errors.Is(err, samsa.ErrOutcomeUnknown), err)
}

func TestFailNextSendFailsOneSendToItsTopic(t *testing.T) {
	for _, outcome := range outcomes {
		synctest.Test(t, func(t *testing.T) {
			c := samsatest.Setup(t, "out", "other")
			for _, client := range []*samsa.Client{c.Client(), c.Broker(1).Client()} {
				p := producerOf(t, client, samsa.ProducerConfig{})
				send := func(topic, value string) error {
					_, err := p.Send(t.Context(), samsa.Record{Topic: topic, Value: []byte(value)})
					return err
				}
				require.NoError(t, send("out", "before"))
				want := append(c.Collect(t, "out", 0), values("seed")...)
				c.FailNextSend(t, "out", outcome)
				c.Seed(t, "out", values("seed")...)
				require.NoError(t, send("other", "x"))
				requireOutcome(t, outcome, send("out", "failed"))
				require.NoError(t, send("out", "after"))
				if outcome == samsatest.ResponseLost {
					want = append(want, values("failed")...)
				}
				require.Equal(t, append(want, values("after")...), c.Collect(t, "out", 0))
			}
		})
	}
}

func TestFailNextSendKeepsOtherBatchesInFlightIntact(t *testing.T) {
	for _, outcome := range outcomes {
		synctest.Test(t, func(t *testing.T) {
			c := samsatest.Setup(t, "out")
			c.Delay(0, 1, time.Millisecond)
			p := producerOf(t, c.Client(), samsa.ProducerConfig{BatchBytes: 1024})
			var want []samsatest.Record
			failed := 0
			for i := range 60 {
				if i == 20 {
					require.NoError(t, p.Flush(t.Context()))
					c.FailNextSend(t, "out", outcome)
				}
				value := fmt.Sprint(i, strings.Repeat(".", 1024))
				p.SendAsync(t.Context(), samsa.Record{Topic: "out", Value: []byte(value)}, func(_ samsa.Record, err error) {
					if err != nil {
						failed++
					}
					if err == nil || outcome == samsatest.ResponseLost {
						want = append(want, samsatest.Record{Value: value})
					}
				})
			}
			c.WaitIdle(t)
			require.Equal(t, 1, failed)
			require.True(t, slices.EqualFunc(want, c.Collect(t, "out", 0), func(a, b samsatest.Record) bool { return a.Value == b.Value }))
		})
	}
}

func TestResponseLostStoresTheRecordDespiteFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.SetupConfig(t, samsatest.Config{Topics: []samsa.TopicConfig{{Name: "out"}}, Timeout: time.Minute})
		leader, err := c.Leader(t.Context(), "out", 0)
		require.NoError(t, err)
		c.FailNextSend(t, "out", samsatest.ResponseLost)
		require.NoError(t, c.Kill(leader))
		_, err = producerOf(t, c.Client(), samsa.ProducerConfig{}).Send(t.Context(), samsa.Record{Topic: "out", Value: []byte("a")})
		requireOutcome(t, samsatest.ResponseLost, err)
		require.Equal(t, values("a"), c.Collect(t, "out", 0))
	})
}

func TestFailNextCommitFailsOneExplicitCommit(t *testing.T) {
	for _, outcome := range outcomes {
		synctest.Test(t, func(t *testing.T) {
			c, ctx := samsatest.Setup(t, "in"), t.Context()
			c.Seed(t, "in", values("a", "b")...)
			c.FailNextCommit(t, "g", outcome)
			c.FailNextCommit(t, "g", samsatest.Rejected)
			// StartAt makes the consumer commit its first offset by itself.
			consumer := consumerOf(t, c.Client(), samsa.ConsumerConfig{Group: "g", Topics: []string{"in"}, Manual: true, Start: samsa.StartAt(time.Unix(1, 0))})
			recs, err := consumer.Poll(ctx, 1)
			require.NoError(t, err)
			committed := func() samsa.Position {
				ps, err := consumer.Committed(ctx)
				require.NoError(t, err)
				return ps[0]
			}

			requireOutcome(t, outcome, consumer.Commit(ctx, recs...))
			at := committed()
			require.Equal(t, outcome == samsatest.ResponseLost, at.Offset == 1)
			at.Offset = 2
			requireOutcome(t, samsatest.Rejected, consumer.CommitAt(ctx, at))
			require.NoError(t, consumer.Commit(ctx, recs...))
			require.EqualValues(t, 1, committed().Offset)
		})
	}
}

func TestFaultThatIsNeverTriggeredFailsTheTest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failure := failureOf(t, func(t testing.TB) {
			c := samsatest.Setup(t, "in")
			c.FailNextSend(t, "in", samsatest.Rejected)
			c.FailNextCommit(t, "handlers", samsatest.Rejected)
			c.FailNextCommit(t, "automatic", samsatest.Rejected)
			goRead(t, c, runHandler, "handlers", "in", func(context.Context, samsa.Record) error { return nil })
			goRead(t, c, runLoop, "automatic", "in", new(received).add)
			c.Seed(t, "in", values("a")...)
			c.WaitIdle(t)
			time.Sleep(2 * time.Second)
		})
		for _, call := range []string{`FailNextSend("in")`, `FailNextCommit("handlers")`, `FailNextCommit("automatic")`} {
			require.Contains(t, failure, call+" was never triggered")
		}
	})
}
