package main

import (
	"fmt"
	"os"
	"os/exec"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

// TestMain runs main instead of the tests if REPLAY=run, so that a test can run the example as a
// child process and check its output.
func TestMain(m *testing.M) {
	if os.Getenv("REPLAY") == "run" {
		main()
		return
	}
	os.Exit(m.Run())
}

func TestInvalidFlagsAreRejected(t *testing.T) {
	for _, flags := range [][]string{
		{"-from", "orders"}, {"-from", "orders", "-to", "orders"}, {"-from", "orders", "-to", "other", "-speed", "-2"}, {"-from", "orders", "-to", "other", "more"},
	} {
		cmd := exec.CommandContext(t.Context(), os.Args[0], append(flags, "-addr", "")...)
		cmd.Env = append(os.Environ(), "REPLAY=run")
		out, err := cmd.CombinedOutput()
		require.Error(t, err)
		require.Contains(t, string(out), "name two topics with -from and -to", flags)
	}
}

// One order is produced per second for three minutes. Replaying the last two minutes at 60 times
// the original rate must take two seconds and preserve the order of each key.
func TestReplayCopiesRecordsAtRequestedSpeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, client := t.Context(), samsatest.Start(t, 1).Client()
		for _, name := range []string{"orders", "orders-test"} {
			require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: name, Partitions: 3}))
		}
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		for i := range 180 {
			_, err := producer.Send(ctx, samsa.Record{Topic: "orders", Key: fmt.Append(nil, i%7), Value: fmt.Append(nil, i)})
			require.NoError(t, err)
			time.Sleep(time.Second)
		}

		begin := time.Now()
		sent, err := replay{from: "orders", to: "orders-test", since: 2 * time.Minute, speed: 60}.run(ctx, client)
		require.NoError(t, err)
		require.Equal(t, int64(120), sent)
		require.InDelta(t, 2*time.Second, time.Since(begin), float64(100*time.Millisecond))
		var seen [7]int // the last order number seen for each key
		partitions, err := client.Topic("orders-test").Partitions(ctx)
		require.NoError(t, err)
		for _, p := range partitions {
			for rec, err := range p.Range(ctx, 0, -1) {
				require.NoError(t, err)
				var key, order int
				_, err := fmt.Sscan(string(rec.Key)+" "+string(rec.Value), &key, &order)
				require.NoError(t, err)
				require.Greater(t, order, seen[key])
				seen[key] = order
			}
		}
		require.Equal(t, [7]int{175, 176, 177, 178, 179, 173, 174}, seen)

		// The first record is sent immediately, even if the requested period starts long before it.
		begin = time.Now()
		sent, err = replay{from: "orders", to: "orders-test", since: 24 * time.Hour, speed: 60}.run(ctx, client)
		require.NoError(t, err)
		require.Equal(t, int64(180), sent)
		require.InDelta(t, 3*time.Second, time.Since(begin), float64(100*time.Millisecond))

		begin = time.Now()
		_, err = replay{from: "oders", to: "orders-test"}.run(ctx, client)
		require.ErrorIs(t, err, samsa.ErrUnknownTopic)
		_, err = replay{from: "orders", to: "oders-test", since: time.Hour}.run(ctx, client)
		require.ErrorIs(t, err, samsa.ErrUnknownTopic)
		require.Less(t, time.Since(begin), time.Second)
	})
}
