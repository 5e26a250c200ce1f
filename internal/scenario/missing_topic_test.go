package scenario

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/stretchr/testify/require"
)

// logRecorder is a slog.Handler that stores the records at or above a minimum level.
type logRecorder struct {
	slog.Handler
	minLevel slog.Level

	mu      sync.Mutex
	records []slog.Record
}

func newLogRecorder(minLevel slog.Level) *logRecorder {
	return &logRecorder{Handler: slog.DiscardHandler, minLevel: minLevel}
}

func (h *logRecorder) Enabled(_ context.Context, level slog.Level) bool { return level >= h.minLevel }

func (h *logRecorder) Handle(_ context.Context, r slog.Record) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.records = append(h.records, r)
	return nil
}

// timesForTopic returns the times of the log records whose "topic" attribute is topic.
func (h *logRecorder) timesForTopic(topic string) (times []time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, r := range h.records {
		r.Attrs(func(a slog.Attr) bool {
			if a.Key == "topic" && a.Value.String() == topic {
				times = append(times, r.Time)
			}
			return true
		})
	}
	return times
}

// A misspelled topic is logged immediately, rather than after the delivery timeout.
func TestMissingTopicIsLoggedImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		logs := newLogRecorder(slog.LevelWarn)
		broker, err := samsa.Open(ctx, samsa.Config{Logger: slog.New(logs)})
		require.NoError(t, err)
		defer func() { require.NoError(t, broker.Close()) }()
		client := broker.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "there"}))
		begun := time.Now()

		var waiting sync.WaitGroup
		defer waiting.Wait()
		short, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		group, err := client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"there", "groupd"}})
		require.NoError(t, err)
		reader, err := client.NewConsumer(samsa.ConsumerConfig{Partitions: []samsa.TopicPartition{{Topic: "there"}, {Topic: "raed"}}})
		require.NoError(t, err)
		for _, read := range []func() error{
			func() error { _, err := group.Poll(short, 1); return err },
			func() error { _, err := reader.Poll(short, 1); return err },
			func() error {
				for _, err := range client.Topic("laap").Partition(0).Records(short, 0) {
					return err
				}
				return short.Err()
			},
		} {
			waiting.Go(func() { _ = read() })
		}
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		for range 2 {
			_, err = producer.Send(ctx, samsa.Record{Topic: "oders"})
			require.ErrorIs(t, err, samsa.ErrUnknownTopic)
			require.ErrorIs(t, err, samsa.ErrTimeout)
			require.ErrorContains(t, err, `topic "oders" does not exist; create it with Client.CreateTopic`)
		}
		for _, name := range []string{"groupd", "raed", "laap", "oders"} {
			require.Len(t, logs.timesForTopic(name), 1, name)
			require.Less(t, logs.timesForTopic(name)[0].Sub(begun), 100*time.Millisecond, name)
		}
		require.Empty(t, logs.timesForTopic("there"))

		// A topic that is created and then deleted is logged as missing again.
		created := make(chan error, 1)
		time.AfterFunc(time.Second, func() { created <- client.CreateTopic(ctx, samsa.TopicConfig{Name: "oders"}) })
		_, err = producer.Send(ctx, samsa.Record{Topic: "oders"})
		require.NoError(t, err)
		require.NoError(t, <-created)
		require.NoError(t, client.DeleteTopic(ctx, "oders"))
		for range 3 { // the first may be sent before the client sees the deletion
			_, err = producer.Send(ctx, samsa.Record{Topic: "oders"})
			require.ErrorIs(t, err, samsa.ErrUnknownTopic)
		}
		require.Len(t, logs.timesForTopic("oders"), 2)
	})
}
