package consume

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

// deletedPartition belongs to a topic that was deleted before the consumer could resolve its name.
var deletedPartition = partition.ID{Topic: partition.UUID{0xff}}

// The coordinator sends no new assignment until a revocation is confirmed.
func TestUnknownTopicDoesNotBlockRevocation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.write(partID(0), 10)
		f.assign(partID(0))
		c := newTestConsumer(t, groupConfig(), f)
		readRecords(t, t.Context(), c, 1)
		assign := func(ids ...partition.ID) {
			f.assign(ids...)
			time.Sleep(time.Second)
			synctest.Wait()
		}
		assign(partID(0), partID(1), deletedPartition)
		assign(deletedPartition)
		require.Equal(t, []partition.ID{deletedPartition}, f.heartbeats[len(f.heartbeats)-1].Owned)

		assign(partID(1), deletedPartition)
		assign(partID(1))
		require.Equal(t, []TopicPartition{topicPart(1)}, c.Assigned(), "the postponed assignment adds no duplicate")

		assign(partID(1), deletedPartition)
		require.NoError(t, c.Close(t.Context()))
	})
}
