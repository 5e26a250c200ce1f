package backlog

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestParseCheckpointRejectsTruncatedInput(t *testing.T) {
	b := Checkpoint{}.Encode()
	for n := range len(b) {
		require.Nil(t, ParseCheckpoint(b[:n]), "%d bytes", n)
	}
	require.Equal(t, &Checkpoint{}, ParseCheckpoint(b))
}

func TestParseCheckpointAcceptsOnlyTimesThatFitInMilliseconds(t *testing.T) {
	const latest = math.MaxInt64 / 1000
	var c Checkpoint
	for _, field := range []*int64{&c.RationFullAt, &c.WaitingSince, &c.LastRetryAt, &c.NextDue} {
		for _, invalid := range []int64{-1, latest + 1} {
			*field = invalid
			require.Nil(t, ParseCheckpoint(c.Encode()), "%+v", c)
		}
		*field = latest
		require.Equal(t, &c, ParseCheckpoint(c.Encode()))
	}
}
