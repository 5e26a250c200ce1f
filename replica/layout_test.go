package replica

import (
	"encoding/hex"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/internal/base/wire/wiretest"
	"github.com/samsalog/samsa/partition"
)

type encodableMessage interface{ Layout(c *wire.Codec) }

func encode(m encodableMessage) []byte {
	w := wire.NewWriter(nil)
	m.Layout(w.Codec())
	return w.Bytes()
}

var (
	sampleFetchRequest = FetchRequest{From: 2, BrokerEpoch: 7, Sequence: 99, MaxWaitMs: 500, MinBytes: 1, MaxBytes: 1 << 20, Cold: true, After: 98,
		Partitions: []FetchPartition{{ID: testPartitionID, Epoch: 5, Fetch: 10, LastEpoch: -1, Ack: 9, Start: 2, MaxBytes: 100, HighWatermark: 6, Removed: 3}, {}}}
	sampleFetchResponse = FetchResponse{Code: partition.StaleBroker, Lost: true,
		Partitions: []FetchAnswer{{ID: testPartitionID, Code: partition.OutOfRange, Diverging: true, DivergingEpoch: 3, DivergingEnd: 4, HighWatermark: 5, Start: 6, End: 7, Removed: 8}}}
	sampleAlterISR       = AlterISR{From: 1, BrokerEpoch: 9, ID: testPartitionID, Epoch: 5, PartitionEpoch: 12, ISR: isrMembers{{ID: 1, Epoch: 9}, {ID: 2, Epoch: -1}}, Recovered: true}
	sampleAlterISRAnswer = AlterISRAnswer{Controller: 3, State: partition.State{Replicas: brokerIDs{3, 1, 2}, ISR: brokerIDs{1}, ELR: brokerIDs{2},
		LastKnownELR: brokerIDs{3}, Leader: 1, Epoch: 5, PartitionEpoch: 13}}
	sampleDiscard       = Discard{From: 2, BrokerEpoch: 7, ID: testPartitionID, Epoch: 5}
	sampleDiscardAnswer = DiscardAnswer{Code: partition.NotEnoughReplicas, Controller: 3}
)

func decodeFetchRequest(b []byte) (m FetchRequest, err error) {
	err = m.Decode(b)
	return m, err
}

func decodeFetchResponse(b []byte) (m FetchResponse, err error) {
	err = m.Decode(b)
	return m, err
}

func TestMessagesRoundTrip(t *testing.T) {
	fetch, err := decodeFetchRequest(encode(&sampleFetchRequest))
	require.NoError(t, err)
	require.Equal(t, sampleFetchRequest, fetch)
	answer, err := decodeFetchResponse(encode(&sampleFetchResponse))
	require.NoError(t, err)
	require.Equal(t, sampleFetchResponse, answer)
	alter, err := wire.Decode[AlterISR](encode(&sampleAlterISR))
	require.NoError(t, err)
	require.Equal(t, sampleAlterISR, alter)
	altered, err := wire.Decode[AlterISRAnswer](encode(&sampleAlterISRAnswer))
	require.NoError(t, err)
	require.Equal(t, sampleAlterISRAnswer, altered)
	discard, err := wire.Decode[Discard](encode(&sampleDiscard))
	require.NoError(t, err)
	require.Equal(t, sampleDiscard, discard)
	discarded, err := wire.Decode[DiscardAnswer](encode(&sampleDiscardAnswer))
	require.NoError(t, err)
	require.Equal(t, sampleDiscardAnswer, discarded)
}

// The wire format must be the same in all releases.
func TestMessageEncodingMatchesGoldenBytes(t *testing.T) {
	require.Equal(t, "00000001"+"0000000000000009"+"01000000000000000000000000000000"+"00000003"+"00000005"+"0000000c"+
		"02"+"00000001"+"0000000000000009"+"00000002"+"ffffffffffffffff"+"01", hex.EncodeToString(encode(&sampleAlterISR)))
	one := FetchRequest{From: 2, BrokerEpoch: 7, Sequence: 99, MaxWaitMs: 500, MinBytes: 1, MaxBytes: 2, Cold: true, After: 98, Partitions: sampleFetchRequest.Partitions[:1]}
	require.Equal(t, "00000002"+"0000000000000007"+"0000000000000063"+"000001f4"+"00000001"+"00000002"+"01"+"0000000000000062"+"01"+
		"01000000000000000000000000000000"+"00000003"+"00000005"+"000000000000000a"+"ffffffff"+"0000000000000009"+"0000000000000002"+
		"00000064"+"0000000000000006"+"0000000000000003", hex.EncodeToString(encode(&one)))
	require.Equal(t, "00000002"+"0000000000000007"+"01000000000000000000000000000000"+"00000003"+"00000005", hex.EncodeToString(encode(&sampleDiscard)))
	require.Equal(t, "001e"+"00000003", hex.EncodeToString(encode(&sampleDiscardAnswer)))
}

func FuzzDecode(f *testing.F) {
	for _, m := range []encodableMessage{&sampleFetchRequest, &sampleFetchResponse, &sampleAlterISR, &sampleAlterISRAnswer, &sampleDiscard, &sampleDiscardAnswer} {
		f.Add(encode(m))
	}
	f.Add([]byte{0, 0, 0xff, 0xff, 0xff, 0xff, 0x0f})
	f.Fuzz(func(t *testing.T, b []byte) {
		if m, err := decodeFetchRequest(b); err == nil {
			again, err := decodeFetchRequest(encode(&m))
			require.NoError(t, err)
			require.Equal(t, m, again)
		}
		if m, err := decodeFetchResponse(b); err == nil {
			again, err := decodeFetchResponse(encode(&m))
			require.NoError(t, err)
			require.Equal(t, m, again)
		}
		if m, err := wire.Decode[AlterISR](b); err == nil {
			again, err := wire.Decode[AlterISR](encode(&m))
			require.NoError(t, err)
			require.Equal(t, m, again)
		}
		if m, err := wire.Decode[Discard](b); err == nil {
			again, err := wire.Decode[Discard](encode(&m))
			require.NoError(t, err)
			require.Equal(t, m, again)
		}
		if m, err := wire.Decode[DiscardAnswer](b); err == nil {
			again, err := wire.Decode[DiscardAnswer](encode(&m))
			require.NoError(t, err)
			require.Equal(t, m, again)
		}
		if m, err := wire.Decode[AlterISRAnswer](b); err == nil {
			again, err := wire.Decode[AlterISRAnswer](encode(&m))
			require.NoError(t, err)
			require.Equal(t, m, again)
		}
	})
}

func TestFetchResponseCarriesTimesWhenLeaderStoredRecords(t *testing.T) {
	sent := FetchResponse{Partitions: []FetchAnswer{{}, {FirstRecordStoredAt: 1, LastRecordStoredAt: 2, LeaderTime: 3}}}
	var w wire.Writer
	sent.Layout(w.Codec())
	got, err := decodeFetchResponse(w.Bytes())
	require.NoError(t, err)
	require.Equal(t, sent, got)
}

func TestMessagesOfOtherReleasesDecode(t *testing.T) {
	wiretest.StayCompatible(t, "testdata/golden/messages.txt",
		wiretest.Of("FetchRequest", sampleFetchRequest),
		wiretest.Of("FetchResponse", sampleFetchResponse),
		wiretest.Of("AlterISR", sampleAlterISR),
		wiretest.Of("AlterISRAnswer", sampleAlterISRAnswer),
		wiretest.Of("Discard", sampleDiscard),
		wiretest.Of("DiscardAnswer", sampleDiscardAnswer),
	)
}
