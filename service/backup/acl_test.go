package backup_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/backup"
)

// as returns a fixture whose client has the given name.
func (f *fixture) as(name string) *fixture {
	client, err := f.cluster.DialAs(f.ctx, name)
	require.NoError(f, err)
	other := *f
	other.client = client
	return &other
}

// asBroker returns a fixture whose client is exempt from ACLs.
func (f *fixture) asBroker() *fixture {
	other := *f
	other.client = f.cluster.Broker(1).Client()
	return &other
}

func (f *fixture) permissions() samsa.Permissions {
	p, err := f.asBroker().client.Permissions(f.ctx)
	require.NoError(f, err)
	return p
}

func (f *fixture) allow(name string, op samsa.ACLOperation, resource samsa.ResourceType, resourceName string) {
	require.NoError(f, f.asBroker().client.CreateACLs(f.ctx, samsa.ACL{Principal: name, Operation: op, Resource: resource, Name: resourceName}))
}

// archiveWithACLs stores point 1 without ACLs, and point 2, in which only alice and root can read the orders.
func (f *fixture) archiveWithACLs() samsa.Permissions {
	f = f.asBroker()
	f.create(samsa.TopicConfig{Name: "orders"})
	f.send("orders", 0, "secret")
	f.once()
	f.allow("alice", samsa.ACLRead, samsa.ResourceTopic, "orders")
	require.NoError(f, f.client.AddSuperUser(f.ctx, "root"))
	require.NoError(f, f.client.EnforceACLs(f.ctx, true))
	require.EqualValues(f, 2, f.once().Number)
	require.EqualValues(f, 2, f.once().Number)
	return f.permissions()
}

func TestRecoverRestoresACLsBeforeTheTopics(t *testing.T) {
	run(t, func(f *fixture) {
		want := f.archiveWithACLs()
		for _, brokers := range []int{3, 1} { // the second cluster restores the first one's adoption
			c := f.newCluster(brokers).asBroker()
			c.interruptRecoverAtAdoption(errors.New("store is down"))
			require.Equal(f, want, c.permissions())
			require.True(f, c.recover().ACLs)
			require.Equal(f, []string{"0:secret"}, c.as("alice").contents("orders", 0))
			require.Empty(f, unexported.KnownTopics(c.as("bob").client))
		}
	})
}

func TestRestoreOfACLsNeedsAWholeArchiveAndANewCluster(t *testing.T) {
	const unprotected = "restored topics are unprotected"
	addSuperUser := func(c *fixture) { require.NoError(c, c.client.AddSuperUser(c.ctx, "root")) }
	for name, tt := range map[string]struct {
		prepare          func(*fixture)
		cfg              backup.RestoreConfig
		restored         bool
		warning, failure string
	}{
		"everything":             {restored: true},
		"one topic":              {cfg: backup.RestoreConfig{Topics: []string{"orders"}}, warning: unprotected},
		"all topics by pattern":  {cfg: backup.RestoreConfig{Topics: []string{"*"}}, warning: unprotected},
		"point without ACLs":     {cfg: backup.RestoreConfig{Point: 1}, restored: true},
		"cluster in use":         {prepare: func(c *fixture) { c.create(samsa.TopicConfig{Name: "live"}) }, warning: unprotected},
		"own ACLs, not enforced": {prepare: addSuperUser, failure: "never overwrites them"},
		"own ACLs, enforced": {
			prepare: func(c *fixture) { addSuperUser(c); require.NoError(c, c.client.EnforceACLs(c.ctx, true)) },
			warning: "the cluster keeps its own",
		},
		"locked out": {prepare: func(c *fixture) { *c = *c.as("alice") }, failure: "would lock this client out"},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				want, c := f.archiveWithACLs(), f.newCluster(1).as("root")
				if tt.prepare != nil {
					tt.prepare(c)
				}
				if !tt.restored {
					want = c.permissions()
				}
				report, err := backup.Restore(c.ctx, c.client, c.store, tt.cfg)
				require.Equal(f, want, c.permissions())
				require.Equal(f, tt.restored, report.ACLs)
				if tt.failure != "" {
					require.ErrorContains(f, err, tt.failure)
					require.Empty(f, unexported.KnownTopics(c.asBroker().client))
					return
				}
				require.NoError(f, err)
				require.Equal(f, []string{"0:secret"}, c.contents("orders", 0))
				if tt.warning != "" {
					require.Equal(f, 1, f.logs.count(tt.warning))
				}
			})
		})
	}
}

func TestFirstACLChangeWaitsForRecover(t *testing.T) {
	run(t, func(f *fixture) {
		want, c := f.archiveWithACLs(), f.newCluster(1).asBroker()
		f.store.intercept(func(string, string) error { time.Sleep(10 * time.Millisecond); return nil })
		added := make(chan error, 1)
		time.AfterFunc(time.Millisecond, func() { added <- c.client.AddSuperUser(c.ctx, "second") })
		c.recover()
		require.NoError(f, <-added)
		want.SuperUsers = append(want.SuperUsers, "User:second")
		require.Equal(f, want, c.permissions())
	})
}

