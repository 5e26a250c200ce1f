package remote

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

func TestAppenderWritesSmallBatchesToTopicWithKeyHistory(t *testing.T) {
	for keyHistory, want := range map[bool]int{false: 512 << 10, true: 32 << 10} {
		topic := partition.Topic{Config: partition.TopicConfig{KeyHistory: keyHistory, MaxBatchBytes: 1 << 20}}
		require.Equal(t, want, newAppender(nil, topic, 0, offsetRange{}).batchBytes)
	}
}
