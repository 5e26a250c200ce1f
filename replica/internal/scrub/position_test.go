package scrub

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

func TestPositionFormatIsStable(t *testing.T) {
	want := Position{Partition: partition.ID{Topic: partition.UUID{1, 15: 2}, Partition: 3}, Offset: 1<<40 + 4}
	payload, err := log.ReadFile(log.OS(), filepath.Join("testdata", "scrub-v1"), FileMagic, FileVersion)
	require.NoError(t, err)
	require.Equal(t, want.Encode(), payload)
	require.Equal(t, want, DecodePosition(payload))
	for n := range payload {
		require.Zero(t, DecodePosition(payload[:n]))
	}
}
