package host

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/stretchr/testify/require"
)

func TestOpenHoldsTopicCreationUntilStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in, err := Open(t.Context(), Config{Options: new(Options), Store: storetest.Memory(), Logger: slog.New(slog.DiscardHandler)}, samsa.Config{InMemory: true}, nil)
		require.NoError(t, err)
		defer in.Broker.Close()
		created := make(chan error, 1)
		go func() { created <- in.Client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "early"}) }()
		time.Sleep(5 * time.Second)
		require.Empty(t, created)

		started, err := in.Start(t.Context())
		require.NoError(t, err)
		require.True(t, started)
		require.NoError(t, <-created)
		require.NoError(t, in.Shutdown(t.Context()))
	})
}

func TestAwaitReportsEachNewReasonAtItsPace(t *testing.T) {
	for growth, want := range map[time.Duration][]string{0: {"5s", "10s", "15s"}, reportInterval: {"5s", "15s"}} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 18*time.Second)
			defer cancel()
			var reasons []string
			begun := time.Now()
			require.Error(t, awaitWithGrowth(ctx, growth, func(ctx context.Context) error {
				<-ctx.Done()
				return fmt.Errorf("%v: %w", time.Since(begun), ctx.Err())
			}, func(reason string) { reasons = append(reasons, reason) }))
			require.Equal(t, want, reasons)
		})
	}
}
