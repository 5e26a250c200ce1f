package protocol

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestInternalTopicNames(t *testing.T) {
	require.True(t, IsInternalTopic("__consumer_offsets"))
	require.False(t, IsInternalTopic("__Consumer_Offsets"))
	require.False(t, IsInternalTopic("__orders"))

	internal, ok := InternalTopicFold("__Consumer_Offsets")
	require.True(t, ok)
	require.Equal(t, "__consumer_offsets", internal)
	_, ok = InternalTopicFold("__orders")
	require.False(t, ok)
}
