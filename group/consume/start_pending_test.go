package consume

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// A pendingCoordinator has a pending offset for partition 0 until a time.
type pendingCoordinator struct {
	*fakeCluster
	until time.Time
}

func (p pendingCoordinator) FetchOffsets(ctx context.Context, req offsets.FetchRequest) (offsets.FetchResponse, error) {
	resp, err := p.fakeCluster.FetchOffsets(ctx, req)
	for i, a := range resp.Partitions {
		if a.ID != testPartitionID(0) || !time.Now().Before(p.until) {
			continue
		}
		if !req.AcceptPending {
			return offsets.FetchResponse{Code: partition.CoordinatorLoading}, nil
		}
		resp.Pending = append(resp.Pending, a.ID)
		resp.Partitions[i].Commit.Offset = 1 // stale
	}
	return resp, err
}

func TestPendingOffsetDelaysOnlyItsPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := pendingCoordinator{newFakeCluster(), time.Now().Add(5100 * time.Millisecond)}
		f.commits[testPartitionID(0)] = 7
		f.commits[testPartitionID(1)] = 3
		c := newUnstartedConsumer(t, groupConfig(), f, 2)
		position := func(i int) offsetEpoch {
			c.mu.Lock()
			defer c.mu.Unlock()
			if !c.partitions[i].hasPosition {
				return unknownOffset
			}
			return c.partitions[i].progress.committed
		}
		go c.resolveStartOffsets()
		synctest.Wait()
		require.EqualValues(t, 3, position(1).offset)

		time.Sleep(time.Until(f.until))
		require.Equal(t, unknownOffset, position(0))
		time.Sleep(maxPendingBackoff)
		require.EqualValues(t, 7, position(0).offset)
	})
}
