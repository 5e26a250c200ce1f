package fulldisk

import (
	"context"
	"crypto/rand"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle"
)

// handleJobs runs handlers for a minute, and returns the number of calls.
func (h *host) handleJobs() int {
	var calls atomic.Int32
	require.NoError(h.t, handle.Run(h.ctx(), h.client, handle.Config{Group: "mail", Topics: []string{"jobs"}}, func(context.Context, samsa.Record) error {
		calls.Add(1)
		return nil
	}))
	return int(calls.Load())
}

// sendUntilFull sends ever smaller records until not even one byte fits.
func (h *host) sendUntilFull(topic string) {
	for size := valueBytes; size > 0; {
		if _, err := h.producer.Send(h.t.Context(), samsa.Record{Topic: topic, Key: []byte(rand.Text()[:8]), Value: make([]byte, size)}); err != nil {
			require.ErrorContains(h.t, err, "disk full")
			size /= 16
		}
	}
}

func TestHandlersWithWaitTopicStartOnFullDisk(t *testing.T) {
	otherWaitTopic := topics.WaitTopic("other", "jobs")
	for name, fillDisk := range map[string]func(*host){
		"records":         func(h *host) { h.sendUntilFull("events") },
		"waiting records": func(h *host) { h.sendUntilFull("events"); h.sendUntilFull(otherWaitTopic) },
		"other program":   func(h *host) { h.keepDiskFull() },
		"restart":         func(h *host) { h.sendUntilFull("events"); h.restart() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newHost(t)
				h.cfg.DiskLimit = 16 << 20
				h.open(samsa.TopicConfig{Name: "jobs"}, samsa.TopicConfig{Name: "events"}, samsa.TopicConfig{Name: otherWaitTopic, Compact: true})
				_, err := h.producer.Send(h.ctx(), samsa.Record{Topic: "jobs", Headers: []samsa.Header{samsa.NotBefore(time.Now().Add(10 * time.Minute))}})
				require.NoError(t, err)
				require.Zero(t, h.handleJobs())
				h.fill("jobs", 3)
				time.Sleep(10 * time.Minute)
				fillDisk(h)
				require.Less(t, h.size(otherWaitTopic+"-0"), int64(640<<10), "jobs leave space for output")
				require.Equal(t, 4, h.handleJobs())
				require.Zero(t, h.handleJobs(), "the work is committed")
			})
		})
	}
}
