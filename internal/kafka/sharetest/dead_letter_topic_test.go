package sharetest

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
)

// autoCreate does what a Kafka consumer does when it subscribes to a topic.
func (f *fixture) autoCreate(topic string) {
	resp, err := f.connect("reader", 1).call(&kmsg.MetadataRequest{AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}})
	require.NoError(f.t, err)
	require.Zero(f.t, resp.(*kmsg.MetadataResponse).Topics[0].ErrorCode)
}

func (f *fixture) reject(w *worker, value string) {
	f.produce(value)
	w.mark(share.Reject, w.expect(value[:1]+"1")...).flush()
}

func TestGroupAdoptsAnUnusedDeadLetterTopic(t *testing.T) {
	create := func(cfg samsa.TopicConfig) func(*fixture) {
		cfg.Name = "mail.dead"
		return func(f *fixture) { require.NoError(f.t, f.Client().CreateTopic(f.t.Context(), cfg)) }
	}
	for name, first := range map[string]func(*fixture){
		"auto-created":           func(f *fixture) { f.autoCreate("mail.dead") },
		"several partitions":     create(samsa.TopicConfig{Partitions: 4}),
		"compacted":              create(samsa.TopicConfig{Compact: true}),
		"largest batches":        create(samsa.TopicConfig{MaxBatchBytes: 64 << 20}),
		"small and short-lived":  create(samsa.TopicConfig{MaxBatchBytes: 256, SegmentBytes: 1024, Retention: time.Minute}),
		"a single other replica": create(samsa.TopicConfig{Replicas: 1, LogAppendTime: true}),
	} {
		t.Run(name, func(t *testing.T) {
			run(t, 3, func(t *testing.T, f *fixture) {
				first(f)
				w := f.start("a", 1)
				f.reject(w, "x")
				f.reject(w, "y")
				time.Sleep(5 * time.Minute)
				require.Equal(t, "x rejected 1, y rejected 1", describe(f.letters()))
				require.Zero(t, f.lag())
				require.Equal(t, 2, health.Check(t.Context(), health.Config{Client: f.Client()}).Groups[0].DeadLetters)
				require.NoError(t, handle.Drop(t.Context(), f.Client(), "mail", f.letters()[0]))
				require.Equal(t, "y rejected 1", describe(f.letters()))
				require.NotContains(t, f.log(), "dead letters not written")
			})
		})
	}
}

func TestHandlerOfDeadLettersMayStartBeforeTheGroup(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		app, err := service.Open(t.Context(), service.Config{Client: f.Client()})
		require.NoError(t, err)
		t.Cleanup(func() { _ = app.Close() })
		handled := make(chan int, 1)
		service.Handle(app, "alerts", service.JSON[int]("mail.dead", nil), func(_ context.Context, n int) error {
			handled <- n
			return nil
		})
		f.Go(t, app.Run)
		time.Sleep(10 * time.Second)
		f.reject(f.start("a", 1), "7")
		time.Sleep(10 * time.Second)
		require.Len(t, handled, 1)
		require.Equal(t, 7, <-handled)
	})
}

// The power cut leaves the directory as 0.5.0 does, which adopts no topic: all locks wait for their dead letters.
func TestGroupThatIsBlockedByItsDeadLettersContinuesAfterARestart(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		require.Zero(t, f.configure("mail", "partition.max.record.locks=100"))
		f.autoCreate("mail.dead")
		w := f.start("a", 1)
		f.produce(slices.Repeat([]string{"x"}, 100)...)
		f.produce("y")
		got, err := w.exchange(100)
		require.NoError(t, err)
		f.Disk(1).Delay(100 * time.Millisecond)
		w.mark(share.Reject, got...).flush()
		topic, _ := unexported.Router(f.Broker(1).Client()).View.Topic("mail.dead")
		require.False(t, topic.Config.Compact)
		require.NoError(t, f.PowerFailAll())
		f.restart(1)
		time.Sleep(time.Minute)
		require.Len(t, f.letters(), 100)
		f.join("b", 1).expect("y1")
	})
}
