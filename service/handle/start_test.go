package handle_test

import (
	"context"
	"errors"
	"iter"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
)

// Just after a broker starts, no partition has a leader. Listing dead letters must wait for one
// instead of failing.
func TestLettersWaitsForLeaderAfterRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := samsatest.Start(t, 1)
		ctx, client := t.Context(), cluster.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "orders"}))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		_, err = producer.Send(ctx, samsa.Record{Topic: "orders", Value: []byte("a lamp")})
		require.NoError(t, err)
		run, stop := context.WithTimeout(ctx, time.Minute)
		defer stop()
		require.NoError(t, handle.Run(run, client, handle.Config{Group: "mail", Topics: []string{"orders"}}, func(context.Context, samsa.Record) error {
			return handle.Permanent(errors.New("no such mailbox"))
		}))

		for _, read := range []func(context.Context, *samsa.Client, string) iter.Seq2[handle.Letter, error]{handle.Letters, handle.NewestLetters} {
			require.NoError(t, cluster.Kill(1))
			require.NoError(t, cluster.Restart(ctx, 1))
			found := 0
			for letter, err := range read(ctx, cluster.Broker(1).Client(), "mail") {
				require.NoError(t, err)
				require.Equal(t, "a lamp", string(letter.Record.Value))
				found++
			}
			require.Equal(t, 1, found)
		}
	})
}
