package handle_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

// At level INFO, the log reports panics and dead letters and nothing else.
func TestRunLogsOnlyPanicsAndDeadLetters(t *testing.T) {
	withCluster(t, func(ctx context.Context, client *samsa.Client, send func(...string)) {
		send("ann fine", "bob panics", "cyd fails")
		var out bytes.Buffer
		cfg := handle.Config{Attempts: 2, Logger: slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelInfo}))}
		runFor(t, ctx, client, time.Minute, cfg, func(_ context.Context, rec samsa.Record) error {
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
			`level=WARN msg="handler panicked" topic=orders partition=0 offset=1 error="panic: no bob" stack=`:                                            2,
			`level=ERROR msg="record became a dead letter" group=mail topic=orders partition=0 offset=1 attempts=2 reason=attempts error="panic: no bob"`: 1,
			`level=ERROR msg="record became a dead letter" group=mail topic=orders partition=0 offset=2 attempts=2 reason=attempts error="no cyd"`:        1,
		} {
			require.Equal(t, times, strings.Count(log, message), "%s\n%s", message, log)
		}
		require.Equal(t, 4, strings.Count(log, "level="), log)
	})
}

// A misspelled group name fails immediately and creates no topics.
func TestSendBackAndDropRejectInvalidArguments(t *testing.T) {
	withCluster(t, func(ctx context.Context, client *samsa.Client, send func(...string)) {
		send("ann 1")
		runFor(t, ctx, client, time.Minute, handle.Config{}, func(context.Context, samsa.Record) error {
			return handle.Permanent(errors.New("no"))
		})
		letters := listLetters(t, ctx, client)
		require.Len(t, letters, 1)
		begun := time.Now()
		for name, err := range map[string]error{
			"SendBack": handle.SendBack(ctx, client, "mial", letters...),
			"Drop":     handle.Drop(ctx, client, "mial", letters...),
		} {
			require.ErrorIs(t, err, samsa.ErrUnknownTopic, name)
			require.ErrorContains(t, err, `dead letters of group "mial": no handlers have run for this group`, name)
		}
		for name, err := range map[string]error{
			"SendBack": handle.SendBack(ctx, client, "mail", handle.Letter{}),
			"Drop":     handle.Drop(ctx, client, "mail", letters[0], handle.Letter{}),
		} {
			require.ErrorContains(t, err, `dead letters of group "mail": a letter has no record; take letters from Letters`, name)
		}
		require.Less(t, time.Since(begun), time.Second)
		for _, end := range []string{".dead", ".again"} {
			_, err := client.Topic("mial" + end).Info(ctx)
			require.ErrorIs(t, err, samsa.ErrUnknownTopic)
		}
		require.Equal(t, letters, listLetters(t, ctx, client))
	})
}

// A group that consumed its own dead letters could produce new ones forever.
func TestRunRejectsOwnDeadLetterTopics(t *testing.T) {
	withCluster(t, func(ctx context.Context, client *samsa.Client, _ func(...string)) {
		for _, topic := range []string{"mail.dead", "mail.again"} {
			err := handle.Run(ctx, client, handle.Config{Group: "mail", Topics: []string{"orders", topic}}, noopHandler)
			require.ErrorContains(t, err, fmt.Sprintf("Topics has %q, which belongs to this group's dead letters; read them with another group", topic))
		}
	})
}
