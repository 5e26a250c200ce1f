package storage

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log/logtest"
)

func TestBufferingPartitionsKeepTheirFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const quiet = 3 * partitions
		h := newHost(t)
		h.disk.Limit(-1)
		h.cfg.OpenFiles = 4 * partitions
		h.openBusy(samsa.TopicConfig{})
		require.NoError(t, h.client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "quiet", Partitions: quiet}))
		h.sendWaves(2, 10)
		h.requireBuffering()

		var opens atomic.Int64
		h.disk.Before(func(op logtest.Op, name string) {
			if op == logtest.Open && strings.Contains(name, topic) && strings.HasSuffix(name, ".log") {
				opens.Add(1)
			}
		})
		for p := range samsa.PartitionID(quiet) {
			h.sendWaves(1, 10)
			_, err := h.producer.Send(t.Context(), samsa.Record{Topic: "quiet", Partition: p})
			require.NoError(t, err)
		}
		require.Zero(t, opens.Load())
	})
}

func TestDeletedTopicWithFailedLateWritesLeavesNoJournal(t *testing.T) {
	withBusyHost(t, samsa.TopicConfig{}, func(t *testing.T, h *host) {
		h.sendWaves(55, 1000)
		h.stealReleasedSpace()
		h.fillDisk()
		time.Sleep(2 * time.Second)
		require.NoError(t, h.client.DeleteTopic(t.Context(), topic))
		time.Sleep(2 * time.Second)
		h.disk.Limit(hostDiskBytes)
		time.Sleep(2 * time.Minute)

		names, err := h.disk.ReadDir("data")
		require.NoError(t, err)
		require.NotContains(t, strings.Join(names, " "), "__journal")
	})
}
