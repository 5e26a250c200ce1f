package produce

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/internal/metrics"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// A deletingCluster is a fakeCluster whose topics can be deleted.
type deletingCluster struct {
	*fakeCluster
	deleted sync.Map
}

func (c *deletingCluster) Topic(ctx context.Context, name string) (Topic, error) {
	if _, ok := c.deleted.Load(name); ok {
		return Topic{}, partition.UnknownTopic
	}
	return c.fakeCluster.Topic(ctx, name)
}

func TestProducerForgetsDeletedTopicAfterItsLastBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &deletingCluster{fakeCluster: newFake()}
		c.delay = 5 * time.Second
		p, err := New(Config{}, c)
		require.NoError(t, err)
		defer p.Close(t.Context())
		var l resultRecorder
		p.Send(t.Context(), newRecord("a"), l.done("a"))
		q := p.queues()[0]
		c.deleted.Store("t", true)
		time.Sleep(2 * time.Second)
		require.Nil(t, p.currentTopics().find("t"))
		require.NoError(t, p.Flush(t.Context()))
		require.Len(t, l.all(), 1, "Flush waits for the batch in flight")

		synctest.Wait()
		p.currentTopics()
		require.Empty(t, p.queues())
		require.Nil(t, q.contexts.cached)
		require.ErrorIs(t, q.add(t.Context(), newRecord("b"), 1, l.done("b"), false, new(addResult)), partition.TopicDeleted,
			"a record that was routed earlier, and has waited for the buffer")
	})
}

func TestShortWaitsForMissingTopicAddUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		f.topicMissing = true
		p := startProducer(t, Config{}, f)
		var l resultRecorder
		began := time.Now()
		for range 20 {
			ctx, cancel := context.WithTimeout(t.Context(), 7*time.Second)
			p.Send(ctx, newRecord("a"), l.done("a"))
			cancel()
		}
		require.Equal(t, 30*time.Second, time.Since(began))
		require.ErrorIs(t, l.all()[19].err, ErrTimeout)
	})
}

func TestMissingTopicsTakeBoundedMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		f.topicMissing = true
		p := startProducer(t, Config{DeliveryTimeout: time.Millisecond}, f)
		for i := range 2 * maxMissing {
			p.Send(t.Context(), &Record{Topic: fmt.Sprint(i)}, nil)
		}
		require.Len(t, p.missing, maxMissing)
		require.Len(t, p.failures.topics, metrics.MaxKeys+1)
	})
}
