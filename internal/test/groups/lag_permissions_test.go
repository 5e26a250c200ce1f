package groups

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/handle"
)

// dialRestricted enforces ACLs, and returns a client that may use only the group and the given topics.
func (f *lagFixture) dialRestricted(topics ...string) *samsa.Client {
	ctx := f.Context()
	root, err := f.cluster.DialAs(ctx, "root")
	require.NoError(f, err)
	require.NoError(f, root.AddSuperUser(ctx, "root"))
	acls := []samsa.ACL{{Principal: "alice", Operation: samsa.ACLDelete, Resource: samsa.ResourceGroup, Name: "mail"}}
	for _, topic := range topics {
		acls = append(acls, samsa.ACL{Principal: "alice", Operation: samsa.ACLRead, Resource: samsa.ResourceTopic, Name: topic})
	}
	require.NoError(f, root.CreateACLs(ctx, acls...))
	require.NoError(f, root.EnforceACLs(ctx, true))
	alice, err := f.cluster.DialAs(ctx, "alice")
	require.NoError(f, err)
	return alice
}

func TestNewTopicsOfPatternStayHidden(t *testing.T) {
	withLagFixture(t, func(f *lagFixture) {
		f.consume(samsa.StartEarliest, "tenant-*")()
		f.create("tenant-1", 1)
		f.create("tenant-2", 1)
		router := unexported.Router(f.dialRestricted("tenant-1"))
		info, err := router.Groups().Describe(f.Context(), "mail")
		require.NoError(f, err)
		visible, err := router.Find(f.Context(), "tenant-1")
		require.NoError(f, err)
		require.Len(f, info.Unstarted, 1)
		require.Equal(f, visible.ID, info.Unstarted[0].Topic)
	})
}

func TestHiddenWaitTopicKeepsOnlyOffsetsOfHandlers(t *testing.T) {
	withLagFixture(t, func(f *lagFixture) {
		for _, topic := range []string{"orders", "rides", "news"} {
			f.create(topic, 1)
		}
		f.fill("orders")
		f.handle("orders", handle.Later(time.Hour, errors.New("not yet")))()
		time.Sleep(time.Hour)
		f.handle("orders", nil)() // the commit has a checkpoint, but counts no job
		f.consume(samsa.StartEarliest, "rides")()
		f.client = f.cluster.Broker(1).Client() // not subject to the ACLs
		f.consume(samsa.StartEarliest, "news")

		group := f.dialRestricted("orders", "rides").Group("mail")
		require.ErrorIs(f, group.Commit(f.Context(), deletion("orders")), samsa.ErrDenied)
		require.NoError(f, group.Commit(f.Context(), deletion("rides")))
	})
}
