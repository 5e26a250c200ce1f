package broker_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/transport"
)

// Without an offsets topic, a request that reaches its handler fails.
func TestListingIsSkippedOnlyIfTheACLsHideEverything(t *testing.T) {
	groups := protocol.ListGroups.RequestFrame(group.ListRequest{})
	transactions := protocol.ListTransactions.RequestFrame(txn.ListRequest{})
	for _, tc := range []struct {
		request transport.Frame
		empty   message
		grant   acl.Entry
	}{
		{groups, &group.ListResponse{}, allow(acl.Read, acl.Group, "g")},
		{groups, &group.ListResponse{}, allow(acl.Describe, acl.Cluster, acl.ClusterName)},
		{transactions, &txn.ListResponse{}, allow(acl.Write, acl.TransactionalID, "t")},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := openBroker(t)
			b.allow = func(samsa.Request) bool { return true }
			b.enforce(t)
			resp, _, err := b.call(t, "", tc.request)
			require.NoError(t, err)
			require.Equal(t, encode(tc.empty), resp.Head)

			b.enforce(t, tc.grant)
			resp, _, err = b.call(t, "", tc.request)
			require.NoError(t, err)
			require.NotEqual(t, encode(tc.empty), resp.Head)
		})
	}
}
