package group

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

func TestDeadLetterRequeueTopicsAreRecognizedByName(t *testing.T) {
	for topic, want := range map[string]bool{
		"g.again": true, "g.again-0123456789abcdef": true,
		"h.again": false, "g.against": false, "g.again-01": false, "g.again-orders-of-monday": false, "g.dead": false,
	} {
		require.Equal(t, want, IsRequeueTopic("g", topic), topic)
	}
}

func TestAssignorsIgnoreDeadLetterRequeueTopicWhenBalancing(t *testing.T) {
	topics := []Topic{{Name: "a", ID: partition.UUID{1}, Partitions: 1}, {Name: "g.again", ID: partition.UUID{2}, Partitions: 1}, {Name: "t", ID: partition.UUID{3}, Partitions: 3}}
	for _, a := range []Assignor{Uniform{}, RoundRobin{}} {
		var members []Subscriber
		for _, name := range []string{"w", "x", "y", "z"} {
			members = append(members, Subscriber{Member: name, Topics: []string{"a", "g.again", "t"}})
			targets, err := assignGroupPartitions("g", a, members, topics)
			require.NoError(t, err)
			for i := range members {
				members[i].Target = targets[i]
			}
		}
		require.Contains(t, members[0].Target, topics[1].Partition(0), "%T: it stays with its first owner", a)
		for i, want := range []int{2, 1, 1, 1} {
			require.Len(t, members[i].Target, want, "%T", a)
		}
	}
}

type requeueTopicMetadata struct{ Metadata }

func (requeueTopicMetadata) Topic(name string) (partition.UUID, int, bool) {
	return partition.UUID{2}, 1, name == "g.again"
}

func TestOffsetResetClearsLeaderEpochOnDeadLetterRequeueTopic(t *testing.T) {
	r := offsets.CommitRequest{Group: "g", MemberEpoch: 1, Partitions: []offsets.PartitionCommit{{ID: partitionID(1, 0), Epoch: 3}, {ID: partitionID(2, 0), Epoch: 3}}}
	require.Equal(t, r, clearRequeueEpochOnOffsetReset(r, requeueTopicMetadata{}))
	r.MemberEpoch = offsets.NoMember
	require.Equal(t, []offsets.PartitionCommit{{ID: partitionID(1, 0), Epoch: 3}, {ID: partitionID(2, 0), Epoch: log.NoEpoch}}, clearRequeueEpochOnOffsetReset(r, requeueTopicMetadata{}).Partitions)
}
