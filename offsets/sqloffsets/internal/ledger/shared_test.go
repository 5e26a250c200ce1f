package ledger

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestHasOffsetIgnoresTheTimestamp(t *testing.T) {
	l := newLedger(t)
	apply(t, l, entryAt(5, 10))
	for offset, want := range map[samsa.Offset]bool{4: false, 5: true, 6: false} {
		found, err := l.HasOffset(t.Context(), entryAt(offset, 99))
		require.NoError(t, err)
		require.Equal(t, want, found, "offset %d", offset)
	}
}
