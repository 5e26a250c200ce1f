package log

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// A checksumFileRemovalHookFS calls a hook before it removes a seal.
type checksumFileRemovalHookFS struct {
	FS
	hook func()
}

func (r *checksumFileRemovalHookFS) Remove(name string) error {
	if r.hook != nil && strings.HasSuffix(name, segmentSealSuffix) {
		r.hook()
	}
	return r.FS.Remove(name)
}

// A reader may get a segment's size before a truncation begins, and load its index while the old
// seal still exists. That stale index must not be kept.
func TestIndexLoadedDuringTruncationIsDiscarded(t *testing.T) {
	d := &checksumFileRemovalHookFS{FS: NewMemFS()}
	cfg := Config{SegmentBytes: 2000, IndexInterval: 100}
	l, _, err := Open(d, "d", cfg)
	require.NoError(t, err)
	for i := range int64(40) {
		var b Builder
		b.Append(1000+i, nil, []byte(strings.Repeat("x", 50)), nil)
		_, err := l.Append(0, b.Build())
		require.NoError(t, err)
	}
	require.NoError(t, l.Close())
	l, _, err = Open(d, "d", cfg)
	require.NoError(t, err)
	s := l.state.segments[0]
	l.mu.Lock()
	s.pin()
	l.mu.Unlock()
	file, size, err := l.openPinnedSegment(s)
	require.NoError(t, err)
	called := false
	d.hook = func() {
		called = true
		_, _, err := l.loadIndex(s, file, size)
		require.NoError(t, err)
	}
	require.NoError(t, l.Truncate(5))
	require.True(t, called)
	l.unpin(s)
	for _, e := range s.index.offsetEntries {
		require.Less(t, e.relativeOffset, int32(5))
	}
	for _, e := range s.index.timeEntries {
		require.Less(t, e.relativeOffset, int32(5))
	}
	require.EqualValues(t, 1004, s.digest.maxTimestamp)
	require.NoError(t, l.Close())
}
