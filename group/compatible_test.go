package group

import (
	"testing"

	"github.com/samsalog/samsa/internal/base/wire/wiretest"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

func TestMessagesDecodeAcrossReleases(t *testing.T) {
	wiretest.StayCompatible(t, "testdata/golden/messages.txt",
		wiretest.Of("HeartbeatRequest", HeartbeatRequest{
			Group: "g", Member: "m", Epoch: 3, Sequence: 9, Version: 4, Owned: []partition.ID{partitionID(1, 2)}, Topics: []string{"a", "b"},
			SessionMs: 5, RebalanceMs: 6, Instance: "i", Assignor: "x", Rack: "r", Client: "c",
			Home: Home{Broker: 10, Directory: partition.UUID{11}, Incarnation: partition.UUID{12}}, Seen: 7, RetentionMs: 8,
		}),
		wiretest.Of("HeartbeatResponse", HeartbeatResponse{
			Epoch: 3, IntervalMs: 1, SessionMs: 2, RebalanceMs: 4, Assignment: &Assignment{Version: 7, Partitions: []partition.ID{partitionID(1, 5)}},
		}),
		wiretest.Of("DescribeRequest", DescribeRequest{Group: "g"}),
		wiretest.Of("DescribeResponse", DescribeResponse{Info: Info{
			Group: "g", Status: Settled, Epoch: 3, AssignmentEpoch: 4, Assignor: "x",
			Members: []MemberInfo{{ID: "m", Instance: "i", Away: true, Client: "c", Rack: "r", Epoch: 5, State: Unrevoked, Topics: []string{"a"},
				Assigned: []partition.ID{partitionID(1, 6)}, Revoking: []partition.ID{partitionID(1, 7)}, Target: []partition.ID{partitionID(1, 8)}}},
			Commits: []offsets.FetchAnswer{{ID: partitionID(1, 9), Found: true, Commit: offsets.Commit{Offset: 10}}},
		}}),
		wiretest.Of("ListRequest", ListRequest{Partition: 7}),
		wiretest.Of("ListResponse", ListResponse{Groups: []string{"a", "b"}}),
	)
}
