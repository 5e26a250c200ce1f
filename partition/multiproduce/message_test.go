package multiproduce

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/internal/base/wire/wiretest"
	"github.com/samsalog/samsa/partition"
)

var (
	sampleRequest = Request{Parts: []partition.ProduceRequest{
		{ID: partition.ID{Topic: partition.UUID{1}, Partition: 2}, Epoch: 3, Acks: partition.AcksLeader, TimeoutMs: 4},
		{ID: partition.ID{Topic: partition.UUID{5}, Partition: 6}, Epoch: -1, TimeoutMs: 7},
	}}
	sampleAwait    = AwaitRequest{Ticket: Ticket{1, 2}, Parts: []int{0, MaxParts - 1}}
	sampleResponse = Response{Ticket: Ticket{3}, Results: []Result{
		{Part: MaxParts - 1, First: 1, Epoch: 2, Leader: 3, Start: 4, AppendTime: 5},
		{Code: partition.Denied, Denial: "why"},
	}}
	messages = []wiretest.Message{
		wiretest.Of("Request", sampleRequest),
		wiretest.Of("AwaitRequest", sampleAwait),
		wiretest.Of("Response", sampleResponse),
	}
)

func TestMessagesRoundTrip(t *testing.T) {
	for i, want := range []any{sampleRequest, sampleAwait, sampleResponse} {
		got, err := messages[i].Decode(messages[i].Bytes)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}

func TestMessagesStayCompatible(t *testing.T) {
	wiretest.StayCompatible(t, "testdata/messages.txt", messages...)
}

func TestDecodeRequestRejectsTooManyPartsAndUnknownAcks(t *testing.T) {
	for _, parts := range [][]partition.ProduceRequest{make([]partition.ProduceRequest, MaxParts+1), {{Acks: 9}}} {
		_, err := wire.Decode[Request](wiretest.Of("", Request{Parts: parts}).Bytes)
		require.ErrorIs(t, err, wire.ErrMalformed)
	}
}

func FuzzMessages(f *testing.F) {
	for _, m := range messages {
		f.Add(m.Bytes)
	}
	f.Fuzz(func(t *testing.T, head []byte) {
		_, _ = wire.Decode[Request](head)
		_, _ = wire.Decode[AwaitRequest](head)
		if resp, err := wire.Decode[Response](head); err == nil {
			var w wire.Writer
			resp.Layout(w.Codec())
			again, err := wire.Decode[Response](w.Bytes())
			require.NoError(t, err)
			require.Equal(t, resp, again)
		}
	})
}
