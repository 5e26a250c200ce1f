package group

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

func TestRoutineCommitToDeletedTopicSchedulesItsExpiry(t *testing.T) {
	s := newCoordinatorDriver(t)
	id := partitionID(9, 0)
	s.step(Changed{Deleted: []partition.UUID{id.Topic}})
	require.Zero(t, s.nextTickAt)
	s.step(Commit{Token: 1, Request: offsets.CommitRequest{
		MemberEpoch: offsets.NoMember, Partitions: []offsets.PartitionCommit{{ID: id}},
	}})
	require.WithinDuration(t, s.now.Add(offsets.DeletedTopicRetention), s.nextTickAt, time.Second)
}
