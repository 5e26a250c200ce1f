package control

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

func TestTotalsSurviveCreationsOnly(t *testing.T) {
	k := newClusterWithBrokers(t, 3)
	kept := k.controller.currentTotals()
	for i := range 5 {
		k.createTopic(partition.TopicConfig{Name: fmt.Sprint("tenant-", i), Partitions: i + 1, Replicas: 2})
	}
	require.Same(t, kept, k.controller.currentTotals())
	k.controller.totals = nil
	require.Equal(t, k.controller.currentTotals(), kept)

	before := kept.partitions
	topic, _ := k.table.Topic("tenant-2")
	k.commitRecords([]partition.Record{partition.DeleteTopic{Topic: topic.ID}})
	require.Equal(t, before-3, k.controller.currentTotals().partitions)
}
