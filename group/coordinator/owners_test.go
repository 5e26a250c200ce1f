package coordinator

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/partition"
)

// initMember makes member m of group g the owner of an ID, and returns a partition's question about its transaction.
func (f *fixture) initMember(name string) txn.ResolveRequest {
	f.SetMember("g", "m", true)
	f.send(0, name, txn.InitRequest{Owner: txn.MemberOwner("g", "m"), Home: ownerHome, TimeoutMs: int32(testTimeout.Milliseconds())})
	f.producers[name] = f.responses[0].(txn.InitResponse).Producer
	return txn.ResolveRequest{ProducerID: f.producers[name].ID, MayBeUnjoined: true}
}

func (f *fixture) joinGroup(name string) {
	f.send(0, name, txn.JoinRequest{Producer: f.producers[name], Add: true, Participants: []txn.Participant{participant}})
}

func TestRemovalAbortsTheTransactionsOfAllIDsOfTheMember(t *testing.T) {
	f := newFixture(t, "application")
	for _, name := range []string{"first", "second"} {
		f.initMember(name)
		f.joinGroup(name)
	}
	f.SetMember("g", "other", false)
	f.SetMember("other", "m", false)
	f.CheckOwners(f.now)
	f.BrokersChanged(f.now, []partition.Broker{{ID: 1, Directory: ownerHome.Directory, Incarnation: ownerHome.Incarnation}})
	require.NotContains(t, f.events, "aborted first")

	f.SetMember("g", "m", false)
	f.CheckOwners(f.now)
	require.Subset(t, f.events, []string{"aborted first", "aborted second"})
	require.NotContains(t, f.events, "aborted application")
}

func TestFirstQuestionEndsATransactionThatAppearsAfterItsOwnerIsGone(t *testing.T) {
	for name, lose := range map[string]func(*fixture){
		"removed": func(f *fixture) {
			f.SetMember("g", "m", false)
			f.CheckOwners(f.now)
		},
		"fenced": func(f *fixture) {
			f.BrokersChanged(f.now, []partition.Broker{{ID: 1, Directory: ownerHome.Directory, Incarnation: ownerHome.Incarnation, Fenced: true}})
		},
	} {
		for _, lateOffsets := range []bool{false, true} {
			f := newFixture(t)
			question := f.initMember("a")
			lose(f)
			if lateOffsets {
				f.joinGroup("a")
			}
			f.Resolve(f.now, 1, question)
			require.Contains(t, f.events, "aborted a", name)
			require.Equal(t, txn.ResolveResponse{Owed: !lateOffsets}, f.responses[1], name)
		}
	}
}
