package service

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
)

func TestSuccessorOfAJobRunsOrIsReported(t *testing.T) {
	sample.Heavy(t)
	soon := After(time.Second)
	for name, tt := range map[string]struct {
		kind           string
		topic          Topic[string]
		options        []SendOption
		delay          time.Duration // before the App runs
		runs, warnings int
	}{
		"After":                     {"plain", inbox, []SendOption{soon}, 0, 2, 0},
		"After in a process":        {"process", inbox, []SendOption{soon}, 0, 2, 0},
		"After(0)":                  {"plain", inbox, []SendOption{After(0)}, 0, 2, 0},
		"At a time that has passed": {"plain", inbox, []SendOption{At(time.Unix(1, 0))}, 0, 2, 0},
		"no due time":               {"plain", inbox, nil, 59 * time.Minute, 1, 1},
		"no due time in a process":  {"process", inbox, nil, 0, 1, 1},
		"Replace":                   {"plain", inbox, []SendOption{Replace()}, 0, 2, 0},
		"another ID":                {"plain", inbox, []SendOption{ID("b")}, 0, 2, 0},
		"another topic":             {"plain", outbox, nil, 0, 1, 0},
		"after the IDWindow":        {"plain", inbox, nil, 61 * time.Minute, 2, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := samsatest.Setup(t)
				f := openFixture(t, Config{Client: c.Client()})
				var runs atomic.Int32
				f.registerKind(tt.kind, func(ctx context.Context, key string, _ *int) error {
					if runs.Add(1) > 1 {
						return nil
					}
					return tt.topic.Send(ctx, f.App, key, append([]SendOption{ID("a")}, tt.options...)...)
				})
				require.NoError(t, inbox.Send(t.Context(), f.App, "k", ID("a")))
				time.Sleep(tt.delay)
				c.Go(t, f.Run)
				c.Advance(t, time.Minute)
				require.EqualValues(t, tt.runs, runs.Load())
				require.Equal(t, tt.warnings, strings.Count(f.logged(), "successor of a job is dropped"))
			})
		})
	}
}

func TestDueTimeFreesOnlyTheIDOfTheRunningJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		f := openFixture(t, Config{Client: c.Client()})
		Handle(f.App, "mail", inbox, func(ctx context.Context, _ string) error {
			return errors.Join(
				inbox.Send(ctx, f.App, "repeat", ID("b"), After(time.Second)),
				outbox.Send(ctx, f.App, "repeat", ID("a"), After(time.Second)))
		})
		require.NoError(t, inbox.Send(t.Context(), f.App, "pending", ID("b"), After(time.Hour)))
		require.NoError(t, outbox.Send(t.Context(), f.App, "delivered", ID("a")))
		require.NoError(t, inbox.Send(t.Context(), f.App, "running", ID("a")))
		c.Go(t, f.Run)
		c.Advance(t, time.Minute)
		require.Len(t, c.Collect(t, inbox.Codec.Name, 0), 1)
		require.Len(t, c.Collect(t, outbox.Codec.Name, 0), 1)
	})
}

func TestNewestJobWithAnIDDecidesHowItsCycleContinues(t *testing.T) {
	for name, delay := range map[string]time.Duration{"pending": time.Hour, "delivered behind the running one": 0} {
		synctest.Test(t, func(t *testing.T) {
			c := samsatest.Setup(t)
			f := openFixture(t, Config{Client: c.Client()})
			renewals, billed := JSON("renewals", func(string) string { return "ann" }), new(valueLog[string])
			Handle(f.App, "renew", renewals, func(ctx context.Context, plan string) error {
				return errors.Join(billed.add(ctx, plan), renewals.Send(ctx, f.App, plan, ID("ann"), After(time.Hour)))
			})
			require.NoError(t, renewals.Send(t.Context(), f.App, "gold", ID("ann")))
			time.Sleep(time.Second)
			require.NoError(t, renewals.Send(t.Context(), f.App, "basic", ID("ann"), After(delay), Replace()))
			c.Go(t, f.Run)
			c.Advance(t, delay+90*time.Minute)
			require.Equal(t, []string{"gold", "basic", "basic"}, billed.all(), name)
		})
	}
}

func TestEachJobOfABatchSchedulesItsSuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		f := openFixture(t, Config{Client: c.Client()})
		renewals := inbox.With(samsa.TopicConfig{Partitions: 1})
		for _, id := range []string{"a", "b", "c"} {
			require.NoError(t, renewals.Send(t.Context(), f.App, id, ID(id)))
		}
		var runs, calls atomic.Int32
		f.Go("renew", func(ctx context.Context) error {
			cfg := handle.Config{Group: "renew", Topics: []string{renewals.Codec.Name}, Workers: 1}
			return handle.RunBatch(ctx, f.Client(), cfg, func(ctx context.Context, recs []samsa.Record) (err error) {
				calls.Add(1)
				for _, rec := range recs {
					runs.Add(1)
					id := string(rec.Key)
					err = errors.Join(err, renewals.Send(ctx, f.App, id, ID(id), After(10*time.Minute)))
				}
				return err
			})
		})
		c.Go(t, f.Run)
		c.Advance(t, 25*time.Minute)
		require.EqualValues(t, 9, runs.Load())
		require.Less(t, calls.Load(), runs.Load(), "no call had a batch")
	})
}
