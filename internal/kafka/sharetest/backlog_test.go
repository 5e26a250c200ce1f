package sharetest

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

func TestLivePartitionStaysAheadOfBacklogs(t *testing.T) {
	const backlogs = 5
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, samsatest.Config{Brokers: 1, Topics: []samsa.TopicConfig{{Name: "jobs", Partitions: backlogs + 1}}})
		w := f.start("a", 1)
		producer, err := f.Client().NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
		require.NoError(t, err)
		send := func(p samsa.PartitionID, n int) {
			_, err := producer.SendAll(t.Context(), slices.Repeat([]samsa.Record{{Topic: "jobs", Partition: p, Value: []byte("x")}}, n))
			require.NoError(t, err)
		}
		for p := range samsa.PartitionID(backlogs) {
			send(p+1, 100)
		}
		var counts [backlogs + 1]int
		for i := range 2 * backlogs {
			send(0, 2)
			got, err := w.exchange(10)
			require.NoError(t, err)
			w.mark(share.Accept, got...)
			for _, d := range got {
				counts[d.Partition]++
			}
			require.Equal(t, 2*(i+1), counts[0], "each fetch has the live records")
		}
		require.Equal(t, []int{16, 16, 16, 16, 16}, counts[1:])
	})
}
