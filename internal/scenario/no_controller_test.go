package scenario

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

// When a call times out because there is no controller, the error gives that reason.
func TestTimeoutErrorsMentionMissingController(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, client, _ := startWithConsumer(t, true)
		require.NoError(t, cluster.Kill(1))
		require.NoError(t, cluster.Kill(2))
		time.Sleep(10 * time.Second)
		for name, c := range map[string]*samsa.Client{"dialled": client, "embedded": cluster.Broker(3).Client()} {
			for what, call := range map[string]func(context.Context) error{
				"create topic": func(ctx context.Context) error { return c.CreateTopic(ctx, samsa.TopicConfig{Name: "new"}) },
				"delete topic": func(ctx context.Context) error { return c.DeleteTopic(ctx, "t") },
				"info": func(ctx context.Context) error {
					_, err := c.Topic("t").Partition(0).Info(ctx)
					return err
				},
				"group": func(ctx context.Context) error {
					_, err := c.Group("g").Info(ctx)
					return err
				},
			} {
				ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
				err := call(ctx)
				cancel()
				require.ErrorIs(t, err, context.DeadlineExceeded)
				require.ErrorContains(t, err, "no controller has answered", "%s: %s", name, what)
			}
		}
	})
}
