package remote

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// startHandlers runs handlers until stop is called.
func startHandlers(ctx context.Context, t *testing.T, client *samsa.Client, cfg handle.Config, fn handle.Func) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { assert.NoError(t, handle.Run(ctx, client, cfg, fn)) })
	return func() {
		cancel()
		running.Wait()
	}
}

func TestHandlersCommitPastMarkersAndAbortedRecords(t *testing.T) {
	inVirtualTime(t, 1, func(ctx context.Context, t *testing.T, kafka *virtualKafka) {
		writer, err := kgo.NewClient(kafka.dialer, kgo.SeedBrokers(kafka.ListenAddrs()...), kgo.TransactionalID("till"), kgo.DefaultProduceTopic("busy"))
		require.NoError(t, err)
		defer writer.Close()
		write := func(n int, end kgo.TransactionEndTry) {
			require.NoError(t, writer.BeginTransaction())
			for range n {
				require.NoError(t, writer.ProduceSync(ctx, kgo.StringRecord("tea")).FirstErr())
			}
			require.NoError(t, writer.EndTransaction(ctx, end))
		}
		write(2, kgo.TryCommit)
		write(20, kgo.TryAbort)
		client := kafka.dial()
		defer startHandlers(ctx, t, client, handle.Config{Group: "mail", Topics: []string{"busy"}}, func(ctx context.Context, rec samsa.Record) error {
			if _, attempt := handle.Current(ctx); rec.Offset == 0 && attempt == 1 && time.Since(rec.Time) < 10*time.Second {
				return handle.Later(10*time.Second, errors.New("not yet"))
			}
			return nil
		})()
		requireProgress := func(committed, lag samsa.Offset) {
			info, err := client.Group("mail").Info(ctx)
			require.NoError(t, err)
			lags, err := handle.LagOf(ctx, client, info)
			require.NoError(t, err)
			require.Equal(t, "busy", lags[0].Topic)
			require.Equal(t, lag, lags[0].Records)
			for _, p := range info.Partitions {
				if p.Topic == "busy" {
					require.Equal(t, committed, p.Committed)
				}
			}
		}
		time.Sleep(5 * time.Second)
		requireProgress(0, 1) // only the postponed record
		time.Sleep(10 * time.Second)
		requireProgress(24, 0)
	})
}

func TestHandlersRunWithoutPermissionToReadConfigs(t *testing.T) {
	inVirtualTime(t, 1, func(ctx context.Context, t *testing.T, kafka *virtualKafka) {
		kafka.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeConfigs}, Err: kerr.TopicAuthorizationFailed, Count: -1})
		for start := 1; start <= 2; start++ { // the second start finds the group's topics
			client := kafka.dial()
			sendValues(ctx, t, client, "busy", "a")
			stop := startHandlers(ctx, t, client, handle.Config{Group: "mail", Topics: []string{"busy"}}, func(context.Context, samsa.Record) error {
				return handle.Permanent(errors.New("no address"))
			})
			time.Sleep(3 * time.Second)
			stop()
			letters := 0
			for _, err := range handle.Letters(ctx, client, "mail") {
				require.NoError(t, err)
				letters++
			}
			require.Equal(t, start, letters)
		}
	})
}
