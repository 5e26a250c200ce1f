package handle_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
)

// An eventLog records handler events, each prefixed with the seconds elapsed since start.
type eventLog struct {
	mu    sync.Mutex // guards lines
	start time.Time
	lines []string
}

func (d *eventLog) add(format string, args ...any) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lines = append(d.lines, fmt.Sprintf("%.1f ", time.Since(d.start).Seconds())+fmt.Sprintf(format, args...))
}

func (d *eventLog) drain() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	lines := d.lines
	d.lines = nil
	return lines
}

// withCluster runs test in virtual time against a single-broker cluster with the topic "orders".
// The send function produces records given as "key value".
func withCluster(t *testing.T, test func(ctx context.Context, client *samsa.Client, send func(...string))) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		client := samsatest.Start(t, 1).Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "orders"}))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		test(ctx, client, func(recs ...string) {
			for _, rec := range recs {
				key, value, _ := strings.Cut(rec, " ")
				_, err := producer.Send(ctx, samsa.Record{Topic: "orders", Key: []byte(key), Value: []byte(value), Headers: []samsa.Header{{Key: "trace", Value: []byte(value)}}})
				require.NoError(t, err)
			}
		})
		require.NoError(t, producer.Close())
	})
}

// runFor runs fn as the group "mail" on the topic "orders" for the duration d.
func runFor(t *testing.T, ctx context.Context, client *samsa.Client, d time.Duration, cfg handle.Config, fn handle.Func) {
	t.Helper()
	cfg.Group, cfg.Topics = "mail", []string{"orders"}
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	require.NoError(t, handle.Run(ctx, client, cfg, fn))
}

func noopHandler(context.Context, samsa.Record) error { return nil }

func listLetters(t *testing.T, ctx context.Context, client *samsa.Client) (letters []handle.Letter) {
	t.Helper()
	for l, err := range handle.Letters(ctx, client, "mail") {
		require.NoError(t, err)
		letters = append(letters, l)
	}
	return letters
}

func TestFailingRecordBlocksOnlyItsKey(t *testing.T) {
	withCluster(t, func(ctx context.Context, client *samsa.Client, send func(...string)) {
		send("ann 1", "bob 1", "ann 2", "bob 2")
		d := &eventLog{start: time.Now()}
		runFor(t, ctx, client, time.Minute, handle.Config{}, func(ctx context.Context, rec samsa.Record) error {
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
		runFor(t, ctx, client, time.Minute, handle.Config{}, func(context.Context, samsa.Record) error {
			t.Error("a record is repeated after a clean stop")
			return nil
		})
		require.Empty(t, listLetters(t, ctx, client))
	})
}
