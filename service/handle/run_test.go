package handle_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
	"github.com/stretchr/testify/require"
)

func TestFailingRecordBlocksOnlyItsKey(t *testing.T) {
	withCluster(t, func(ctx context.Context, client *samsa.Client, send func(...string)) {
		send("ann 1", "bob 1", "ann 2", "bob 2")
		d := &eventLog{start: time.Now()}
		runHandlerFor(t, ctx, client, time.Minute, handle.Config{}, func(ctx context.Context, rec samsa.Record) error {
			same, attempt := handle.Current(ctx)
			require.Equal(t, rec, same)
			d.add("%s %s, attempt %d", rec.Key, rec.Value, attempt)
			if string(rec.Key) == "ann" && string(rec.Value) == "1" && attempt < 4 {
				return errors.New("mailbox is full")
			}
			return nil
		})
		lines := d.drain()
		slices.Sort(lines[:3])
		require.Equal(t, []string{
			"0.0 ann 1, attempt 1", "0.0 bob 1, attempt 1", "0.0 bob 2, attempt 1",
			"0.2 ann 1, attempt 2", "0.8 ann 1, attempt 3", "2.6 ann 1, attempt 4", "2.6 ann 2, attempt 1",
		}, lines)
		runHandlerFor(t, ctx, client, time.Minute, handle.Config{}, func(context.Context, samsa.Record) error {
			t.Error("a record is repeated after a clean stop")
			return nil
		})
		require.Empty(t, listDeadLetters(t, ctx, client))
	})
}

// With an InstanceID the member is static, so it stays in the group after Run returns.
func TestRunAppliesConsumerConfig(t *testing.T) {
	withCluster(t, func(ctx context.Context, client *samsa.Client, _ func(...string)) {
		cfg := handle.Config{Consumer: samsa.ConsumerConfig{InstanceID: "mail-0", Assignor: "range"}}
		runHandlerFor(t, ctx, client, 10*time.Second, cfg, noopHandler)
		info, err := client.Group("mail").Info(ctx)
		require.NoError(t, err)
		require.Equal(t, "range", info.Assignor)
		require.Len(t, info.Members, 1)
		require.Equal(t, "mail-0", info.Members[0].InstanceID)
		require.True(t, info.Members[0].Away)
	})
}

func TestRunReportsInvalidConfigAndClosedClient(t *testing.T) {
	withCluster(t, func(ctx context.Context, client *samsa.Client, send func(...string)) {
		for text, cfg := range map[string]handle.Config{
			"handle: bad Config: Group is missing\nTopics are missing": {},
			"handle: bad Config: Workers is -1; give 1 or more, or 0 for the default\nAttempts is -2; give 1 or more, 0 for 10, or -1 for no limit": {
				Group: "g", Topics: []string{"t"}, Workers: -1, Attempts: -2},
			"handle: bad Config: Grace is 1m0s, and must be shorter than Consumer.RebalanceTimeout, which is 1m0s": {Group: "g", Topics: []string{"t"}, Grace: time.Minute},
			"handle: bad Config: Consumer has Group or Topics; set them in Config itself":                          {Group: "g", Topics: []string{"t"}, Consumer: samsa.ConsumerConfig{Group: "g"}},
		} {
			require.EqualError(t, handle.Run(ctx, client, cfg, noopHandler), text)
		}
		cfg := handle.Config{Group: "a b", Topics: []string{"orders"}}
		require.ErrorIs(t, handle.Run(ctx, client, cfg, noopHandler), samsa.ErrInvalidTopic)
		require.Error(t, handle.Run(ctx, client, cfg, nil))

		send("ann 1")
		ended := make(chan error)
		begun := make(chan struct{})
		go func() {
			cfg.Group = "mail"
			ended <- handle.Run(ctx, client, cfg, func(context.Context, samsa.Record) error { close(begun); return nil })
		}()
		<-begun
		require.NoError(t, client.Close())
		require.ErrorIs(t, <-ended, samsa.ErrClosed)
	})
}

