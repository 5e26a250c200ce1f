package partition

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/transport/wire"
)

// The replica size is carried in optional fields. Without it, the messages are encoded as in
// earlier releases.
func TestInfoMessagesCarryOptionalSize(t *testing.T) {
	id := ID{Topic: UUID{1}, Partition: 5}
	for _, want := range []InfoRequest{{ID: id}, {ID: id, Size: true}} {
		var w wire.Writer
		want.Encode(&w)
		got, err := DecodeInfoRequest(w.Bytes())
		require.NoError(t, err)
		require.Equal(t, want, got)
		require.Equal(t, want.Size, len(w.Bytes()) > minIDSize)
	}
	want := InfoResponse{Epoch: 1, Followers: []FollowerAnswer{{6, -1}}, Damage: "a bit", Size: 1 << 40}
	var w wire.Writer
	want.Encode(&w)
	got, err := DecodeInfoResponse(w.Bytes())
	require.NoError(t, err)
	require.Equal(t, want, got)
}