func TestBackupMakesNoPointWhileSomethingMayBeHidden(t *testing.T) {
	run(t, func(f *fixture) {
		f.archiveWithACLs()
		require.NoError(f, f.asBroker().client.Group("mail").Commit(f.ctx, position("orders", 0, 1, "")))
		f = f.as("alice")
		requireDenial := func(missing string) {
			_, err := backup.Once(f.ctx, f.client, f.store, backup.Config{})
			require.ErrorIs(f, err, samsa.ErrDenied)
			require.ErrorContains(f, err, "User:alice lacks the permission Describe on "+missing)
			require.Len(f, f.points(), 2)
		}
		requireDenial("the cluster")
		f.allow("alice", samsa.ACLAlter, samsa.ResourceCluster, "")
		requireDenial(`topic "*"`)
		require.ErrorIs(f, backup.Skip(f.ctx, f.client, 0), samsa.ErrDenied)
		f.allow("alice", samsa.ACLDescribe, samsa.ResourceTopic, "*")
		requireDenial(`group "*"`)
		f.allow("alice", samsa.ACLDescribe, samsa.ResourceGroup, "*")
		f.once()

		c := f.newCluster(1).as("alice")
		require.Equal(f, []string{"mail"}, c.recover().Groups, "the same permissions suffice for a restore")
		require.Equal(f, f.permissions(), c.permissions())
	})
}

func TestSleepingBackupSavesAChangeOfACLs(t *testing.T) {
	run(t, func(f *fixture) {
		f.startIdle()
		f.allow("alice", samsa.ACLRead, samsa.ResourceTopic, "orders")
		time.Sleep(10 * time.Second)
		c := f.newCluster(1)
		c.restore(backup.RestoreConfig{})
		require.Len(f, c.permissions().ACLs, 1)
	})
}

// Only a controller that calls Recover itself delays changes. A third voter does not.
func TestRecoverKeepsPermissionsThatWereSetFirst(t *testing.T) {
	for _, enforce := range []bool{false, true} {
		run(t, func(f *fixture) {
			want, c := f.archiveWithACLs(), f.newCluster(1).asBroker()
			require.NoError(f, c.client.AddSuperUser(c.ctx, "second"))
			require.NoError(f, c.client.EnforceACLs(c.ctx, enforce))
			require.True(f, c.recover().ACLs)
			want.SuperUsers = append(want.SuperUsers, "User:second")
			require.Equal(f, want, c.permissions())
			require.Equal(f, 1, f.logs.count("restored ACLs were added to the cluster's own"))
		})
	}
}

func TestRecoverRestoresACLsWithoutTopicsOnce(t *testing.T) {
	run(t, func(f *fixture) {
		f = f.asBroker()
		require.NoError(f, f.client.AddSuperUser(f.ctx, "root"))
		require.NoError(f, f.client.EnforceACLs(f.ctx, true))
		f.once()
		c := f.newCluster(1).asBroker()
		require.True(f, c.recover().ACLs)
		require.Equal(f, f.permissions(), c.permissions())

		require.NoError(f, c.client.RemoveSuperUser(c.ctx, "root"))
		c.recover()
		require.Empty(f, c.permissions().SuperUsers)
	})
}

func TestThreeInstancesRecoverACLsAndGrantAtOnce(t *testing.T) {
	run(t, func(f *fixture) {
		want, c := f.archiveWithACLs(), f.newCluster(3)
		errs := make(chan error, 6)
		for _, id := range c.cluster.Brokers() {
			client := c.cluster.Broker(id).Client()
			go func() { errs <- client.AddSuperUser(c.ctx, "second") }()
			go func() { _, err := backup.Recover(c.ctx, client, c.store); errs <- err }()
		}
		for range cap(errs) {
			require.NoError(f, <-errs)
		}
		want.SuperUsers = append(want.SuperUsers, "User:second")
		require.Equal(f, want, c.permissions())
	})
}

func TestBackupFailsIfDenialCoversDeadLetters(t *testing.T) {
	run(t, func(f *fixture) {
		admin := f.asBroker()
		admin.create(samsa.TopicConfig{Name: "pay.dead"})
		f.allow("copier", samsa.ACLRead, samsa.ResourceTopic, "*")
		f.allow("copier", samsa.ACLDescribe, samsa.ResourceGroup, "*")
		f.allow("copier", samsa.ACLAlter, samsa.ResourceCluster, "")
		require.NoError(f, admin.client.EnforceACLs(f.ctx, true))
		copier := f.as("copier")
		copier.once()

		denial := samsa.ACL{Principal: "copier", Operation: samsa.ACLRead, Resource: samsa.ResourceTopic, Name: "cards", Deny: true}
		require.NoError(f, admin.client.CreateACLs(f.ctx, denial))
		for range 2 { // before and after the first dead letter
			_, err := backup.Once(f.ctx, copier.client, f.store, backup.Config{})
			require.ErrorIs(f, err, samsa.ErrDenied)
			require.ErrorContains(f, err, `"pay.dead": the topic holds copies`)
			admin.send("pay.dead", 0, "letter")
		}
		f.allow("copier", samsa.ACLRead, samsa.ResourceTopic, "pay.dead")
		require.EqualValues(f, 2, copier.once().Records)
	})
}
