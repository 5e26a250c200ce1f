package identity

import (
	"testing"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// A testReceiver is broker 1 at address "a". Its metadata has one registration, up to offset 20.
type testReceiver struct {
	cluster      partition.UUID
	registered   partition.Broker
	disconnected bool
}

func (r *testReceiver) Identity() (partition.UUID, partition.BrokerID, Digest) {
	return r.cluster, 1, DigestOf("a")
}

func (r *testReceiver) Registration(id partition.BrokerID) (partition.Broker, log.Offset) {
	if id != r.registered.ID {
		return partition.Broker{}, 20
	}
	return r.registered, 20
}

func (r *testReceiver) IsConnectedVoter() bool { return !r.disconnected }

// verdicts lists a verdict for each requirement, in the order of their values.
type verdicts [Discovery + 1]Verdict

func all(v Verdict) verdicts { return verdicts{v, v, v, v, v, v} }

func TestCheckAdmitsOnlyIntendedRequestsOfRegisteredSenders(t *testing.T) {
	sender := partition.Broker{ID: 2, Epoch: 10, Addr: "b", Directory: partition.UUID{2}, Incarnation: partition.UUID{3}}
	restart := func(s *Stamp, epoch partition.BrokerEpoch) {
		s.From.Incarnation = partition.UUID{4}
		s.From.Epoch = epoch
	}
	runCopy := func(s *Stamp, epoch partition.BrokerEpoch) {
		restart(s, epoch)
		s.From.Addr = DigestOf("staging-b")
	}
	const ok = Admitted
	for _, tt := range []struct {
		name   string
		change func(*Stamp, *testReceiver)
		want   verdicts
	}{
		{"registered sender", func(*Stamp, *testReceiver) {}, all(ok)},
		{"earlier release", func(s *Stamp, _ *testReceiver) { *s = Stamp{} }, all(ok)},
		{"dialled client", func(s *Stamp, _ *testReceiver) { s.From = Sender{} }, all(ok)},
		{"forwarded port", func(s *Stamp, _ *testReceiver) { s.ToAddr = 0 }, all(ok)},
		{"sender without a cluster", func(s *Stamp, _ *testReceiver) { s.Cluster = partition.UUID{} }, all(ok)},
		{"registration not yet known to its sender", func(s *Stamp, _ *testReceiver) { s.From.Epoch = 0 }, all(ok)},
		{"other cluster", func(s *Stamp, _ *testReceiver) { s.Cluster = partition.UUID{9} }, all(WrongCluster)},
		{"other cluster at a stale name", func(s *Stamp, _ *testReceiver) {
			s.Cluster = partition.UUID{9}
			s.ToAddr = DigestOf("c")
		}, verdicts{WrongCluster, WrongCluster, WrongCluster, WrongCluster, WrongCluster, WrongAddr}},
		{"other broker at a forwarded port", func(s *Stamp, _ *testReceiver) {
			s.To = 3
			s.ToAddr = 0
		}, all(WrongBroker)},
		{"other broker that has taken over the address", func(s *Stamp, _ *testReceiver) { s.To = 3 }, all(WrongBroker)},
		{"other broker at a stale name", func(s *Stamp, _ *testReceiver) {
			s.To = 3
			s.ToAddr = DigestOf("c")
		}, verdicts{WrongBroker, WrongBroker, WrongBroker, WrongBroker, WrongBroker, WrongAddr}},
		{"copy of the receiver", func(s *Stamp, _ *testReceiver) { s.ToAddr = DigestOf("staging-a") }, all(WrongAddr)},
		{"receiver without a cluster", func(_ *Stamp, r *testReceiver) { r.cluster = partition.UUID{} },
			verdicts{NoCluster, NoCluster, NoCluster, ok, NoCluster, ok}},
		{"restarted sender", func(s *Stamp, _ *testReceiver) { restart(s, 0) }, verdicts{Pending, ok, ok, ok, ok, ok}},
		{"registration after the metadata", func(s *Stamp, _ *testReceiver) { restart(s, 21) }, verdicts{Pending, ok, ok, ok, ok, ok}},
		{"superseded sender", func(s *Stamp, _ *testReceiver) { restart(s, 9) }, verdicts{Unregistered, ok, ok, ok, ok, ok}},
		{"unknown sender", func(s *Stamp, _ *testReceiver) { s.From.ID = 7 }, verdicts{Unregistered, Unregistered, ok, ok, ok, ok}},
		{"copy in the same epoch", func(s *Stamp, _ *testReceiver) { runCopy(s, 10) },
			verdicts{Unregistered, Unregistered, Unregistered, ok, Duplicate, Duplicate}},
		{"copy in the last applied epoch", func(s *Stamp, _ *testReceiver) { runCopy(s, 20) },
			verdicts{Unregistered, Unregistered, ok, ok, Duplicate, Duplicate}},
		{"move of a fenced broker", func(s *Stamp, r *testReceiver) {
			runCopy(s, 0)
			r.registered.Fenced = true
		}, verdicts{Pending, Pending, ok, ok, ok, ok}},
		{"move without a controller", func(s *Stamp, r *testReceiver) {
			runCopy(s, 0)
			r.disconnected = true
		}, verdicts{Pending, Pending, ok, ok, ok, ok}},
		{"first address of a standalone broker", func(s *Stamp, r *testReceiver) {
			runCopy(s, 0)
			r.registered.Addr = ""
		}, verdicts{Pending, Pending, ok, ok, ok, ok}},
		{"same ID with another directory", func(s *Stamp, _ *testReceiver) {
			runCopy(s, 0)
			s.From.Directory++
		}, verdicts{Pending, Pending, ok, ok, ok, ok}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			receiver := &testReceiver{cluster: partition.UUID{1}, registered: sender}
			stamp := Stamp{Cluster: partition.UUID{1}, To: 1, ToAddr: DigestOf("a"), From: SenderOf(sender)}
			tt.change(&stamp, receiver)
			var got verdicts
			for need := range got {
				got[need] = Check(receiver, &stamp, Requirement(need))
			}
			require.Equal(t, tt.want, got)
		})
	}
}

func TestOnlyQuorumHandlesRequestsForOthers(t *testing.T) {
	for verdict := range Duplicate + 1 {
		for need := range Discovery {
			require.Equal(t, verdict == Admitted, need.Handles(verdict))
		}
	}
	for verdict, want := range map[Verdict]bool{Admitted: true, WrongCluster: true, WrongBroker: true, WrongAddr: false, Duplicate: false} {
		require.Equal(t, want, Discovery.Handles(verdict), "verdict %d", verdict)
	}
}

func TestCheckFetchAdmitsOnlyRegisteredEpoch(t *testing.T) {
	want := map[partition.BrokerEpoch]Verdict{9: Unregistered, 10: Admitted, 11: Unregistered, 20: Unregistered, 21: Pending}
	for epoch, verdict := range want {
		require.Equal(t, verdict, CheckFetch(epoch, partition.Broker{ID: 2, Epoch: 10}, 20), "epoch %d", epoch)
	}
}
