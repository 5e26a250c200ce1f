package scenario

import (
	"context"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/samsatest"
)

// The process runs out of file descriptors for a few seconds while the broker needs to create
// segments. This is not a disk failure, so the broker rejects the affected requests and keeps
// running.
func TestBrokerSurvivesFileDescriptorExhaustion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		cluster := samsatest.Start(t, 1)
		client := cluster.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "rides", SegmentBytes: 64 << 10}))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		end := cluster.Disk(1).Inject(logtest.Fault{Op: logtest.Open | logtest.Create | logtest.SyncDir, Every: 1, Err: syscall.EMFILE})
		time.AfterFunc(5*time.Second, end)
		for range 20 {
			_, err := producer.Send(ctx, samsa.Record{Topic: "rides", Value: make([]byte, 10<<10)})
			require.NoError(t, err)
		}
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "payments"}))
		_, err = producer.Send(ctx, samsa.Record{Topic: "payments"})
		require.NoError(t, err)
		require.NoError(t, cluster.Broker(1).Err())
	})
}
