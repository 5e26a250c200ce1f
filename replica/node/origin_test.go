package node

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOriginFileHoldsForTheNextStartUnlessItIsFinal(t *testing.T) {
	provisional, final := []byte{0, 0, 0, 0, 0, 0, 0, 5, 0}, []byte{0, 0, 0, 0, 0, 0, 0, 5, 1}
	require.Equal(t, directoryOrigin{neverUpgraded: true}, decodeOrigin(provisional, 6))
	require.Zero(t, decodeOrigin(provisional, 7), "release 0.2.0 may have run in between")
	require.Equal(t, directoryOrigin{neverUpgraded: true, final: true}, decodeOrigin(final, 70))
	require.Zero(t, decodeOrigin(nil, 1))
}
