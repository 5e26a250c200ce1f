package fulldisk

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
)

// newHostWithMinimalReserve starts a broker on an unlimited disk, where the reserve does not grow.
func newHostWithMinimalReserve(t *testing.T, topicNames ...string) *host {
	cluster := samsatest.Start(t, 1)
	for _, name := range topicNames {
		require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: name}))
	}
	producer, err := cluster.Client().NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	disk := cluster.Disk(1)
	return &host{
		t: t, client: cluster.Client(), producer: producer, cfg: samsa.Config{FS: disk, Dir: "samsa"},
		takeSpace: func() { disk.Limit(disk.Used()) }, freeSpace: func() { disk.Limit(-1) },
	}
}

func TestBlockedHandlerOutputLeavesTheReserveToCoordinators(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHostWithMinimalReserve(t, "jobs", "out")
		_, err := h.producer.Send(h.ctx(), samsa.Record{Topic: "jobs", Headers: []samsa.Header{samsa.NotBefore(time.Now().Add(2 * time.Minute))}})
		require.NoError(t, err)
		h.fill("jobs", 1)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		done := make(chan error, 1)
		go func() {
			done <- handle.Run(ctx, h.client, handle.Config{Group: "mail", Topics: []string{"jobs"}}, func(ctx context.Context, _ samsa.Record) error {
				return handle.Send(ctx, samsa.Record{Topic: "out", Value: make([]byte, valueBytes)})
			})
		}()
		time.Sleep(time.Minute)
		freeSpace := h.keepDiskFull()
		time.Sleep(2 * time.Minute)
		waitLog := topics.WaitTopic("mail", "jobs") + "-0"
		before := h.size(waitLog)
		time.Sleep(5 * time.Minute)
		require.LessOrEqual(t, h.size(waitLog), before+64, "retries store no tombstones")
		for _, p := range health.Check(h.ctx(), health.Config{Client: h.client}).Problems {
			require.NotContains(t, []health.Kind{health.Unchecked, health.BlockingTransaction}, p.Kind, p.Message)
		}

		freeSpace()
		time.Sleep(time.Minute)
		_, count := h.read("out")
		require.Equal(t, 2, count)
		stop()
		require.NoError(t, <-done)
	})
}

func TestCommitsOutlastTheirShareOfTheMinimalReserve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHostWithMinimalReserve(t, "jobs")
		h.fill("jobs", 1)
		require.NoError(t, h.client.Group("mail").Reset(h.ctx(), samsa.StartLatest, "jobs"))
		time.Sleep(time.Minute)
		defer h.keepDiskFull()()
		for range 200 {
			require.NoError(t, h.client.Group("mail").Reset(h.ctx(), samsa.StartEarliest, "jobs"))
			require.NoError(t, h.client.Group("mail").Reset(h.ctx(), samsa.StartLatest, "jobs"))
			time.Sleep(2 * time.Second)
		}
	})
}

func TestHealthAdvisesFreeingSpaceForABlockedHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHostWithMinimalReserve(t, "jobs")
		h.fill("jobs", 1)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		done := make(chan error, 1)
		go func() {
			done <- handle.Run(ctx, h.client, handle.Config{Group: "mail", Topics: []string{"jobs"}}, func(context.Context, samsa.Record) error {
				<-ctx.Done()
				return nil
			})
		}()
		time.Sleep(7 * time.Minute)
		requireRemedy := func(want string) {
			remedies := make(map[health.Kind]string)
			for _, p := range health.Check(h.ctx(), health.Config{Client: h.client}).Problems {
				remedies[p.Kind] = p.Remedy
			}
			require.Contains(t, remedies[health.StalledGroup], want)
			require.Contains(t, remedies[health.HungHandler], want)
		}
		requireRemedy("restart")
		freeSpace := h.keepDiskFull()
		h.sendUntilFull("jobs")
		requireRemedy("once broker 1 has space")
		freeSpace()
		stop()
		require.NoError(t, <-done)
	})
}
