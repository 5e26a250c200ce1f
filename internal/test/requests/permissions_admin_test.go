package requests

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/health"
)

func TestDeleteOnTheClusterCoversTopicsButNotRecords(t *testing.T) {
	withACLFixture(t, func(t *testing.T, f *aclFixture) {
		f.seed("rides", "v")
		f.grant(aclOn(samsa.ResourceCluster, samsa.ACLDelete, ""), onTopic(samsa.ACLDescribe, "rides"))
		f.requireDenied(errorOf(f.alice.Topic("rides").Partition(0).DeleteBefore(f.ctx, 1)), onTopic(samsa.ACLDelete, "rides"))
		for _, name := range []string{"rides", "wages"} {
			require.NoError(t, f.alice.DeleteTopic(f.ctx, name))
			require.ErrorIs(t, f.alice.DeleteTopic(f.ctx, name), samsa.ErrUnknownTopic)
		}
		require.Empty(t, unexported.KnownTopics(f.root))
	})
}

func TestResizePlanIsDeniedWhileATopicIsHidden(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, cfg := newACLFixture(t, samsatest.Config{}), samsa.ResizeConfig{Brokers: []samsa.BrokerID{1, 2, 3}}
		f.grant(aclOn(samsa.ResourceCluster, samsa.ACLDescribe, ""), onTopic(samsa.ACLDescribe, "rides"))
		require.ErrorIs(t, errorOf(f.alice.PlanResize(f.ctx, cfg)), samsa.ErrDenied)
		f.grant(onTopic(samsa.ACLDescribe, "*"))
		require.NoError(t, errorOf(f.alice.PlanResize(f.ctx, cfg)))
	})
}

func TestMetadataOmitsTheReassignmentOfAHiddenTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newACLFixture(t, samsatest.Config{Topics: []samsa.TopicConfig{{Name: "moved", Replicas: 1}}})
		moved, err := unexported.Router(f.root).Find(f.ctx, "moved")
		require.NoError(t, err)
		target := moved.Partitions[0].Leader%3 + 1
		require.NoError(t, f.Kill(target)) // so that the reassignment stays in progress
		time.Sleep(30 * time.Second)
		require.NoError(t, f.root.Reassign(f.ctx, "moved", 0, []samsa.BrokerID{target}))
		metadata := func(client *samsa.Client) string {
			router := unexported.Router(client)
			require.NoError(t, router.Sync(f.ctx))
			return string(protocol.Metadata.ResponseFrame(router.Image(), nil).Head)
		}
		require.Contains(t, metadata(f.root), string(moved.ID[:]))
		require.NotContains(t, metadata(f.alice), string(moved.ID[:]))
	})
}

func TestHealthRemedyNamesTheACLs(t *testing.T) {
	withACLFixture(t, func(t *testing.T, f *aclFixture) {
		problems := health.Check(f.ctx, health.Config{Client: f.alice}).Problems
		require.Len(t, problems, 1)
		require.Contains(t, problems[0].Remedy, "samsa acl allow")
	})
}
