package keylookup

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/internal/base/wire/wiretest"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

var (
	request  = Request{ID: partition.ID{Topic: partition.UUID{1}, Partition: 2}, MinOffset: 3, CountKeys: true, Keys: [][]byte{[]byte("a"), {}}}
	response = Response{Code: partition.NotAvailable, LiveKeys: 4, Records: []*log.Record{
		{Offset: 5, Timestamp: 6, Value: []byte("v"), Headers: []log.Header{{Key: "h", Value: []byte("x")}, {Key: "null"}}},
		{Offset: 7, Timestamp: 8, Value: []byte{}},
		{Offset: 9, Timestamp: 10},
		{Offset: -1},
		nil,
	}}
	messages = []wiretest.Message{wiretest.Of("Request", request), wiretest.Of("Response", response)}
)

func TestMessagesRoundTrip(t *testing.T) {
	for i, want := range []any{request, response} {
		got, err := messages[i].Decode(messages[i].Bytes)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}

func TestMessagesStayCompatible(t *testing.T) {
	wiretest.StayCompatible(t, "testdata/messages.txt", messages...)
}

func TestRequestWithTooManyKeysIsRejected(t *testing.T) {
	_, err := wire.Decode[Request](wiretest.Of("", Request{Keys: make([][]byte, MaxKeys+1)}).Bytes)
	require.Error(t, err)
}

func FuzzMessages(f *testing.F) {
	for _, m := range messages {
		f.Add(m.Bytes)
	}
	f.Fuzz(func(t *testing.T, head []byte) {
		_, _ = wire.Decode[Request](head)
		if resp, err := wire.Decode[Response](head); err == nil {
			var w wire.Writer
			resp.Layout(w.Codec())
			again, err := wire.Decode[Response](w.Bytes())
			require.NoError(t, err)
			require.Equal(t, resp, again)
		}
	})
}
