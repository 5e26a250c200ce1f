package scenario

import (
	"bytes"
	"context"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

// lockedBuffer is a buffer for log output that is safe for concurrent use.
type lockedBuffer struct {
	mu sync.Mutex // guards b
	b  bytes.Buffer
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// Brokers that are shut down cleanly and restarted log no warnings.
func TestCleanRestartLogsNoWarnings(t *testing.T) {
	for _, brokers := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			ctx := t.Context()
			var warnings lockedBuffer
			cluster, err := samsatest.New(ctx, samsatest.Config{
				Brokers: brokers, Logger: slog.New(slog.NewTextHandler(&warnings, &slog.HandlerOptions{Level: slog.LevelWarn})),
			})
			require.NoError(t, err)
			defer func() { require.NoError(t, cluster.Close()) }()
			const topic = "orders"
			require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: topic, Partitions: 20}))
			stop := func(id samsa.BrokerID) {
				limited, cancel := context.WithTimeout(ctx, 15*time.Second)
				defer cancel()
				require.NoError(t, cluster.Broker(id).Shutdown(limited))
				require.NoError(t, cluster.Kill(id)) // Restart requires Kill, even after Shutdown
			}
			for _, id := range cluster.Brokers() {
				stop(id)
				time.Sleep(time.Second)
				require.NoError(t, cluster.Restart(ctx, id))
				require.NoError(t, cluster.WaitISR(ctx, topic, brokers))
			}
			for _, id := range cluster.Brokers() {
				stop(id)
			}
			for _, id := range cluster.Brokers() {
				require.NoError(t, cluster.Restart(ctx, id))
			}
			require.NoError(t, cluster.WaitISR(ctx, topic, brokers))
			time.Sleep(time.Minute)
			require.Empty(t, warnings.String())
		})
	}
}
