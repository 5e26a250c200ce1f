package partition

import (
	"testing"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/internal/base/wire/wiretest"
	"github.com/samsalog/samsa/log"
	"github.com/stretchr/testify/require"
)

// The replica size is carried in optional fields. Without it, the messages are encoded as in
// earlier releases.
func TestPartitionInfoMessagesCarryOptionalReplicaSize(t *testing.T) {
	id := ID{Topic: UUID{1}, Partition: 5}
	for _, want := range []InfoRequest{{ID: id}, {ID: id, Size: true}} {
		var w wire.Writer
		want.Layout(w.Codec())
		got, err := wire.Decode[InfoRequest](w.Bytes())
		require.NoError(t, err)
		require.Equal(t, want, got)
		require.Equal(t, want.Size, len(w.Bytes()) > minEncodedIDSize)
	}
	want := InfoResponse{Epoch: 1, Followers: []FollowerAnswer{{6, -1}}, Damage: "a bit", Size: 1 << 40}
	var w wire.Writer
	want.Layout(w.Codec())
	got, err := wire.Decode[InfoResponse](w.Bytes())
	require.NoError(t, err)
	require.Equal(t, want, got)
}

func TestLeaderResponsesCarryOptionalOffsetsAndTimes(t *testing.T) {
	for _, c := range []messageCodec{
		codecOf(ProduceResponse{First: 9, Start: 4}, wire.Decode[ProduceResponse]),
		codecOf(ProduceResponse{First: 9, Start: 4, AppendTime: 1 << 40}, wire.Decode[ProduceResponse]),
		codecOf(InfoResponse{Epoch: 5, Size: 1, EpochsSinceStart: 2}, wire.Decode[InfoResponse]),
	} {
		var w wire.Writer
		c.encode(c.sample, &w)
		got, err := c.decode(w.Bytes())
		require.NoError(t, err)
		require.Equal(t, c.sample, got)
	}
}

func TestMessagesCarryOptionalTransactionFields(t *testing.T) {
	results := []ReadAnswer{{HighWatermark: 9}, {HighWatermark: 9, Undecided: 4}}
	for _, c := range []messageCodec{
		codecOf(ReadRequest{Uncommitted: true}, wire.Decode[ReadRequest]),
		codecOf(SessionRequest{Uncommitted: true}, wire.Decode[SessionRequest]),
		codecOf(ReadRequest{Fill: true}, wire.Decode[ReadRequest]),
		codecOf(SessionRequest{Uncommitted: true, Fill: true}, wire.Decode[SessionRequest]),
		codecOf(SessionRequest{ReportEnds: true}, wire.Decode[SessionRequest]),
		codecOf(SessionResponse{Ends: []SessionAnswer{{ID{ridesTopicID, 7}, ReadAnswer{HighWatermark: 9, Undecided: 4, Start: 2}}}}, wire.Decode[SessionResponse]),
		codecOf(FindTimeRequest{Uncommitted: true}, wire.Decode[FindTimeRequest]),
		codecOf(FindMaxTimeRequest{Uncommitted: true}, wire.Decode[FindMaxTimeRequest]),
		codecOf(ReadResponse{Partitions: results}, wire.Decode[ReadResponse]),
		codecOf(ReadResponse{Partitions: []ReadAnswer{{Removed: 2, RemovedKnown: true, Undecided: 3}}}, wire.Decode[ReadResponse]),
		codecOf(SessionResponse{Partitions: []SessionAnswer{{ReadAnswer: results[0]}, {ReadAnswer: results[1]}}}, wire.Decode[SessionResponse]),
		codecOf(InfoRequest{Transactions: true}, wire.Decode[InfoRequest]),
		codecOf(InfoRequest{FindNext: true}, wire.Decode[InfoRequest]),
		codecOf(InfoRequest{Size: true, FindNext: true, From: 7}, wire.Decode[InfoRequest]),
		codecOf(InfoRequest{Producers: 3}, wire.Decode[InfoRequest]),
		codecOf(InfoResponse{Producers: []log.ProducerState{{ID: 1, Epoch: 2, LastSequence: 3, LastTimestamp: 4, TransactionFirst: -1}}}, wire.Decode[InfoResponse]),
		codecOf(InfoResponse{NextKnown: true}, wire.Decode[InfoResponse]),
		codecOf(InfoResponse{Undecided: 1, ReadAhead: 2}, wire.Decode[InfoResponse]),
		codecOf(InfoRequest{FindNext: true, From: 3, Confirm: true}, wire.Decode[InfoRequest]),
		codecOf(ProduceRequest{Transaction: "t", Join: true, DeferJoin: true}, wire.Decode[ProduceRequest]),
		codecOf(InfoResponse{Undecided: 1, Next: 2, NextKnown: true, Open: []OpenTransaction{{3, 4, 5, 6}}}, wire.Decode[InfoResponse]),
	} {
		var w wire.Writer
		c.encode(c.sample, &w)
		got, err := c.decode(w.Bytes())
		require.NoError(t, err)
		require.Equal(t, c.sample, got)
	}
}

func TestMessagesStayCompatibleAcrossReleases(t *testing.T) {
	var messages []wiretest.Message
	for _, c := range allMessageCodecs() {
		var w wire.Writer
		c.encode(c.sample, &w)
		messages = append(messages, wiretest.Message{Name: c.name, Bytes: w.Bytes(), Decode: c.decode})
	}
	wiretest.StayCompatible(t, "testdata/golden/messages.txt", messages...)
}

func TestEarlierReleasesGetTheStableOffsetWithoutReadAhead(t *testing.T) {
	var now, earlier wire.Writer
	(&InfoResponse{Undecided: 1, ReadAhead: 2}).Layout(now.Codec())
	(&InfoResponse{Undecided: 3}).Layout(earlier.Codec())
	require.Equal(t, earlier.Bytes(), now.Bytes()[:len(earlier.Bytes())])
}
