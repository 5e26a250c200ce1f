package txn

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
)

func TestListResponseCarriesPrincipals(t *testing.T) {
	var w wire.Writer
	want := Principals{Sender: DigestOf("User:gateway"), User: DigestOf("User:ann")}
	(&ListResponse{Transactions: []Info{{Name: "a"}, {Name: "b", Claim: want.Home()}}}).Layout(w.Codec())
	got, err := wire.Decode[ListResponse](w.Bytes())
	require.NoError(t, err)
	require.Zero(t, got.Transactions[0].Claim)
	require.Equal(t, want, PrincipalsOf(got.Transactions[1].Claim))
}

func TestGeneratedIDIsForeignToAllButItsPrincipals(t *testing.T) {
	ann := DigestOf("User:ann")
	for home, want := range map[Home][2]bool{ // for ann and bob
		{}:                             {false, false},
		Principals{Sender: ann}.Home(): {false, true},
		Principals{User: ann}.Home():   {false, true},
		{Broker: 1, Directory: ann}:    {true, true},
	} {
		c := NewCoordinator(RandomNamePrefix+"t", Config{})
		c.home = home
		info := c.Info(time.Time{})
		require.Equal(t, want, [2]bool{IsForeignTo(&info, "User:ann"), IsForeignTo(&info, "User:bob")}, home)
		info.Name = "named"
		require.False(t, IsForeignTo(&info, "User:bob"))
	}
}

func TestPrincipalsDoNotMakeAClientEmbedded(t *testing.T) {
	home := Principals{Sender: DigestOf("User:ann")}.Home()
	_, priority := NewCoordinator(RandomNamePrefix+"t", Config{}).Growth(InitRequest{Home: home})
	require.NotEqual(t, limits.Host, priority)
	require.False(t, home.ProcessExited([]partition.Broker{{ID: 1, Directory: home.Directory, Incarnation: partition.UUID{}.WithStartCount(2)}}))
}
