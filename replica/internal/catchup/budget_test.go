package catchup

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

func TestPartitionsBehindAFullBudgetGetNoRecords(t *testing.T) {
	const partitionBytes = 1000
	for name, tt := range map[string]struct {
		budget  int32
		backlog log.Offset // of each partition, in records of 10 bytes
		want    []int32
	}{
		"the first fills it":             {500, 50, []int32{partitionBytes, 0, 0}},
		"the first leaves a byte":        {501, 50, []int32{partitionBytes, partitionBytes, 0}},
		"each has its own limit":         {2000, 1e6, []int32{partitionBytes, partitionBytes, 0}},
		"no backlog is known to fill it": {500, 0, []int32{partitionBytes, partitionBytes, partitionBytes}},
	} {
		p := Pacer{partitions: map[partition.ID]leaderLog{}}
		req := replica.FetchRequest{MaxBytes: tt.budget}
		for n := range partition.PartitionID(3) {
			id := partition.ID{Partition: n}
			p.partitions[id] = leaderLog{end: 7 + tt.backlog, recordBytes: 10}
			req.Partitions = append(req.Partitions, replica.FetchPartition{ID: id, Fetch: 7, MaxBytes: partitionBytes})
		}
		p.skipBeyondBudget(&req)
		for i, part := range req.Partitions {
			require.Equal(t, tt.want[i], part.MaxBytes, name)
		}
	}
}
