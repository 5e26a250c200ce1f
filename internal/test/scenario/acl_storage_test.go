package scenario

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport"
)

func readerACL(topic string) samsa.ACL {
	return samsa.ACL{Principal: "User:alice", Host: "*", Resource: samsa.ResourceTopic, Name: topic, Operation: samsa.ACLRead}
}

var samplePermissions = samsa.Permissions{Enforced: true, SuperUsers: []string{"User:admin"}, ACLs: []samsa.ACL{
	readerACL("rides"),
	{Principal: "User:bob", Host: "10.0.0.0/8", Resource: samsa.ResourceGroup, Name: "pay", Prefixed: true, Operation: samsa.ACLAll, Deny: true},
}}

func storeSamplePermissions(ctx context.Context, t *testing.T, client *samsa.Client) {
	t.Helper()
	require.NoError(t, client.AddSuperUser(ctx, "admin"))
	require.NoError(t, client.EnforceACLs(ctx, true))
	require.NoError(t, client.CreateACLs(ctx, samplePermissions.ACLs...))
}

func permissionsOf(ctx context.Context, t *testing.T, client *samsa.Client) samsa.Permissions {
	t.Helper()
	p, err := client.Permissions(ctx)
	require.NoError(t, err)
	return p
}

func TestCreateACLsRefusesTheWholeListForOneMistake(t *testing.T) {
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		for want, edit := range map[string]func(*samsa.ACL){
			`principal ""`:           func(a *samsa.ACL) { a.Principal = "" },
			`principal "user:alice"`: func(a *samsa.ACL) { a.Principal = "user:alice" },
			`host "localhost"`:       func(a *samsa.ACL) { a.Host = "localhost" },
			`Resource is ""`:         func(a *samsa.ACL) { a.Resource = "" },
			`Operation is "join"`:    func(a *samsa.ACL) { a.Operation = "join" },
			"without the asterisk":   func(a *samsa.ACL) { a.Name = "rides.*" },
			"the limit is 4096":      func(a *samsa.ACL) { a.Name = strings.Repeat("x", 1<<20) },
		} {
			bad := readerACL("fares")
			edit(&bad)
			require.ErrorContains(t, c.Client().CreateACLs(ctx, readerACL("rides"), bad), want)
		}
		require.Zero(t, permissionsOf(ctx, t, c.Client()))
	})
}

func TestLargestPolicyFitsInOneChange(t *testing.T) {
	withRecoverableCluster(t, 3, func(t *testing.T, c *recoverableCluster) {
		client, acls := c.dial(1), make([]samsa.ACL, acl.MaxBytes/1024+1)
		for i := range acls {
			acls[i] = readerACL(fmt.Sprintf("%01003d", i)) // counts as 1 KiB
		}
		require.NoError(t, client.CreateACLs(c.ctx, acls[1:]...))
		err := client.CreateACLs(c.ctx, readerACL("x"))
		require.ErrorIs(t, err, acl.ErrInvalid)
		require.ErrorContains(t, err, "exceed the limit")
		require.Equal(t, acls[1:], permissionsOf(c.ctx, t, client).ACLs)
		require.NoError(t, client.DeleteACLs(c.ctx, acls[1]))
		require.NoError(t, client.CreateACLs(c.ctx, acls[0]))
	})
}

// Each client creates its next ACL and deletes its previous one, while brokers lose power.
func TestAcknowledgedACLChangesSurviveCrashes(t *testing.T) {
	for seed := range sample.Of(20) {
		withRecoverableCluster(t, 3, func(t *testing.T, c *recoverableCluster) {
			const rounds = 10
			rng, errs := rand.New(rand.NewPCG(uint64(seed), 0)), make([]error, 2)
			var clients sync.WaitGroup
			for i := range errs {
				client := c.dial(1, 2, 3)
				clients.Go(func() {
					for n := 1; n <= rounds && errs[i] == nil; n++ {
						if errs[i] = client.CreateACLs(c.ctx, readerACL(fmt.Sprint(i, "-", n))); errs[i] == nil {
							errs[i] = client.DeleteACLs(c.ctx, readerACL(fmt.Sprint(i, "-", n-1)))
						}
					}
				})
			}
			for range 3 {
				time.Sleep(time.Duration(rng.IntN(5000)) * time.Microsecond)
				victim := samsa.BrokerID(1 + rng.IntN(3))
				c.crash(victim)
				c.start(victim)
			}
			clients.Wait()
			require.Equal(t, []error{nil, nil}, errs)
			for _, b := range c.brokers {
				require.Equal(t, []samsa.ACL{readerACL("0-10"), readerACL("1-10")}, permissionsOf(c.ctx, t, b.Client()).ACLs, "seed %d", seed)
			}
		})
	}
}

func TestACLChangeWaitsForASlowBrokerButNotForALostOne(t *testing.T) {
	withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		controller := c.Client().Cluster().Controller
		admin, slow := c.Broker(controller).Client(), controller%3+1
		c.Delay(controller, slow, 100*time.Millisecond)
		require.NoError(t, admin.EnforceACLs(ctx, true))
		policy, err := unexported.Client(c.Broker(slow).Client()).Policy(ctx)
		require.NoError(t, err)
		require.True(t, policy.Enforced())

		c.Isolate(slow)
		require.NoError(t, admin.EnforceACLs(ctx, false))
	})
}

