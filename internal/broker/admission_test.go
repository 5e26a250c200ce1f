package broker_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/identity"
	"github.com/samsalog/samsa/replica/node"
	"github.com/samsalog/samsa/transport"
)

// verdictOn returns the verdict of the broker on an empty request.
func (b *testBroker) verdictOn(t *testing.T, kind transport.Kind, stamp identity.Stamp) identity.Verdict {
	resp, _, _ := b.call(t, "b", transport.Frame{Kind: kind, Head: stamp.AppendTo(nil)})
	if resp.Kind != identity.KindRejection {
		return identity.Admitted
	}
	rejection, err := wire.Decode[identity.Rejection](resp.Head)
	require.NoError(t, err)
	return rejection.Verdict
}

// That includes the kinds that do not exist yet.
func TestServerRejectsEveryKindOfMisdirectedRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := openBroker(t)
		require.NoError(t, b.Ready(t.Context()))
		for kind := transport.Kind(1); kind < identity.KindRejection; kind++ {
			require.True(t, b.verdictOn(t, kind, identity.Stamp{To: 1, ToAddr: identity.DigestOf("original")}).Misdirected(), "kind %d", kind)
			if kind != transport.Kind(node.KindQuorum) {
				require.Equal(t, identity.WrongCluster, b.verdictOn(t, kind, identity.Stamp{Cluster: partition.UUID{1}}), "kind %d", kind)
				require.Equal(t, identity.WrongBroker, b.verdictOn(t, kind, identity.Stamp{To: 2}), "kind %d", kind)
			}
		}
	})
}

func TestServerAdmitsUnregisteredSenderOnlyToJoinAndDiagnose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := openBroker(t)
		require.NoError(t, b.Ready(t.Context()))
		stamp := identity.Stamp{From: identity.SenderOf(partition.Broker{ID: 2, Epoch: 1, Addr: "b", Incarnation: partition.UUID{2}})}
		var admitted []transport.Kind
		for kind := transport.Kind(1); kind < identity.KindRejection; kind++ {
			if b.verdictOn(t, kind, stamp) == identity.Admitted {
				admitted = append(admitted, kind)
			}
		}
		want := []transport.Kind{protocol.Metadata.Kind, protocol.SyncMetadata.Kind, protocol.Ping.Kind, protocol.BrokerStatus.Kind}
		for _, kind := range []node.Kind{node.KindPing, node.KindRegister, node.KindHeartbeat, node.KindLogEnds, node.KindQuorum} {
			want = append(want, transport.Kind(kind))
		}
		require.ElementsMatch(t, want, admitted)
	})
}

// A follower may learn of its registration before its leader does.
func TestServerWaitsForRegistrationOfSender(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := openBroker(t)
		require.NoError(t, b.Ready(t.Context()))
		follower, err := samsa.Open(t.Context(), samsa.Config{InMemory: true, ID: 2, Addr: "b", Transport: b.network, Voters: []samsa.Voter{{ID: 1, Addr: "a"}}})
		require.NoError(t, err)
		defer follower.Close()
		require.NoError(t, follower.Ready(t.Context()))
		registered, _ := unexported.Router(b.Client()).View.Broker(2)
		stamp := identity.Stamp{From: identity.SenderOf(registered)}
		require.Equal(t, identity.Admitted, b.verdictOn(t, transport.Kind(node.KindFetch), stamp))

		stamp.From.Incarnation[0]++
		start := time.Now()
		require.Equal(t, identity.Unregistered, b.verdictOn(t, transport.Kind(node.KindFetch), stamp))
		require.Zero(t, time.Since(start))
		stamp.From.Epoch += 1000
		require.Equal(t, identity.Pending, b.verdictOn(t, transport.Kind(node.KindFetch), stamp))
		require.Equal(t, identity.RegistrationWait, time.Since(start))
	})
}

// A broker passes the inner of two stamps to its decoders.
func TestEveryRequestDecoderSkipsStamp(t *testing.T) {
	forEachCase(t, func(t *testing.T, b *testBroker, _ authorizationCase, f transport.Frame) {
		want, _, err := b.call(t, "", f)
		require.NoError(t, err)
		var stamp identity.Stamp
		f.Head = stamp.AppendTo(stamp.AppendTo(f.Head))
		got, _, err := b.call(t, "", f)
		require.NoError(t, err)
		require.Equal(t, want, got)
	})
}
