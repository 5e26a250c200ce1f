package handle_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

// One record succeeds immediately, one succeeds on the second attempt, one fails permanently, and
// one is postponed for an hour.
func TestStatsCountAttemptsByResult(t *testing.T) {
	withCluster(t, func(ctx context.Context, client *samsa.Client, send func(...string)) {
		var stats handle.Stats
		require.Empty(t, stats.Topics())
		sent := time.Now()
		send("ann good", "bob late", "cat bad", "dan busy")
		seen := make(map[string]int)
		done := make(chan struct{})
		go func() {
			defer close(done)
			runHandlerFor(t, ctx, client, time.Minute, handle.Config{Stats: &stats, Workers: 1}, func(_ context.Context, rec samsa.Record) error {
				value := string(rec.Value)
				time.Sleep(3 * time.Millisecond)
				switch seen[value]++; {
				case value == "bad":
					return handle.Permanent(errors.New("no mailbox"))
				case value == "busy":
					return handle.Later(time.Hour, nil)
				case value == "late" && seen[value] == 1:
					return errors.New("mailbox is full")
				}
				return nil
			})
		}()
		time.Sleep(30 * time.Second)
		find := func(topic string) handle.TopicStats {
			for _, h := range stats.Topics() {
				if h.Group == "mail" && h.Topic == topic {
					return h
				}
			}
			require.Fail(t, "no counts", topic)
			return handle.TopicStats{}
		}
		got := find("orders")
		require.WithinDuration(t, sent, got.Oldest, time.Second)
		require.Equal(t, int64(5), got.Took.Buckets[5], "from 2 to 5 ms: %v", got.Took)
		require.Equal(t, 15*time.Millisecond, got.Took.Sum)
		got.Oldest, got.Took = time.Time{}, samsa.Durations{}
		want := handle.TopicStats{Group: "mail", Topic: "orders", Handled: 2, Retried: 1, Postponed: 1, Dead: 1, Open: 1}
		require.Equal(t, want, got)
		require.Zero(t, find("mail.again").Handled)
		<-done
		want.Open = 0 // the runner has stopped, so it holds no unfinished records
		got = find("orders")
		got.Took = samsa.Durations{}
		require.Equal(t, want, got)
	})
}

// All handlers block, so Run soon pauses the partition.
func TestStatsListPausedPartitions(t *testing.T) {
	withCluster(t, func(ctx context.Context, client *samsa.Client, send func(...string)) {
		for i := range 200 {
			send(fmt.Sprint(i, " busy"))
		}
		var stats handle.Stats
		ctx, cancel := context.WithCancel(ctx)
		running, done := make(chan struct{}, 200), make(chan struct{})
		go func() {
			defer close(done)
			runHandlerFor(t, ctx, client, time.Hour, handle.Config{Stats: &stats}, func(ctx context.Context, _ samsa.Record) error {
				running <- struct{}{}
				<-ctx.Done()
				return nil
			})
		}()
		for range 16 {
			<-running
		}
		time.Sleep(time.Second)
		got := stats.Topics()[1]
		require.Equal(t, "orders", got.Topic)
		require.Equal(t, 16, got.Running)
		require.GreaterOrEqual(t, got.Open, 150)
		require.Equal(t, []samsa.PartitionID{0}, got.Paused)
		cancel()
		<-done
	})
}
