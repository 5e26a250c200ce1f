package handlercommit

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestParseCheckpointRejectsTruncatedInput(t *testing.T) {
	b := new(Checkpoint).Encode()
	for n := range len(b) {
		require.Nil(t, parseCheckpoint(b[:n]), "%d bytes", n)
	}
	require.Equal(t, &Checkpoint{}, parseCheckpoint(b))
}

func TestParseCheckpointAcceptsOnlyTimesThatFitInMilliseconds(t *testing.T) {
	const latest = math.MaxInt64 / 1000
	var c Checkpoint
	for _, field := range []*int64{&c.RationFullAt, &c.WaitingSince, &c.LastRetryAt, &c.NextDue} {
		for _, invalid := range []int64{-1, latest + 1} {
			*field = invalid
			require.Nil(t, parseCheckpoint(c.Encode()), "%+v", c)
		}
		*field = latest
		require.Equal(t, &c, parseCheckpoint(c.Encode()))
	}
}

func TestRetryingOnlyExtendsCheckpoint(t *testing.T) {
	c := Checkpoint{Waiting: 3}
	before := c.Encode()
	c.Retrying = 1
	require.Equal(t, append(before, 2), c.Encode())
	require.Equal(t, &c, parseCheckpoint(c.Encode()))
}

func TestParseCheckpointIgnoresLaterFields(t *testing.T) {
	c := &Checkpoint{Log: 1, Owner: 2, Replayed: 3, StoredBefore: 4, RationFullAt: 9, Summary: Summary{5, 1, 6, 7, 8, 0}}
	require.Equal(t, c, parseCheckpoint(append(c.Encode(), "a later field"...)))
}
