package produce

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/internal/base/metrics"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// A topicDeletingCluster is a fakeCluster whose topics can be deleted.
type topicDeletingCluster struct {
	*fakeCluster
	deletedTopics sync.Map
}

func (c *topicDeletingCluster) Topic(ctx context.Context, name string) (Topic, error) {
	if _, ok := c.deletedTopics.Load(name); ok {
		return Topic{}, partition.UnknownTopic
	}
	return c.fakeCluster.Topic(ctx, name)
}

func TestProducerForgetsDeletedTopicAfterItsLastBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &topicDeletingCluster{fakeCluster: newFakeCluster()}
		c.delay = 5 * time.Second
		p, err := New(Config{}, asCluster(c))
		require.NoError(t, err)
		defer p.Close(t.Context())
		var l resultRecorder
		p.Send(t.Context(), newRecord("a"), l.callbackFor("a"))
		q := p.queues()[0]
		c.deletedTopics.Store("t", true)
		time.Sleep(2 * time.Second)
		require.Nil(t, p.currentTopics().find("t"))
		require.NoError(t, p.Flush(t.Context()))
		require.Len(t, l.results(), 1, "Flush waits for the batch in flight")

		synctest.Wait()
		p.currentTopics()
		require.Empty(t, p.queues())
		require.Nil(t, q.attemptContexts.cached)
		require.ErrorIs(t, q.add(t.Context(), newRecord("b"), 1, l.callbackFor("b"), false, new(enqueueResult)), partition.TopicDeleted,
			"a record that was routed earlier, and has waited for the buffer")
	})
}

func TestSendsToMissingTopicShareOneDeliveryTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.topicMissing = true
		p := startProducer(t, Config{}, f)
		var l resultRecorder
		began := time.Now()
		for range 20 {
			ctx, cancel := context.WithTimeout(t.Context(), 7*time.Second)
			p.Send(ctx, newRecord("a"), l.callbackFor("a"))
			cancel()
		}
		require.Equal(t, 30*time.Second, time.Since(began))
		require.ErrorIs(t, l.results()[19].err, ErrTimeout)
	})
}

func TestMissingTopicsTakeBoundedMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.topicMissing = true
		p := startProducer(t, Config{DeliveryTimeout: time.Millisecond}, f)
		for i := range 2 * maxMissingTopics {
			p.Send(t.Context(), &Record{Topic: fmt.Sprint(i)}, nil)
		}
		require.Len(t, p.missingTopics, maxMissingTopics)
		require.Len(t, p.failureLogger.unloggedByTopic, metrics.MaxKeys+1)
	})
}
