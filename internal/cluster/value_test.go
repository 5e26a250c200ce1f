package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestValueIsSeparateForEachClientAndType(t *testing.T) {
	type first int
	type second int
	var a, b Router
	*a.Value[first]() = 7
	require.EqualValues(t, 7, *a.Value[first]())
	require.Zero(t, *a.Value[second]())
	require.Zero(t, *b.Value[first]())
}
