package consume

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
)

// Each Poll continues where the previous one stopped, even in the middle of a batch.
func TestPollResumesWherePreviousPollStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		for range 10 {
			f.write(partID(0), 7)
			f.write(partID(1), 3)
		}
		c := newTestConsumer(t, Config{Partitions: []TopicPartition{topicPart(0), topicPart(1)}}, f)
		var all []Record
		for len(all) < 100 {
			recs, err := c.Poll(t.Context(), 1+len(all)%9)
			require.NoError(t, err)
			require.LessOrEqual(t, len(recs), 1+len(all)%9)
			all = append(all, recs...)
		}
		next := map[TopicPartition]log.Offset{}
		for _, rec := range all {
			at := TopicPartition{rec.Topic, rec.Partition}
			require.Equal(t, next[at], rec.Offset)
			require.Equal(t, fmt.Sprint(rec.Offset), string(rec.Value))
			next[at]++
		}
	})
}
