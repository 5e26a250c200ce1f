package leadership

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/internal/base/wire/wiretest"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
)

var (
	poll     = Poll{Broker: 2, Epoch: 3, Partitions: []partition.ID{{Topic: partition.UUID{4}, Partition: 5}, {}}}
	response = Response{Broker: 2, Epoch: 3, Vote: Vote{IsVoter: true, Term: 6, LastEntry: 7}, LeaderEpochs: []log.Epoch{8, log.NoEpoch}}
	messages = []wiretest.Message{wiretest.Of("Poll", poll), wiretest.Of("Response", response)}
)

func encode(m interface{ Layout(c *wire.Codec) }) []byte {
	var w wire.Writer
	m.Layout(w.Codec())
	return w.Bytes()
}

func TestMessagesRoundTrip(t *testing.T) {
	for i, want := range []any{poll, response} {
		got, err := messages[i].Decode(messages[i].Bytes)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}

func TestMessagesStayCompatible(t *testing.T) {
	wiretest.StayCompatible(t, "testdata/messages.txt", messages...)
}

func TestRequestForLogEndsIsNoPoll(t *testing.T) {
	for _, ids := range [][]partition.ID{nil, poll.Partitions} {
		_, err := wire.Decode[Poll](encode(&control.LogEndsRequest{Broker: 2, Epoch: 3, IDs: ids}))
		require.ErrorIs(t, err, wire.ErrMalformed)
	}
}

func TestResponseWithoutReportsConfirmsNothing(t *testing.T) {
	req, err := wire.Decode[control.LogEndsRequest](encode(&poll))
	require.NoError(t, err)
	resp, err := wire.Decode[Response](encode(new(req.Answer(2, 3, nil))))
	require.NoError(t, err)
	_, err = resp.Reports(poll)
	require.ErrorContains(t, err, "0 leader epochs for 2 partitions")
}

func TestResponseCountsOnlyForItsPoll(t *testing.T) {
	reports, err := response.Reports(poll)
	require.NoError(t, err)
	require.Equal(t, []Report{{From: 2, LeaderEpoch: 8, Vote: response.Vote}, {From: 2, LeaderEpoch: log.NoEpoch, Vote: response.Vote}}, reports)
	for _, other := range []Poll{{1, 3, poll.Partitions}, {2, 4, poll.Partitions}, {2, 3, poll.Partitions[:1]}} {
		_, err := response.Reports(other)
		require.Error(t, err)
	}
}

func FuzzMessages(f *testing.F) {
	for _, m := range messages {
		f.Add(m.Bytes)
	}
	f.Fuzz(func(t *testing.T, head []byte) {
		if m, err := wire.Decode[Poll](head); err == nil {
			again, _ := wire.Decode[Poll](encode(&m))
			require.Equal(t, m, again)
		}
		if m, err := wire.Decode[Response](head); err == nil {
			_, _ = m.Reports(poll)
			again, err := wire.Decode[Response](encode(&m))
			require.NoError(t, err)
			require.Equal(t, m, again)
		}
	})
}
