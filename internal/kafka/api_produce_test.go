package kafka

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A client that is too old is told so, whatever its request looks like in a newer version.
func TestOldProduceRequest(t *testing.T) {
	h := header{key: int16(kmsg.Produce), version: 2, rest: []byte{0, 1, 0, 0, 0, 100, 0x7f, 0xff, 0xff, 0xff, 0x7f, 0xff, 0xff, 0xff, 0x7f, 0xff}}
	_, err := h.weight()
	require.NoError(t, err)
	_, err = h.request()
	require.ErrorContains(t, err, "Produce of version 2")
}
