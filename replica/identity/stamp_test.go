package identity

import (
	"encoding/hex"
	"testing"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

var sampleStamp = Stamp{
	Cluster: partition.UUID{1}, To: 2, ToAddr: 3,
	From: Sender{ID: 4, Epoch: 5, Incarnation: partition.UUID{6}, Directory: 7, Addr: 8},
}

func TestStampKeepsItsWireFormat(t *testing.T) {
	const want = "ff" + "80800450" + "01000000000000000000000000000000" + "00000002" + "0000000000000003" +
		"00000004" + "0000000000000005" + "06000000000000000000000000000000" + "0000000000000007" + "0000000000000008" + "d3534d53544d5031"
	head := sampleStamp.AppendTo([]byte{0xff})
	require.Equal(t, want, hex.EncodeToString(head))
	stamp, rest := CutStamp(head)
	require.Equal(t, sampleStamp, stamp)
	require.Equal(t, []byte{0xff}, rest)
	require.Equal(t, Digest(0xd24ec4f1a98c6e5b), DigestOf("a"), "XXH64 with seed 0")
}

func TestStampIsAnOptionalFieldAfterAllOthers(t *testing.T) {
	var w wire.Writer
	w.Codec().FieldIf(1<<16-1, true, func() { w.Bool(true) })
	require.NoError(t, wire.NewReader(sampleStamp.AppendTo(w.Bytes())).Finish())
}

// A frame is immutable, and a retry may send it to another broker meanwhile.
func TestStampLeavesOriginalHeadAlone(t *testing.T) {
	buf := make([]byte, 1000)
	sampleStamp.AppendTo(buf[:1])
	require.Equal(t, make([]byte, 1000), buf)
}

func TestQuorumMessageNamesRegisteredAddressOrListedVoter(t *testing.T) {
	registered := []partition.Broker{{ID: 1, Addr: "a"}, {ID: 4, Addr: "reused"}}
	listed := map[partition.BrokerID]string{1: "forwarded", 2: "reused"}
	for addr, want := range map[string]Stamp{
		"a":         {ToAddr: DigestOf("a")},
		"reused":    {ToAddr: DigestOf("reused")},
		"forwarded": {To: 1},
		"unknown":   {},
	} {
		var got Stamp
		got.AddressQuorumMessage(addr, registered, listed)
		require.Equal(t, want, got, addr)
	}
}

func TestRejectionNamesReceiverAndCountsAsNotHandled(t *testing.T) {
	sent := &Rejection{Verdict: WrongCluster, Cluster: partition.UUID{0xab}, Broker: 3, Addr: "c"}
	require.Equal(t, "01"+"ab000000000000000000000000000000"+"00000003"+"0163", hex.EncodeToString(wire.Encode(sent)))
	got, err := wire.Decode[Rejection](wire.Encode(sent))
	require.NoError(t, err)
	require.Equal(t, *sent, got)
	require.ErrorIs(t, &got, transport.ErrRefused)
	require.NotErrorIs(t, &got, transport.ErrGone)
	require.EqualError(t, &got, `the address leads to broker 3 of another cluster, ab000000000000000000000000000000, at "c"`)
}

func FuzzStampAndRejection(f *testing.F) {
	f.Add(sampleStamp.AppendTo(nil))
	f.Add([]byte(stampMagic))
	f.Add(wire.Encode(&Rejection{Addr: "a"}))
	f.Fuzz(func(t *testing.T, head []byte) {
		if stamp, rest := CutStamp(head); len(rest) != len(head) {
			require.Equal(t, head, stamp.AppendTo(rest))
		}
		if rejection, err := wire.Decode[Rejection](head); err == nil {
			require.NotEmpty(t, rejection.Error())
		}
	})
}
