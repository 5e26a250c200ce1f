package control

import (
	"testing"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/internal/base/wire/wiretest"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

type encoder interface{ Encode(w *wire.Writer) }

func encode(m encoder) []byte {
	w := wire.NewWriter(nil)
	m.Encode(w)
	return w.Bytes()
}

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
	checkRoundTrip(t, &m.registerReq, DecodeRegisterRequest)
	checkRoundTrip(t, &m.registerResp, DecodeRegisterResponse)
	checkRoundTrip(t, &m.heartbeatReq, DecodeHeartbeatRequest)
	checkRoundTrip(t, &m.heartbeatResp, DecodeHeartbeatResponse)
	checkRoundTrip(t, &m.logEndsReq, DecodeLogEndsRequest)
	checkRoundTrip(t, &m.logEndsResp, DecodeLogEndsResponse)
	checkRoundTrip(t, &RegisterRequest{}, DecodeRegisterRequest)
	checkRoundTrip(t, &LogEndsResponse{}, DecodeLogEndsResponse)
}

// checkRoundTrip checks that m survives encoding and decoding, and that a truncated or extended
// encoding is rejected.
func checkRoundTrip[T any, P interface {
	*T
	encoder
}](t *testing.T, m P, decode func([]byte) (T, error)) {
	b := encode(m)
	got, err := decode(b)
	require.NoError(t, err)
	require.Equal(t, *m, got)
	for n := range b {
		_, err := decode(b[:n])
		require.ErrorIs(t, err, wire.ErrMalformed, "%T cut to %d of %d bytes", m, n, len(b))
	}
	_, err = decode(append(b, 0))
	require.ErrorIs(t, err, wire.ErrMalformed)
}

func FuzzMessages(f *testing.F) {
	m := sampleMessages
	for _, m := range []encoder{&m.registerReq, &m.registerResp, &m.heartbeatReq, &m.heartbeatResp, &m.logEndsReq, &m.logEndsResp} {
		f.Add(encode(m))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		checkReencode(t, b, DecodeRegisterRequest)
		checkReencode(t, b, DecodeRegisterResponse)
		checkReencode(t, b, DecodeHeartbeatRequest)
		checkReencode(t, b, DecodeHeartbeatResponse)
		checkReencode(t, b, DecodeLogEndsRequest)
		checkReencode(t, b, DecodeLogEndsResponse)
	})
}

// checkReencode checks that any input that decodes gives the same message after it is encoded and
// decoded again.
func checkReencode[T any](t *testing.T, b []byte, decode func([]byte) (T, error)) {
	m, err := decode(b)
	if err != nil {
		require.ErrorIs(t, err, wire.ErrMalformed)
		return
	}
	got, err := decode(encode(any(&m).(encoder)))
	require.NoError(t, err)
	require.Equal(t, m, got)
}

func TestMessagesStayCompatibleAcrossReleases(t *testing.T) {
	m := sampleMessages
	wiretest.StayCompatible(t, "testdata/golden/messages.txt",
		wiretest.Of("RegisterRequest", m.registerReq, DecodeRegisterRequest),
		wiretest.Of("RegisterResponse", m.registerResp, DecodeRegisterResponse),
		wiretest.Of("HeartbeatRequest", m.heartbeatReq, DecodeHeartbeatRequest),
		wiretest.Of("HeartbeatResponse", m.heartbeatResp, DecodeHeartbeatResponse),
		wiretest.Of("LogEndsRequest", m.logEndsReq, DecodeLogEndsRequest),
		wiretest.Of("LogEndsResponse", m.logEndsResp, DecodeLogEndsResponse),
	)
}

func TestLogEndResponseCarriesHighWatermarksInOptionalField(t *testing.T) {
	var before, after wire.Writer
	m := LogEndsResponse{Ends: []LogEnd{{End: 1}, {End: 2}}}
	m.Encode(&before)
	m.Ends[1] = LogEnd{End: 2, Committed: 1 << 40, CommittedInEpoch: 4, CurrentLeaderEpoch: 5}
	m.Encode(&after)
	got, err := DecodeLogEndsResponse(after.Bytes())
	require.NoError(t, err)
	require.Equal(t, m, got)
	n := len(before.Bytes())
	require.Equal(t, before.Bytes(), after.Bytes()[:n])
	require.NoError(t, wire.NewReader(after.Bytes()[n:]).Rest(nil), "an earlier release skips the rest")
}
