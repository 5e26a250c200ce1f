package requests

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log/vfs"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/samsalog/samsa/transport"
)

func openRequiring(t *testing.T, cfg samsa.Config) (*samsa.Broker, *transport.Network) {
	network := transport.NewNetwork()
	cfg.Addr, cfg.Transport, cfg.RequireACLs = "a", network, true
	cfg.InMemory = cfg.Dir == "" && cfg.FS == nil
	b, err := samsa.Open(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(func() { _ = b.Close() })
	return b, network
}

func dialAnonymously(t *testing.T, network *transport.Network) *samsa.Client {
	client, err := samsa.Dial(t.Context(), samsa.DialConfig{Addrs: []string{"a"}, Transport: network})
	require.NoError(t, err)
	t.Cleanup(func() { _ = client.Close() })
	return client
}

func TestRequireACLsProtectsAnEmptyDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, network := openRequiring(t, samsa.Config{})
		ctx, client := t.Context(), dialAnonymously(t, network)
		require.ErrorIs(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "rides"}), samsa.ErrDenied)
		require.ErrorIs(t, client.AddSuperUser(ctx, "ANONYMOUS"), samsa.ErrDenied)

		require.NoError(t, b.Client().AddSuperUser(ctx, "ANONYMOUS"))
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "rides"}))
		for _, c := range []*samsa.Client{client, b.Client()} {
			err := c.EnforceACLs(ctx, false)
			require.ErrorIs(t, err, samsa.ErrUnsupported)
			require.ErrorContains(t, err, "broker 1 requires ACLs")
		}
	})
}

func TestRequireACLsAppliesBeforeTheBrokerHasCaughtUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := openRequiring(t, samsa.Config{FS: vfs.NewMemFS(), Voters: []samsa.Voter{{ID: 1, Addr: "a"}, {ID: 2, Addr: "b"}, {ID: 3, Addr: "c"}}})
		policy, current := routerOf(b.Client()).ACLs().StoredPolicy()
		require.False(t, current)
		require.True(t, policy.Enforced())
		again, _ := routerOf(b.Client()).ACLs().StoredPolicy()
		require.Same(t, policy, again, "another pointer would count as a change of the ACLs")
	})
}

func TestOneBrokerThatRequiresACLsKeepsTheClusterEnforcing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newACLFixture(t, samsatest.Config{Brokers: 3})
		require.NoError(t, f.root.EnforceACLs(f.ctx, false))
		id := f.root.Cluster().Controller%3 + 1
		restart := func(required bool) {
			require.NoError(t, f.Restart(testhook.WithConfigEdit(f.ctx, func(c *samsa.Config) { c.RequireACLs = required }), id))
			time.Sleep(10 * time.Second)
		}
		requireEnforced := func() {
			t.Helper()
			for _, id := range f.Brokers() {
				require.True(t, routerOf(f.Broker(id).Client()).Image().ACLsEnforced, id)
			}
			require.ErrorIs(t, f.alice.DeleteTopic(f.ctx, "rides"), samsa.ErrDenied)
		}
		for range 2 {
			require.NoError(t, f.Kill(id))
			time.Sleep(10 * time.Second)
			require.NoError(t, f.root.EnforceACLs(f.ctx, false), "a stopped broker cannot object")
			restart(true)
			requireEnforced()
			require.NotEqual(t, id, f.root.Cluster().Controller)
			require.ErrorContains(t, f.root.EnforceACLs(f.ctx, false), "requires ACLs")
		}
		require.NoError(t, f.Kill(id))
		restart(false)
		requireEnforced()
		require.NoError(t, f.root.EnforceACLs(f.ctx, false))
	})
}

// archiveWithGrant returns a backup in which only anonymous clients may send rides.
func (f *aclFixture) archiveWithGrant() backup.Store {
	store := storetest.Memory()
	require.NoError(f.t, f.root.Grant(f.ctx, samsa.Grant{Principal: "ANONYMOUS", May: samsa.MaySend, Name: "rides"}))
	require.NoError(f.t, errorOf(backup.Once(f.ctx, f.root, store, backup.Config{})))
	require.NoError(f.t, f.Close())
	return store
}

func TestRestoreBringsItsACLsToABrokerThatRequiresThem(t *testing.T) {
	withACLFixture(t, func(t *testing.T, f *aclFixture) {
		store := f.archiveWithGrant()
		b, network := openRequiring(t, samsa.Config{})
		time.Sleep(5 * time.Second)
		require.True(t, routerOf(b.Client()).Image().ACLsEnforced)
		report, err := backup.Restore(f.ctx, b.Client(), store, backup.RestoreConfig{})
		require.NoError(t, err)
		require.True(t, report.ACLs)
		require.Equal(t, []string{"rides"}, unexported.KnownTopics(dialAnonymously(t, network)))
	})
}

func TestClientsWaitForTheACLsOfARecovery(t *testing.T) {
	withACLFixture(t, func(t *testing.T, f *aclFixture) {
		store := f.archiveWithGrant()
		b, network := openRequiring(t, samsa.Config{})
		release := unexported.Client(b.Client()).HoldTopicCreation() // as serve and an App do until they have recovered
		client, sent := dialAnonymously(t, network), make(chan error, 1)
		go func() { sent <- f.send(client, "rides", "v") }()
		ctx, cancel := context.WithTimeout(f.ctx, 5*time.Second)
		defer cancel()
		require.ErrorIs(t, client.AddSuperUser(ctx, "ANONYMOUS"), context.DeadlineExceeded)
		require.NoError(t, errorOf(backup.Recover(f.ctx, b.Client(), store)))
		release()
		require.NoError(t, <-sent)
		require.ErrorIs(t, f.send(client, "wages", "v"), samsa.ErrDenied)
	})
}
