package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSessionEpochRejectsGapsAndDuplicates(t *testing.T) {
	at := time.Unix(100, 0)
	fetch := func(sequence, after int64) *FetchRequest {
		return &FetchRequest{From: 2, BrokerEpoch: 7, Sequence: sequence, After: after}
	}
	c := newSessionEpoch(fetch(3, 0))
	require.False(t, c.advance(fetch(5, 3)), "the previous fetch has no response yet")
	require.False(t, c.idleSince(at.Add(time.Hour)))
	c.markResponded(at)
	require.False(t, c.idleSince(at))
	require.True(t, c.idleSince(at.Add(1)))
	require.False(t, c.advance(fetch(5, 2)), "wrong predecessor")
	require.False(t, c.advance(fetch(3, 3)), "same sequence number")
	require.False(t, c.advance(&FetchRequest{From: 2, BrokerEpoch: 8, Sequence: 5, After: 3}), "different broker epoch")
	require.True(t, c.advance(fetch(5, 3)))
	require.False(t, c.advance(fetch(5, 3)), "duplicate")
	c.markResponded(at)
	require.False(t, c.advance(fetch(6, 3)), "a fetch is missing")

	require.True(t, c.isNewer(fetch(6, 0)))
	require.False(t, c.isNewer(fetch(5, 0)))
	require.True(t, c.isNewer(&FetchRequest{From: 2, BrokerEpoch: 8, Sequence: 1}))
	require.False(t, c.isNewer(&FetchRequest{From: 2, BrokerEpoch: 6, Sequence: 9}))
}
