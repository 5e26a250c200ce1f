package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A scrub pass reads each segment once, so a successful pass must not clear damage that was found
// meanwhile in a part that it had already read. Only the next pass can.
func TestScrubKeepsDamageFoundDuringPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &damageFixture{testCluster: newCluster(t, 1)}
		w.id = w.createTopic(partition.TopicConfig{Name: "rides", SegmentBytes: 4 << 10})
		w.produceBatches(80)
		require.NoError(t, w.stop(1)) // the restart empties its cache
		w.start(1)
		w.waitFor("its leader", func() bool { return w.leader(w.id) != nil })
		r := w.node(1).replica(w.id)
		time.Sleep(scrubDelay + 100*time.Millisecond) // in the middle of the pass
		w.corruptSegment(1, 0)
		resp, _ := w.node(1).HandleRead(t.Context(), partition.ReadRequest{MaxBytes: 2000, Partitions: []partition.ReadPartition{
			{ID: w.id, Epoch: log.NoEpoch, MaxBytes: 2000}}})
		require.Equal(t, partition.CorruptBatch, resp.Partitions[0].Code)
		time.Sleep(scrubDelay)
		require.NotNil(t, r.Health.Damage())

		w.corruptSegment(1, 0) // restores the bit, as if the read error had been transient
		w.node(1).newLogMaintainer().scrub(r, make([]byte, scrubReadBytes))
		w.waitFor("the damage to be cleared", func() bool { return r.Health.Damage() == nil })
	})
}
