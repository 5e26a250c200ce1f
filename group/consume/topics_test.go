package consume

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
)

// While a consumer without a group reads a topic, two partitions are added, and one gets records
// before the consumer learns of it. Latest skips only the records that existed when the consumer
// started.
func TestAllPartitionsReadsAddedPartitions(t *testing.T) {
	for from, old := range map[Start]int{Earliest: 10, Latest: 0, AtTime: 10} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeCluster()
			f.partitions = 2
			f.write(partID(0), 5)
			f.write(partID(1), 5)
			c := newTestConsumer(t, Config{Topics: []string{"a"}, AllPartitions: true, Start: from}, f)
			go func() {
				time.Sleep(time.Second)
				f.write(partID(1), 1)
				f.write(partID(3), 2)
				f.withLock(func() {
					f.partitions = 4
					close(f.metadataChanged)
					f.metadataChanged = make(chan struct{})
				})
			}()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			got := make(map[TopicPartition]log.Offset)
			for range old + 3 {
				recs, err := c.Poll(ctx, 1)
				require.NoError(t, err)
				got[TopicPartition{recs[0].Topic, recs[0].Partition}] = recs[0].Offset
			}
			want := map[TopicPartition]log.Offset{topicPart(1): 5, topicPart(3): 1}
			if old > 0 {
				want[topicPart(0)] = 4
			}
			require.Equal(t, want, got)
			require.Equal(t, []TopicPartition{topicPart(0), topicPart(1), topicPart(2), topicPart(3)}, c.Assigned())
		})
	}
}
