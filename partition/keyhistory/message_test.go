package keyhistory

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/internal/base/wire/wiretest"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

var (
	id       = partition.ID{Topic: partition.UUID{1}, Partition: 2}
	request  = Request{ID: id, Key: []byte{}, From: 3, Until: 4}
	response = Response{Code: partition.NotAvailable, Next: 5, Until: 6, Records: []Record{
		{Epoch: 7, Offset: 8, Timestamp: 9, Value: []byte("v"), Headers: []log.Header{{Key: "h", Value: []byte("x")}}},
		{Epoch: 10, Offset: 11, Timestamp: 12},
	}}
	condition = partition.ProduceIfRequest{ExpectedEnd: 13, ID: id, PerKey: true}
	messages  = []wiretest.Message{
		wiretest.Of("Request", request),
		wiretest.Of("Response", response),
		wiretest.Of("ProduceIfRequestPerKey", condition),
	}
)

func TestMessagesRoundTrip(t *testing.T) {
	for i, want := range []any{request, response, condition} {
		got, err := messages[i].Decode(messages[i].Bytes)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}

func TestMessagesStayCompatible(t *testing.T) {
	wiretest.StayCompatible(t, "testdata/messages.txt", messages...)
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
