package handle_test

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
)

// A member is disconnected long enough to lose its partition, and then gets it back. One handler
// from the first assignment ignores cancellation. New attempts wait for that handler, but no longer
// than Grace.
func TestReassignedPartitionWaitsForHandlersOfPreviousAssignment(t *testing.T) {
	sample.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		cluster := samsatest.Start(t, 3)
		client := cluster.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "orders"}))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		for _, key := range []string{"stuck", "cooperative"} {
			_, err = producer.Send(ctx, samsa.Record{Topic: "orders", Key: []byte(key)})
			require.NoError(t, err)
		}
		d := &eventLog{start: time.Now()}
		time.AfterFunc(time.Second, func() { cluster.Isolate(1) })
		time.AfterFunc(61*time.Second, cluster.Heal)
		calls := 0
		runHandlerFor(t, ctx, cluster.Broker(1).Client(), 5*time.Minute, handle.Config{}, func(ctx context.Context, rec samsa.Record) error {
			d.mu.Lock()
			calls++
			first := calls <= 2
			d.mu.Unlock()
			d.add("%s begins", rec.Key)
			switch {
			case first && string(rec.Key) == "stuck":
				time.Sleep(200 * time.Second)
			case first:
				<-ctx.Done()
				require.Less(t, time.Since(d.start), 40*time.Second)
			}
			d.add("%s ends", rec.Key)
			return nil
		})
		lines := d.drain()
		require.Len(t, lines, 8)
		require.ElementsMatch(t, []string{"0.0 stuck begins", "0.0 cooperative begins"}, lines[:2])
		require.Contains(t, lines[2], " cooperative ends")
		var again []string
		for _, line := range lines[3:7] {
			at, what, _ := strings.Cut(line, " ")
			seconds, err := strconv.ParseFloat(at, 64)
			require.NoError(t, err)
			require.InDelta(t, 110, seconds, 40)
			again = append(again, what)
		}
		require.ElementsMatch(t, []string{"stuck begins", "cooperative begins", "stuck ends", "cooperative ends"}, again)
		require.Equal(t, "200.0 stuck ends", lines[7])
		require.Empty(t, listDeadLetters(t, ctx, client))
	})
}
