package offsets

import (
	"testing"

	"github.com/samsalog/samsa/internal/base/wire/wiretest"
	"github.com/samsalog/samsa/partition"
)

func TestMessagesDecodeAcrossReleases(t *testing.T) {
	wiretest.StayCompatible(t, "testdata/golden/messages.txt",
		wiretest.Of("CommitRequest", CommitRequest{Group: "g", Member: "m", MemberEpoch: 3, Sequence: 8, Partitions: []PartitionCommit{
			{ID: partitionID(1, 2), Offset: 10, Epoch: 4, Metadata: "text"},
		}}),
		wiretest.Of("CommitRequestWithMode", CommitRequest{Group: "g", MemberEpoch: NoMember, Mode: DeleteUnsubscribed, Partitions: []PartitionCommit{
			{ID: partitionID(1, 2), Offset: -1},
		}}),
		wiretest.Of("RestoreRequest", RestoreRequest{Mark: "m", Group: "g", Partitions: []PartitionCommit{
			{ID: partitionID(1, 2), Offset: 10, Epoch: -1, Metadata: "text"},
		}}),
		wiretest.Of("CommitResponse", CommitResponse{Code: 3, Partitions: []partition.Code{1, 2}}),
		wiretest.Of("FetchRequest", FetchRequest{Group: "g", Member: "m", MemberEpoch: 5, Partitions: []partition.ID{partitionID(1, 2)}}),
		wiretest.Of("FetchResponse", FetchResponse{Code: 3, Partitions: []FetchAnswer{
			{ID: partitionID(1, 2), Found: true, Commit: Commit{Offset: 4, Epoch: 5, Timestamp: 6, Metadata: "text"}}, {ID: partitionID(1, 7), Younger: true},
		}}),
	)
}
