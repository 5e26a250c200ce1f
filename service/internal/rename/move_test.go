package rename

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
)

func TestMoveFromFailsWhileTheACLsHideASource(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.Topics = []string{"orders", "refunds"}
		f.commit("mail", at("orders", 3), at("refunds", 0))
		admin := f.cluster.Broker(1).Client()
		require.NoError(t, admin.EnforceACLs(t.Context(), true))
		require.NoError(t, admin.CreateACLs(t.Context(),
			samsa.ACL{Principal: "app", Operation: samsa.ACLAll, Resource: samsa.ResourceGroup, Name: "*"},
			samsa.ACL{Principal: "app", Operation: samsa.ACLAll, Resource: samsa.ResourceTopic, Name: "*"},
			samsa.ACL{Principal: "app", Operation: samsa.ACLAll, Resource: samsa.ResourceTopic, Name: "orders", Deny: true},
		))
		var err error
		f.Client, err = f.cluster.DialAs(t.Context(), "app")
		require.NoError(t, err)
		defer f.Client.Close()

		require.ErrorIs(t, f.MoveFrom(t.Context(), "mail"), samsa.ErrDenied)
		groups, err := admin.Groups(t.Context())
		require.NoError(t, err)
		require.Equal(t, []string{"mail"}, groups)
	})
}

// A topic with that name which is not compacted belongs to the application.
func TestMoveFromRecordsTheNewNameOnlyInADeadLetterTopic(t *testing.T) {
	for compact, want := range map[bool]string{true: "post", false: ""} {
		withFixture(t, func(t *testing.T, f *fixture) {
			require.NoError(t, f.Client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "mail.dead", Compact: compact}))
			f.commit("mail", at("orders", 3))
			require.NoError(t, f.MoveFrom(t.Context(), "mail"))
			move, err := recordedMove(t.Context(), f.Client, "mail")
			require.NoError(t, err)
			require.Equal(t, want, move[topics.RenamedToHeader])
		})
	}
}
