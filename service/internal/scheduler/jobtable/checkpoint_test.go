package jobtable

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
)

func TestDecodeCheckpointRejectsATruncatedOffset(t *testing.T) {
	encoded := Checkpoint{Upcoming: []log.Offset{0x7f}}.Encode()
	encoded[bytes.IndexByte(encoded, 0x7f)] |= 0x80 // announces another byte of the varint
	_, err := DecodeCheckpoint(encoded)
	require.ErrorContains(t, err, "malformed offset")
}

func TestCheckpointTruncatesALongReasonToWholeCharacters(t *testing.T) {
	fits := strings.Repeat("a", maxErrorBytes-1)
	r := Round{Index: new(Index), Paused: fits + "ü"}
	c, err := DecodeCheckpoint(r.Checkpoint().Encode())
	require.NoError(t, err)
	require.Equal(t, fits, c.Paused)
}