func TestEnforceACLsDoesNotLockOutItsCaller(t *testing.T) {
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		admin, err := c.DialAs(ctx, "admin")
		require.NoError(t, err)
		err = admin.EnforceACLs(ctx, true)
		require.ErrorIs(t, err, samsa.ErrDenied)
		require.ErrorContains(t, err, "lock this client out: User:admin lacks the permission Alter on the cluster")
		require.Zero(t, permissionsOf(ctx, t, admin))

		storeSamplePermissions(ctx, t, admin)
		require.Equal(t, samplePermissions, permissionsOf(ctx, t, admin))
	})
}

func TestDialledClientFollowsThePolicyOnlyWhileItMayReadIt(t *testing.T) {
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		own := c.Broker(1).Client()
		client, err := c.DialAs(ctx, "admin")
		require.NoError(t, err)
		current := func() *acl.Policy {
			synctest.Wait()
			policy, err := unexported.Client(client).Policy(ctx)
			require.NoError(t, err)
			return policy
		}
		require.False(t, current().Enforced())
		storeSamplePermissions(ctx, t, own)
		require.Len(t, current().Entries(), 2)
		require.Same(t, current(), current())

		require.NoError(t, own.RemoveSuperUser(ctx, "admin"))
		_, err = client.Permissions(ctx)
		require.ErrorIs(t, err, samsa.ErrDenied)
		_, err = unexported.Client(client).Policy(ctx)
		require.ErrorIs(t, err, samsa.ErrDenied)
	})
}

func TestACLsSurviveALostQuorum(t *testing.T) {
	withRecoverableCluster(t, 3, func(t *testing.T, c *recoverableCluster) {
		storeSamplePermissions(c.ctx, t, c.brokers[1].Client())
		c.crash(1)
		c.destroy(2, 3)

		c.open(2)
		soon, cancel := context.WithTimeout(c.ctx, time.Second)
		defer cancel()
		_, err := unexported.Client(c.brokers[2].Client()).Policy(soon)
		require.ErrorContains(t, err, "does not know the ACLs", "an empty directory does not mean that all is allowed")
		c.destroy(2)

		c.recoverQuorum(1)
		require.Equal(t, samplePermissions, permissionsOf(c.ctx, t, c.start(1)))
		require.Equal(t, samplePermissions, permissionsOf(c.ctx, t, c.start(2)))
		require.ErrorIs(t, c.dial(2).CreateTopic(c.ctx, samsa.TopicConfig{Name: "rides"}), samsa.ErrDenied)
	})
}

// A riskyTransport reports, as package tcp can, that clients may pose as brokers.
type riskyTransport struct {
	transport.Transport
	accepted bool
}

type riskyNode struct {
	transport.Node
	accepted bool
}

func (t riskyTransport) Join(addr transport.Addr, h transport.Handler) (transport.Node, error) {
	n, err := t.Transport.Join(addr, h)
	return riskyNode{n, t.accepted}, err
}

func (n riskyNode) ImpersonationRisk() (string, bool) { return "no broker name", n.accepted }

func TestBrokerThatCannotEnforceACLsBlocksTheSwitchAndCannotReturn(t *testing.T) {
	withRecoverableCluster(t, 1, func(t *testing.T, c *recoverableCluster) {
		open := func(accepted bool) *samsa.Broker {
			b, err := samsa.Open(c.ctx, samsa.Config{
				ID: 2, Addr: "2", Voters: c.voters, Transport: riskyTransport{c.network, accepted}, FS: c.disk(2), Logger: slog.New(slog.NewTextHandler(&c.logs, nil)),
			})
			require.NoError(t, err)
			t.Cleanup(func() { b.Close() })
			return b
		}
		admin, b := c.brokers[1].Client(), open(false)
		require.NoError(t, b.Ready(c.ctx))
		err := admin.EnforceACLs(c.ctx, true)
		require.ErrorIs(t, err, samsa.ErrUnsupported)
		require.ErrorContains(t, err, "broker 2 cannot enforce ACLs: no broker name")
		require.NoError(t, b.Shutdown(c.ctx))
		require.NoError(t, admin.EnforceACLs(c.ctx, true))

		b = open(false)
		c.waitFor("broker 2 to stop", func() bool { return b.Err() != nil })
		require.ErrorContains(t, b.Err(), `the cluster enforces ACLs, and this broker cannot: no broker name; or run "samsa acl enforce off"`)
		b.Close()

		b = open(true)
		require.NoError(t, b.Ready(c.ctx))
		synctest.Wait()
		require.Contains(t, c.logs.String(), "ACLs can be bypassed")
		require.NoError(t, b.Shutdown(c.ctx))

		require.NoError(t, admin.EnforceACLs(c.ctx, false))
		require.NoError(t, open(false).Ready(c.ctx), "its own metadata still says that ACLs are enforced")
	})
}
