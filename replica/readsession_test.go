package replica

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReadSessionRequiresConsecutiveEpochs(t *testing.T) {
	s := NewReadSession[int]()
	require.False(t, s.Continue(1), "the first request has no response yet")
	for epoch := range int32(3) {
		s.MarkResponded(testStart)
		require.False(t, s.Continue(epoch), "duplicate epoch")
		require.False(t, s.Continue(epoch+2), "skipped epoch")
		require.True(t, s.Continue(epoch+1))
	}
	s.MarkResponded(testStart)
	s.Drop()
	require.False(t, s.Continue(4))
}

func TestTakeFirstPreservesReadyOrder(t *testing.T) {
	s := NewReadSession[string]()
	for c, p := range []string{"a", "b", "c", "d", "e"} {
		s.Watch(partitionID(c), p)
	}
	for _, c := range []int{3, 1, 4, 0} {
		require.True(t, s.MarkReady(partitionID(c), string(rune('a'+c))))
	}
	first := func(want string) {
		t.Helper()
		p, ok := s.TakeFirst()
		require.Equal(t, want != "", ok)
		require.Equal(t, want, p)
	}
	first("d")
	s.Watch(partitionID(3), "d")
	s.MarkReady(partitionID(3), "d")
	_, found := s.Forget(partitionID(1))
	require.True(t, found)
	_, found = s.Forget(partitionID(1))
	require.False(t, found)
	s.Watch(partitionID(4), "E") // requested again, which clears its ready mark
	first("a")
	first("d")
	first("")
	require.False(t, s.HasReady())
	s.MarkReady(partitionID(4), "E")
	first("E")
}
