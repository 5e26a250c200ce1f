package txn

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

var memberHome = Home{Broker: 1, Directory: partition.UUID{1}, Incarnation: partition.UUID{}.WithStartCount(1)}

// embeddingBroker lists the broker of memberHome.
func embeddingBroker(fenced bool) BrokersChanged {
	return BrokersChanged{[]partition.Broker{{ID: 1, Directory: memberHome.Directory, Incarnation: memberHome.Incarnation, Fenced: fenced}}}
}

// openedBy returns a driver that has loaded an open transaction with epoch 0.
func openedBy(t *testing.T, owner partition.UUID, home Home) *driver {
	d := newDriver(t, "t")
	d.send(InitRequest{Owner: owner, Home: home, TimeoutMs: int32(testTimeout.Milliseconds())})
	d.add(epoch(0), left)
	d.reload()
	return d
}

func TestSuspicionAbortsOnlyTheUndecidedTransactionOfAMember(t *testing.T) {
	member := MemberOwner("g", "m")
	elsewhere := Home{Broker: 1, Directory: partition.UUID{2}, Incarnation: memberHome.Incarnation}
	for _, tt := range []struct {
		name      string
		owner     partition.UUID
		home      Home
		committed bool
		event     Input
		want      Verdict
	}{
		{"removed", member, Home{}, false, MemberAbsent{}, Aborted},
		{"fenced", member, memberHome, false, embeddingBroker(true), Aborted},
		{"not fenced", member, memberHome, false, embeddingBroker(false), Unknown},
		{"remote", member, Home{}, false, embeddingBroker(true), Unknown},
		{"another process with the broker's ID", member, elsewhere, false, embeddingBroker(true), Unknown},
		{"removed after the verdict", member, memberHome, true, MemberAbsent{}, Committed},
		{"fenced after the verdict", member, memberHome, true, embeddingBroker(true), Committed},
		{"application, removed", alice, memberHome, false, MemberAbsent{}, Unknown},
		{"application, fenced", alice, memberHome, false, embeddingBroker(true), Unknown},
	} {
		t.Run(tt.name, func(t *testing.T) {
			d := openedBy(t, tt.owner, tt.home)
			if tt.committed {
				d.send(EndRequest{Producer: epoch(0), Commit: true, Bump: true})
			}
			d.step(tt.event)
			require.Equal(t, tt.want, d.Info(d.now).Verdict)
			if tt.want == Aborted {
				got := d.send(EndRequest{Producer: epoch(0), Commit: true, Bump: true})
				require.Equal(t, EndResponse{Code: partition.TransactionAborted, Producer: epoch(1), Verdict: Aborted}, got)
			}
		})
	}
}

func TestEachFenceAbortsOneTransaction(t *testing.T) {
	d := openedBy(t, MemberOwner("g", "m"), memberHome)
	d.step(embeddingBroker(true))
	d.mark()
	require.True(t, d.WatchesBrokers(), "it must see the end of the fence")
	d.add(epoch(1), left)
	d.step(embeddingBroker(true))
	require.Equal(t, Open, d.Info(d.now).Phase)

	d.step(embeddingBroker(false))
	d.step(embeddingBroker(true))
	require.Equal(t, Aborted, d.Info(d.now).Verdict)
}

func TestMemberOwnerIsStableAndUnambiguous(t *testing.T) {
	owner := MemberOwner("g", "m")
	require.Equal(t, "6d656d62657200f9ae6363e11d8509ed", fmt.Sprintf("%x", owner[:]))
	require.NotEqual(t, MemberOwner("ab", "c"), MemberOwner("a", "bc"))
}
