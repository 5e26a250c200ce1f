package kafka

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

func TestPartitionFilterSelectsEachExistingPartitionOnce(t *testing.T) {
	topic := partition.Topic{Config: partition.TopicConfig{Name: "a"}, Partitions: make([]*partition.State, 3)}
	var f partitionFilter
	require.Empty(t, f.partitions(topic))
	f.add("a", []int32{2, -1, 0})
	f.add("a", []int32{3, 2})
	f.add("b", []int32{1})
	require.Equal(t, []int32{0, 2}, f.partitions(topic))
	f.all = true
	require.Equal(t, []int32{0, 1, 2}, f.partitions(topic))
}
