package consume

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

func manualCommitConfig() Config {
	cfg := groupConfig()
	cfg.Manual = true
	return cfg
}

func TestExplicitOffsetCommitSendsPositionsUnchanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.appendRecords(testPartitionID(0), 10)
		f.assignPartitions(testPartitionID(0), testPartitionID(1))
		c := newTestConsumer(t, manualCommitConfig(), f)
		readRecords(t, t.Context(), c, 5)

		want := []offsets.PartitionCommit{{ID: testPartitionID(1), Offset: 0, Epoch: log.NoEpoch}, {ID: testPartitionID(0), Offset: 2, Epoch: 1, Metadata: "two"}}
		require.NoError(t, c.CommitAt(t.Context(), Position{testTopicPartition(1), 0, log.NoEpoch, ""}, Position{testTopicPartition(0), 2, 1, "two"}))
		require.NoError(t, c.CommitAt(t.Context(), Position{testTopicPartition(0), 1, 1, "one"}), "a lower offset")
		f.withLock(func() {
			require.Len(t, f.commitRequests, 2)
			require.Equal(t, want, f.commitRequests[0].Partitions)
			require.Equal(t, "one", f.commitRequests[1].Partitions[0].Metadata)
		})
		require.EqualValues(t, 1, f.committedOffset(testPartitionID(0)))
		require.NoError(t, c.Close(t.Context()))
		require.EqualValues(t, 1, f.committedOffset(testPartitionID(0)), "Close commits nothing with Manual")
	})
}

func TestExplicitOffsetCommitRejectsInvalidPositions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.appendRecords(testPartitionID(0), 1)
		f.assignPartitions(testPartitionID(0))
		c := newTestConsumer(t, manualCommitConfig(), f)
		readRecords(t, t.Context(), c, 1)
		for name, tt := range map[string]struct {
			pos  Position
			text string
		}{
			"another member's partition": {Position{Place: testTopicPartition(3)}, "commit of group g: read a/3: partition is not assigned"},
			"a negative offset":          {Position{Place: testTopicPartition(0), Offset: -1}, "read a/0: offset out of range: offset -1"},
			"long metadata":              {Position{Place: testTopicPartition(0), Metadata: strings.Repeat("x", 4097)}, "read a/0: its metadata have 4097 bytes, and may have 4096"},
		} {
			require.EqualError(t, c.CommitAt(t.Context(), tt.pos), tt.text, name)
		}
		require.EqualValues(t, -1, f.committedOffset(testPartitionID(0)))
		require.ErrorIs(t, newTestConsumer(t, groupConfig(), f).CommitAt(t.Context(), Position{Place: testTopicPartition(0)}), partition.Unsupported)
		require.NoError(t, c.Close(t.Context()))
		require.ErrorIs(t, c.CommitAt(t.Context(), Position{Place: testTopicPartition(0)}), ErrClosed)
	})
}

// OnAssigned calls Committed while the coordinator is first unreachable, then loading, and then
// does not know the member.
func TestCommittedOffsetLookupRetriesUntilCoordinatorResponds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.appendRecords(testPartitionID(0), 10)
		f.commits[testPartitionID(0)] = 7
		faults := []error{errors.New("link is down"), partition.CoordinatorLoading, partition.UnknownMember}
		f.injectFault = func(kind string) (partition.Code, error) {
			if kind != "fetch" || len(faults) == 0 {
				return partition.OK, nil
			}
			err := faults[0]
			faults = faults[1:]
			if code, ok := err.(partition.Code); ok {
				return code, nil
			}
			return partition.OK, err
		}
		f.assignPartitions(testPartitionID(0), testPartitionID(1))
		var c *Consumer
		var got []Position
		cfg := manualCommitConfig()
		cfg.OnAssigned = func(partitions []TopicPartition) {
			var err error
			got, err = c.Committed(t.Context(), partitions...)
			require.NoError(t, err)
		}
		c = newTestConsumer(t, cfg, f)
		require.EqualValues(t, 7, readRecords(t, t.Context(), c, 1)[0].Offset)
		require.Equal(t, []Position{{testTopicPartition(0), 7, 0, ""}, {testTopicPartition(1), -1, log.NoEpoch, ""}}, got)

		all, err := c.Committed(t.Context())
		require.NoError(t, err)
		require.Equal(t, got, all)
		_, err = c.Committed(t.Context(), testTopicPartition(3))
		require.ErrorIs(t, err, ErrNotAssigned)

		f.withLock(func() { f.diskDelay = time.Hour })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err = c.Committed(ctx)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.NoError(t, c.Close(t.Context()))
		_, err = c.Committed(t.Context(), testTopicPartition(0))
		require.Error(t, err)
	})
}

func TestPositionMetadataMayHaveTheMaximumLength(t *testing.T) {
	require.NoError(t, Position{Metadata: strings.Repeat("x", offsets.MaxMetadata)}.validate())
}

// fetchedCommit returns a response with a commit for partition 0.
func fetchedCommit(offset log.Offset, epoch log.Epoch) offsets.FetchResponse {
	commit := offsets.Commit{Offset: offset, Epoch: epoch}
	return offsets.FetchResponse{Partitions: []offsets.FetchAnswer{{ID: testPartitionID(0), Found: true, Commit: commit}}}
}

func TestFetchPositionsValidatesTheResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fetch := func(resp offsets.FetchResponse) ([]Position, error) {
			c := newUnstartedConsumer(t, groupConfig(), cannedCoordinator{fetch: resp}, 1)
			return c.fetchPositions(t.Context(), c.Assigned())
		}
		_, err := fetch(offsets.FetchResponse{Code: partition.ReplicaDamaged})
		require.ErrorIs(t, err, partition.ReplicaDamaged)
		_, err = fetch(offsets.FetchResponse{})
		require.ErrorIs(t, err, errResponseMismatch)
		positions, err := fetch(fetchedCommit(7, log.NoEpoch-1))
		require.NoError(t, err)
		require.Equal(t, []Position{{testTopicPartition(0), 7, log.NoEpoch, ""}}, positions, "a reserved epoch is hidden")
	})
}