// At level INFO, the log reports failures, panics and dead letters, and nothing else.
func TestRunLogsOnlyFailuresPanicsAndDeadLetters(t *testing.T) {
	withCluster(t, func(ctx context.Context, client *samsa.Client, send func(...string)) {
		send("ann fine", "bob panics", "cyd fails")
		var out bytes.Buffer
		cfg := handle.Config{Attempts: 2, Logger: slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelInfo}))}
		runHandlerFor(t, ctx, client, time.Minute, cfg, func(_ context.Context, rec samsa.Record) error {
			switch string(rec.Key) {
			case "bob":
				panic("no bob")
			case "cyd":
				return errors.New("no cyd")
			}
			return nil
		})
		log := out.String()
		for message, times := range map[string]int{
			`level=WARN msg="handler panicked" group=mail topic=orders partition=0 offset=1 error="panic: no bob" stack=`:                                 2,
			`level=ERROR msg="record became a dead letter" group=mail topic=orders partition=0 offset=1 attempts=2 reason=attempts error="panic: no bob"`: 1,
			`level=ERROR msg="record became a dead letter" group=mail topic=orders partition=0 offset=2 attempts=2 reason=attempts error="no cyd"`:        1,
		} {
			require.Equal(t, times, strings.Count(log, message), "%s\n%s", message, log)
		}
		require.Equal(t, 5, strings.Count(log, "level="), log)
	})
}

// A group that consumed its own dead letters could produce new ones forever.
func TestGroupCannotConsumeItsOwnDeadLetterTopics(t *testing.T) {
	withCluster(t, func(ctx context.Context, client *samsa.Client, _ func(...string)) {
		for _, topic := range []string{"mail.dead", "mail.again"} {
			err := handle.Run(ctx, client, handle.Config{Group: "mail", Topics: []string{"orders", topic}}, noopHandler)
			require.ErrorContains(t, err, fmt.Sprintf("Topics has %q, which belongs to this group's dead letters; read them with another group", topic))
		}
	})
}

func TestInvalidNamesAreRejectedWithoutContactingCluster(t *testing.T) {
	withFixture(t, func(f *fixture) {
		require.NoError(f, f.cluster.Kill(1))
		ctx, cancel := context.WithTimeout(f.Context(), time.Second)
		defer cancel()
		for _, name := range []string{"a b", strings.Repeat("x", 250), strings.Repeat("x", 1<<20)} {
			errs := []error{
				handle.Run(ctx, f.client, mailGroupConfig(name), noopHandler),
				handle.Run(ctx, f.client, handle.Config{Group: name, Topics: []string{"orders"}}, noopHandler),
				handle.SendBack(ctx, f.client, name),
			}
			for _, err := range handle.Letters(ctx, f.client, name) {
				errs = append(errs, err)
			}
			for _, err := range errs {
				require.ErrorIs(f, err, samsa.ErrInvalidTopic)
				require.Less(f, len(err.Error()), 1000)
			}
		}
		cfg := mailGroupConfig("orders")
		cfg.Consumer.InstanceID = strings.Repeat("x", 250)
		require.ErrorContains(f, handle.Run(ctx, f.client, cfg, noopHandler), "InstanceID")
		require.ErrorIs(f, f.client.Group("").Reset(ctx, samsa.StartLatest, "orders"), samsa.ErrUnknownGroup)
		require.ErrorIs(f, f.client.Group("").Commit(ctx), samsa.ErrUnknownGroup)
		require.NoError(f, ctx.Err())
	})
}

func TestRunRejectsMissingArguments(t *testing.T) {
	ctx, cfg, client := t.Context(), mailGroupConfig("orders"), new(samsa.Client)
	require.ErrorContains(t, handle.Run(ctx, nil, cfg, noopHandler), "the client is nil")
	require.ErrorContains(t, handle.RunBatch(ctx, client, cfg, nil), "the handler is nil")
	require.ErrorContains(t, handle.RunTyped(ctx, client, cfg, samsa.JSON[int]("orders"), nil), "the handler is nil")
	require.ErrorContains(t, handle.RunTyped(ctx, client, cfg, samsa.TypedTopic[int]{}, func(context.Context, int) error { return nil }), "no Decode")
	cfg.Rate, cfg.BatchSize, cfg.Topics = -1, -1, []string{"orders.#"}
	err := handle.Run(ctx, client, cfg, noopHandler)
	require.Regexp(t, `(?s)orders\.#.*Rate is -1.*BatchSize is -1`, err)
}
