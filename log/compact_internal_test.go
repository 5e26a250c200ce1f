package log

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log/batchheader"
)

// newTestCompactionPass returns a pass over a log that has one segment for each of the records.
func newTestCompactionPass(t *testing.T, records ...string) *compactionPass {
	l, _, err := Open(NewMemFS(), "d", Config{SegmentBytes: 1})
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	for _, r := range records {
		_, err = l.Append(1, keyedBatch(0, 1, 10, r))
		require.NoError(t, err)
	}
	return &compactionPass{log: l, ctx: t.Context(), cfg: CompactConfig{}.withDefaults(), truncationCount: l.truncationCount()}
}

func TestCompactionRemovesBatchWithUnknownVerdictOnlyBelowLogStart(t *testing.T) {
	p := newTestCompactionPass(t, "a=1")
	require.NoError(t, p.log.DeleteBefore(1))
	for first, want := range map[Offset]error{0: nil, 1: errSegmentChanged, 2: errSegmentChanged} {
		b := withProducer(keyedBatch(first, 1, 10, "a=2"), 7, 0, 0)
		aborted, err := p.isAborted(withAttrs(b, batchheader.AttrTransactional))
		require.ErrorIs(t, err, want, "offset %d", first)
		require.Equal(t, want == nil, aborted, "offset %d", first)
	}
}

func TestCompactionSizesKeyMapForOffsetsOfChosenSegments(t *testing.T) {
	p := newTestCompactionPass(t, "a=1", "b=1", "c=1", "d=1")
	require.NoError(t, p.log.DeleteBefore(1))
	segments, described, err := p.listSegments()
	require.NoError(t, err)
	keys, err := p.buildKeyOffsetMap(segments[:2], described[:2])
	require.NoError(t, err)
	require.Equal(t, []Offset{1, 3}, []Offset{keys.startOffset, keys.endOffset})
	require.Len(t, keys.entries, len(newKeyOffsetMap(1<<20, 1, 3).entries))
}
