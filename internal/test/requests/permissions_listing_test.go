package requests

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
)

func TestListingsHideTopicsAndGroups(t *testing.T) {
	withACLFixture(t, func(t *testing.T, f *aclFixture) {
		for _, name := range []string{"mail", "pay"} {
			require.NoError(t, f.root.Group(name).Reset(f.ctx, samsa.StartLatest, "rides", "wages"))
		}
		member := f.consumer(f.root, samsa.ConsumerConfig{Group: "mail", Topics: []string{"rides", "wages"}})
		require.ErrorIs(t, f.pollError(member), context.DeadlineExceeded)
		require.NoError(t, f.WaitAssigned(f.ctx, "mail", 1))
		require.Empty(t, unexported.KnownTopics(f.alice))
		f.grant(onTopic(samsa.ACLRead, "rides"), onTopic(samsa.ACLRead, "wages"), onGroup(samsa.ACLDelete, "mail"))
		require.Equal(t, []string{"rides", "wages"}, unexported.KnownTopics(f.alice))
		f.revoke(onTopic(samsa.ACLRead, "wages"))
		require.Equal(t, []string{"rides"}, unexported.KnownTopics(f.alice))

		groups, err := f.alice.Groups(f.ctx)
		require.NoError(t, err)
		require.Equal(t, []string{"mail"}, groups)
		info, err := f.alice.Group("mail").Info(f.ctx)
		require.NoError(t, err)
		require.Len(t, info.Partitions, 1)
		require.Equal(t, []samsa.TopicPartition{{Topic: "rides"}}, info.Members[0].Assigned)

		f.grant(aclOn(samsa.ResourceCluster, samsa.ACLDescribe, ""))
		status, err := f.alice.BrokerStatus(f.ctx, 1)
		require.NoError(t, err)
		require.Len(t, status.Replicas, 1)

		require.NoError(t, member.Close())
		require.NoError(t, f.alice.Group("mail").Delete(f.ctx))
		require.ErrorIs(t, errorOf(f.root.Group("mail").Info(f.ctx)), samsa.ErrUnknownGroup, "the hidden offsets are deleted too")
	})
}

func TestListingHidesTransactions(t *testing.T) {
	withACLFixture(t, func(t *testing.T, f *aclFixture) {
		f.grant(aclOn(samsa.ResourceTransactionalID, samsa.ACLDescribe, "mail"), prefixed(aclOn(samsa.ResourceTransactionalID, samsa.ACLWrite, txn.RandomNamePrefix)))
		for _, id := range []string{"", "pay", "mail"} {
			require.NoError(t, f.transactor(f.root, id).Do(f.ctx, func(tx *samsa.Tx) error {
				require.NoError(t, tx.Send(record("wages", "v")))
				time.Sleep(time.Second)
				listed, err := f.alice.Transactions(f.ctx)
				require.Equal(t, id == "mail", len(listed) > 0)
				return err
			}))
		}
	})
}

func TestBackupFailsInsteadOfOmittingHiddenTopics(t *testing.T) {
	withACLFixture(t, func(t *testing.T, f *aclFixture) {
		store := storetest.Memory()
		f.grant(onTopic(samsa.ACLRead, "rides"), aclOn(samsa.ResourceCluster, samsa.ACLAlter, ""))
		require.ErrorContains(t, errorOf(backup.Once(f.ctx, f.alice, store, backup.Config{})), `Describe on topic "*"`)
		f.grant(onTopic(samsa.ACLRead, "*"), onGroup(samsa.ACLDescribe, "*"))
		require.NoError(t, errorOf(backup.Once(f.ctx, f.alice, store, backup.Config{})))
	})
}
