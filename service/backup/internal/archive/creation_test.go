package archive

import (
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCreationOffsetsAndExtendsMatchGoldenFile(t *testing.T) {
	const name = "testdata/creation-v1"
	full, next, _, _ := encodeExamples(t)
	next.Topics[0].Created, next.Commits[1].GroupCreated, next.Partial, next.Extends = 7, 9, true, true
	data, err := next.Encode(full)
	require.NoError(t, err)
	if *update {
		require.NoError(t, os.WriteFile(name, data, 0o644))
	}
	golden, err := os.ReadFile(name)
	require.NoError(t, err)
	require.Equal(t, golden, data)
	got, _, err := decode(next.Number, golden, full)
	require.NoError(t, err)
	require.Equal(t, next, got)
	require.True(t, slices.IsSortedFunc(got.storedCommits(), Commit.Compare), "the edits depend on it")
}
