package consume

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

func TestCommitOfTheConfirmedOffsetIsSentAfterAnUnknownOutcome(t *testing.T) {
	for _, withRecords := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			id := testPartitionID(0)
			f := newFakeCluster()
			f.appendRecords(id, 2)
			f.assignPartitions(id)
			c := newTestConsumer(t, manualCommitConfig(), f)
			recs, err := Poll(t.Context(), c, 2, copyRecord)
			require.NoError(t, err)
			require.NoError(t, c.Commit(t.Context(), recs[0]))

			f.withLock(func() {
				f.injectFault = func(kind string) (partition.Code, error) {
					if kind != "commit" {
						return partition.OK, nil
					}
					f.commits[id] = 2
					return partition.TimedOut, nil
				}
			})
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			require.ErrorIs(t, c.Commit(ctx, recs[1]), ErrOutcomeUnknown)
			f.withLock(func() { f.injectFault = nil })
			require.EqualValues(t, 2, f.committedOffset(id))

			place := TopicPartition{recs[0].Topic, recs[0].Partition}
			if withRecords {
				require.NoError(t, c.Seek(place, 0))
				recs, err = Poll(t.Context(), c, 1, copyRecord)
				require.NoError(t, err)
				require.NoError(t, c.Commit(t.Context(), recs...))
			} else {
				require.NoError(t, c.Seek(place, 1))
				require.NoError(t, c.CommitAt(t.Context(), c.Processed()...))
			}
			require.EqualValues(t, 1, f.committedOffset(id))
		})
	}
}
