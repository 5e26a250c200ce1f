package topics

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestInternalTopicNames(t *testing.T) {
	require.True(t, IsInternal("__consumer_offsets"))
	require.False(t, IsInternal("__Consumer_Offsets"))
	require.False(t, IsInternal("__orders"))

	internal, ok := InternalFold("__Consumer_Offsets")
	require.True(t, ok)
	require.Equal(t, "__consumer_offsets", internal)
	_, ok = InternalFold("__orders")
	require.False(t, ok)
}
