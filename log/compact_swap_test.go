package log

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSwapFileNameMustCoverAnOffset(t *testing.T) {
	for end, want := range map[Offset]bool{4: false, 5: false, 6: true} {
		name := filepath.Base(new(Log).swapFilePath(5, end))
		_, _, ok := parseSwapFileName(name)
		require.Equal(t, want, ok, name)
	}
}

func TestSwapNeverReplacesActiveSegment(t *testing.T) {
	p := newTestCompactionPass(t, "a=1", "b=1", "c=1")
	segments := p.log.state.segments
	require.Equal(t, 1, p.log.findSegmentGroup(p.truncationCount, segments[1:2]))
	require.Equal(t, -1, p.log.findSegmentGroup(p.truncationCount, segments[1:3]))
}

func TestUnchangedSegmentIsNotSwapped(t *testing.T) {
	p := newTestCompactionPass(t, "a=1", "b=1")
	original := p.log.state.segments[0]
	_, err := p.compactSegmentGroup(compactionParams{keyOffsets: newKeyOffsetMap(0, 0, 0)}, []*segment{original}, 1)
	require.NoError(t, err)
	require.Same(t, original, p.log.state.segments[0])
}
