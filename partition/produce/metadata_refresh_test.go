package produce

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

// A lookupCountingCluster counts the lookups of topics.
type lookupCountingCluster struct {
	topicDeletingCluster
	lookups atomic.Int64
}

func (c *lookupCountingCluster) Topic(ctx context.Context, name string) (Topic, error) {
	c.lookups.Add(1)
	return c.topicDeletingCluster.Topic(ctx, name)
}

func TestProducerRefreshesManyTopicsWhenTheyAreUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const topics = 10 * topicsPerRefresh
		c := new(lookupCountingCluster)
		c.fakeCluster = newFakeCluster()
		p, err := New(Config{}, asCluster(c))
		require.NoError(t, err)
		defer p.Close(t.Context())
		use := func(i int) error {
			_, err := p.topicForRecord(t.Context(), &Record{Topic: fmt.Sprint("t", i)}, waitRemainingDeliveryTimeout)
			return err
		}
		for i := range topics {
			require.NoError(t, use(i))
		}

		time.Sleep(2 * time.Second) // the metadata expires
		c.lookups.Store(0)
		require.NoError(t, use(0))
		require.NoError(t, use(0))
		require.LessOrEqual(t, c.lookups.Load(), int64(topicsPerRefresh+1))

		for i := range topics {
			c.deletedTopics.Store(fmt.Sprint("t", i), true)
		}
		time.Sleep(2 * time.Second)
		for i := range topics {
			require.Nil(t, p.currentTopic(fmt.Sprint("t", i)))
		}
		require.Empty(t, p.queues())
		require.ErrorIs(t, use(0), partition.UnknownTopic)
	})
}
