package control

import (
	"testing"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/internal/base/wire/wiretest"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

var sampleMessages = struct {
	registerReq   RegisterRequest
	registerResp  RegisterResponse
	heartbeatReq  HeartbeatRequest
	heartbeatResp HeartbeatResponse
	logEndsReq    LogEndsRequest
	logEndsResp   LogEndsResponse
}{
	RegisterRequest{
		Broker:    partition.Broker{ID: 3, Addr: "host:1", Rack: "r", Directory: uuid(1), Incarnation: uuid(2)},
		PrevEpoch: 7, Suspect: []partition.ID{{Topic: uuid(3), Partition: 4}, {Topic: uuid(5)}},
	},
	RegisterResponse{Code: partition.DuplicateBroker, Epoch: 1 << 40, Controller: 2},
	HeartbeatRequest{Broker: 1, Epoch: 2, Applied: 3, WantFence: true, Full: true},
	HeartbeatResponse{Code: partition.StaleBroker, Fenced: true, Offset: 1 << 50, Controller: 9},
	LogEndsRequest{Broker: 1, Epoch: 2, IDs: []partition.ID{{Topic: uuid(3), Partition: 4}}},
	LogEndsResponse{Code: partition.Internal, Broker: 1, Epoch: 2, Ends: []LogEnd{
		{ID: partition.ID{Topic: uuid(3), Partition: 4}, LastEpoch: -1, End: 1 << 33, Damaged: true},
		{LastEpoch: 5, End: 6},
	}},
}

func TestMessagesRoundTrip(t *testing.T) {
	m := sampleMessages
	checkRoundTrip(t, &m.registerReq)
	checkRoundTrip(t, &m.registerResp)
	checkRoundTrip(t, &m.heartbeatReq)
	checkRoundTrip(t, &m.heartbeatResp)
	checkRoundTrip(t, &m.logEndsReq)
	checkRoundTrip(t, &m.logEndsResp)
	checkRoundTrip(t, &RegisterRequest{})
	checkRoundTrip(t, &LogEndsResponse{})
}

// checkRoundTrip checks that m survives encoding and decoding, and that a truncated or extended
// encoding is rejected.
func checkRoundTrip[T any, P wire.MessageOf[T]](t *testing.T, m P) {
	b := wire.Encode(m)
	got, err := wire.Decode[T, P](b)
	require.NoError(t, err)
	require.Equal(t, *m, got)
	for n := range b {
		_, err := wire.Decode[T, P](b[:n])
		require.ErrorIs(t, err, wire.ErrMalformed, "%T cut to %d of %d bytes", m, n, len(b))
	}
	_, err = wire.Decode[T, P](append(b, 0))
	require.ErrorIs(t, err, wire.ErrMalformed)
}

func FuzzMessages(f *testing.F) {
	m := sampleMessages
	for _, m := range []wire.Message{&m.registerReq, &m.registerResp, &m.heartbeatReq, &m.heartbeatResp, &m.logEndsReq, &m.logEndsResp} {
		f.Add(wire.Encode(m))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		checkReencode[RegisterRequest](t, b)
		checkReencode[RegisterResponse](t, b)
		checkReencode[HeartbeatRequest](t, b)
		checkReencode[HeartbeatResponse](t, b)
		checkReencode[LogEndsRequest](t, b)
		checkReencode[LogEndsResponse](t, b)
	})
}

// checkReencode checks that any input that decodes gives the same message after it is encoded and
// decoded again.
func checkReencode[T any, P wire.MessageOf[T]](t *testing.T, b []byte) {
	m, err := wire.Decode[T, P](b)
	if err != nil {
		require.ErrorIs(t, err, wire.ErrMalformed)
		return
	}
	got, err := wire.Decode[T, P](wire.Encode(P(&m)))
	require.NoError(t, err)
	require.Equal(t, m, got)
}

func TestMessagesStayCompatibleAcrossReleases(t *testing.T) {
	m := sampleMessages
	wiretest.StayCompatible(t, "testdata/golden/messages.txt",
		wiretest.Of("RegisterRequest", m.registerReq),
		wiretest.Of("RegisterResponse", m.registerResp),
		wiretest.Of("HeartbeatRequest", m.heartbeatReq),
		wiretest.Of("HeartbeatResponse", m.heartbeatResp),
		wiretest.Of("LogEndsRequest", m.logEndsReq),
		wiretest.Of("LogEndsResponse", m.logEndsResp),
	)
}

func TestLogEndResponseCarriesHighWatermarksInOptionalField(t *testing.T) {
	var before, after wire.Writer
	m := LogEndsResponse{Ends: []LogEnd{{End: 1}, {End: 2}}}
	m.Layout(before.Codec())
	m.Ends[1] = LogEnd{End: 2, Committed: 1 << 40, CommittedInEpoch: 4, CurrentLeaderEpoch: 5}
	m.Layout(after.Codec())
	got, err := wire.Decode[LogEndsResponse](after.Bytes())
	require.NoError(t, err)
	require.Equal(t, m, got)
	n := len(before.Bytes())
	require.Equal(t, before.Bytes(), after.Bytes()[:n])
	require.NoError(t, wire.NewReader(after.Bytes()[n:]).Finish(), "an earlier release skips the rest")
}
