package requests

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
)

func denialOfCards() samsa.ACL {
	denial := onTopic(samsa.ACLRead, "cards")
	denial.Deny = true
	return denial
}

func TestDenialIsRefusedWithoutEnforcementExceptInRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, client := t.Context(), samsatest.Setup(t, "cards").Broker(1).Client()
		err := client.CreateACLs(ctx, onTopic(samsa.ACLRead, "*"), denialOfCards())
		require.ErrorIs(t, err, samsa.ErrUnsupported)
		require.ErrorContains(t, err, "samsa acl enforce on")
		stored, err := client.Permissions(ctx)
		require.NoError(t, err)
		require.Empty(t, stored.ACLs)

		require.NoError(t, client.EnforceACLs(ctx, true))
		require.NoError(t, client.CreateACLs(ctx, denialOfCards()))
		require.NoError(t, client.EnforceACLs(ctx, false))
		require.ErrorIs(t, client.CreateACLs(ctx, denialOfCards()), samsa.ErrUnsupported, "it exists, but has no effect")

		store, empty := storetest.Memory(), samsatest.Setup(t).Broker(1).Client()
		_, err = backup.Once(ctx, client, store, backup.Config{})
		require.NoError(t, err)
		_, err = backup.Restore(ctx, empty, store, backup.RestoreConfig{})
		require.NoError(t, err)
		restored, err := empty.Permissions(ctx)
		require.NoError(t, err)
		require.False(t, restored.Enforced)
		require.Len(t, restored.ACLs, 1)
		require.NoError(t, empty.DeleteACLs(ctx, denialOfCards()))
	})
}

func TestBrokerThatRequiresACLsAcceptsDenialAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker, _ := openRequiring(t, samsa.Config{})
		require.NoError(t, broker.Client().CreateACLs(t.Context(), denialOfCards()))
		stored, err := broker.Client().Permissions(t.Context())
		require.NoError(t, err)
		require.True(t, stored.Enforced)
	})
}
