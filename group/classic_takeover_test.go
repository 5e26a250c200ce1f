package group

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/group/classic"
)

// A restarted classic client replaces a member that was never marked as away, so its options equal
// those that it inherits.
func TestStaticClassicClientInMixedGroupIsStoredWithItsOptions(t *testing.T) {
	f := newClassicFixture(t, true)
	f.joinAsConsumer("")
	restarted := *f.members["m"].classic
	restarted.ID = ""
	require.Equal(t, "next", f.send(classic.Request{Op: classic.Join, NewID: "next", ProtocolType: consumerProtocolType, Member: restarted}).MemberID)

	for _, earlierRelease := range []bool{false, true} {
		f.reload(earlierRelease)
		require.Equal(t, OptionsRecord{Member: "next", Instance: "i"}, f.members["next"].options)
	}
}
