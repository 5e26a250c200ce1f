package consume

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// In a fixedBaseline, each partition ended at offset 3 when the consumer was created.
type fixedBaseline struct{}

func (fixedBaseline) CreatedLater(partition.ID) bool { return false }

func (fixedBaseline) EndAtCreation(partition.ID) (log.Offset, bool) { return 3, true }

func (fixedBaseline) CreationTime() int64 { return 0 }

func TestLatestReturnsToItsBaselineOnlyBeforeTheFirstStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.appendRecords(testPartitionID(0), 10)
		cfg := groupConfig()
		cfg.Start = Latest
		cfg.Baseline = fixedBaseline{}
		c := newUnstartedConsumer(t, cfg, f, 1)
		p := c.partitions[0]
		first, _ := c.defaultStartOffset(p, false)
		require.EqualValues(t, 3, first.offset)

		c.initPosition(p, first, first)
		again, _ := c.defaultStartOffset(p, false)
		require.EqualValues(t, 10, again.offset)
	})
}
