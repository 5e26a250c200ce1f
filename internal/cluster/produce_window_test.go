package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

type viewAtLevel struct {
	View
	level int32
}

func (v viewAtLevel) MetadataLevel() int32 { return v.level }

func TestDeepWindowNeedsKeyHistoryAndItsLevel(t *testing.T) {
	isDeep := func(level int32, keyHistory bool) bool {
		r := &Router{View: viewAtLevel{level: level}}
		found, err := r.producerTopic(partition.Topic{Config: partition.TopicConfig{KeyHistory: keyHistory}})
		require.NoError(t, err)
		return found.DeepWindow
	}
	require.True(t, isDeep(partition.LevelOfDeepWindows, true))
	require.False(t, isDeep(partition.LevelOfDeepWindows-1, true))
	require.False(t, isDeep(partition.LevelOfDeepWindows, false))
}
