package sqloffsets

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/gaps/gaptest"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqltest"
)

// A lostEventsCounter is a log that counts the warnings of lost events.
type lostEventsCounter struct{ atomic.Int64 }

func (c *lostEventsCounter) Write(line []byte) (int, error) {
	c.Add(int64(strings.Count(string(line), "events that a restore has lost")))
	return len(line), nil
}

func TestLoopWarnsOfOffsetInsideGapOfEvents(t *testing.T) {
	const gapStart = 2
	for name, test := range map[string]struct {
		keyHistory bool
		next       samsa.Offset
		warnings   int64
	}{
		"among the records": {true, gapStart - 1, 0},
		"before the gap":    {true, gapStart, 0},
		"inside the gap":    {true, gapStart + 1, 1},
		"after the gap":     {true, gapStart + gaptest.Size, 0},
		"no KeyHistory":     {false, gapStart + 1, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var warnings lostEventsCounter
				broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true, Logger: slog.New(slog.NewTextHandler(&warnings, nil))})
				require.NoError(t, err)
				defer broker.Close()
				client := broker.Client()
				require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "rides", KeyHistory: test.keyHistory}))
				producer, err := client.NewProducer(samsa.ProducerConfig{})
				require.NoError(t, err)
				event := samsa.Record{Topic: "rides", Key: []byte("a"), Value: []byte("1")}
				_, err = producer.SendAll(t.Context(), []samsa.Record{event, event})
				require.NoError(t, err)
				gaptest.Append(t, client, "rides")
				offsets := New(sqltest.SQLite(t).DB, "billing")
				require.NoError(t, offsets.CreateTable(t.Context()))
				topic, _ := unexported.Router(client).View.Topic("rides")
				_, err = offsets.Begin(t.Context(), "billing", samsa.StoredPartition{Topic: "rides", TopicID: topic.ID.String()}, test.next)
				require.NoError(t, err)

				consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "billing", Topics: []string{"rides"}, ExternalOffsets: offsets})
				require.NoError(t, err)
				defer consumer.Close()
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				_, _ = consumer.Poll(ctx, 1) // it may time out
				require.Equal(t, test.warnings, warnings.Load())
			})
		})
	}
}
