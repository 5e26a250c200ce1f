package requests

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
)

func routerOf(c *samsa.Client) *cluster.Router { return unexported.Router(c) }

// tenants lets alice and bank send and consume rides, and returns bank's client.
func (f *aclFixture) tenants() *samsa.Client {
	for _, name := range []string{"alice", "bank"} {
		require.NoError(f.t, f.root.Grant(f.ctx,
			samsa.Grant{Principal: name, May: samsa.MaySend, Name: "rides"}, samsa.Grant{Principal: name, May: samsa.MayConsume, Name: "rides", Group: "mail"}))
	}
	return f.dial("bank")
}

// inTransaction calls during with the open transaction of a client's generated ID, and returns the result of Do.
func (f *aclFixture) inTransaction(client *samsa.Client, during func(txn.Info)) error {
	transactor, err := client.NewTransactor(samsa.TransactorConfig{Timeout: 5 * time.Minute})
	require.NoError(f.t, err)
	return transactor.Do(f.ctx, func(tx *samsa.Tx) error {
		require.NoError(f.t, errors.Join(tx.Send(record("rides", "first")), tx.Flush()))
		open, err := routerOf(f.root).Transactions().List(f.ctx, txn.ListRequest{Unfinished: true})
		require.NoError(f.t, err)
		require.Len(f.t, open, 1)
		during(open[0])
		return tx.Send(record("rides", "second"))
	})
}

func (f *aclFixture) initID(client *samsa.Client, name string) partition.Code {
	resp, _ := routerOf(client).Transactions().InitTransactions(f.ctx, txn.InitRequest{Name: name, Owner: cluster.NewUUID(), TimeoutMs: 1000})
	return resp.Code
}

// requireForeign checks that alice can make no request with a transactional ID.
func (f *aclFixture) requireForeign(info txn.Info) {
	f.t.Helper()
	r := routerOf(f.alice)
	rides, err := r.Find(f.ctx, "rides")
	require.NoError(f.t, err)
	require.Equal(f.t, partition.Denied, f.initID(f.alice, info.Name))
	joined, _ := r.Transactions().JoinTransaction(f.ctx, txn.JoinRequest{Name: info.Name, Producer: info.Producer, Add: true, Participants: []txn.Participant{{Group: "mail"}}})
	require.Equal(f.t, partition.Denied, joined.Code)
	committed, _ := r.Transactions().CommitInTransaction(f.ctx, txn.CommitRequest{Name: info.Name, Producer: info.Producer, Add: true, Group: "mail"})
	require.Equal(f.t, partition.Denied, committed.Code)
	_, err = r.Transactions().EndTransaction(f.ctx, txn.EndRequest{Name: info.Name, Producer: info.Producer, Bump: true})
	require.ErrorContains(f.t, err, "which another principal has generated")
	require.ErrorIs(f.t, f.alice.AbortTransaction(f.ctx, info.Name), samsa.ErrDenied)

	var b log.Builder
	b.Identify(info.Producer.ID, info.Producer.Epoch, 1)
	b.SetTransactional()
	b.Append(time.Now().UnixMilli(), nil, []byte("forged"), nil)
	req := partition.ProduceRequest{ID: partition.ID{Topic: rides.ID}, Acks: partition.AcksAll, TimeoutMs: 5000, Transaction: info.Name, Join: true}
	produced, _ := r.Produce(f.ctx, req, b.Build())
	require.Equal(f.t, partition.Denied, produced.Code)
}

func TestGeneratedIDStaysWithItsPrincipalThroughFailoverAndRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newACLFixture(t, samsatest.Config{Brokers: 3})
		bank := f.tenants()
		require.NoError(t, f.root.EnforceACLs(f.ctx, false))
		require.NoError(t, f.inTransaction(bank, func(info txn.Info) {
			require.NoError(t, f.root.EnforceACLs(f.ctx, true))
			f.requireForeign(info)

			offsets, _ := routerOf(f.root).View.Topic(topics.Offsets)
			coordinator, err := f.Leader(f.ctx, topics.Offsets, group.PartitionOf(info.Name, len(offsets.Partitions)))
			require.NoError(t, err)
			require.NoError(t, f.Kill(coordinator))
			time.Sleep(10 * time.Second)
			f.requireForeign(info)

			require.NoError(t, f.Restart(f.ctx, coordinator))
			require.NoError(t, f.KillAll())
			for id := range samsa.BrokerID(3) {
				require.NoError(t, f.Restart(f.ctx, id+1))
			}
			time.Sleep(20 * time.Second)
			f.requireForeign(info)
		}))
	})
}

func TestGeneratedIDOfAnEmbeddedClientBelongsToNoTenant(t *testing.T) {
	withACLFixture(t, func(t *testing.T, f *aclFixture) {
		f.tenants()
		require.NoError(t, f.inTransaction(f.Broker(1).Client(), f.requireForeign))
	})
}

func TestDescribingAForeignIDNeedsDescribeOnTheCluster(t *testing.T) {
	withACLFixture(t, func(t *testing.T, f *aclFixture) {
		bank := f.tenants()
		require.NoError(t, f.inTransaction(bank, func(info txn.Info) {
			describe := func(c *samsa.Client) ([]txn.Info, error) {
				return routerOf(c).Transactions().List(f.ctx, txn.ListRequest{Name: info.Name})
			}
			require.ErrorIs(t, errorOf(describe(f.alice)), samsa.ErrDenied)
			f.grant(aclOn(samsa.ResourceCluster, samsa.ACLDescribe, ""))
			for _, c := range []*samsa.Client{bank, f.alice} {
				found, err := describe(c)
				require.NoError(t, err)
				require.Len(t, found, 1)
			}
			f.requireForeign(info)
		}))
	})
}

func TestOperatorAbortsAForeignTransaction(t *testing.T) {
	withACLFixture(t, func(t *testing.T, f *aclFixture) {
		f.grant(aclOn(samsa.ResourceCluster, samsa.ACLAlter, ""))
		err := f.inTransaction(f.tenants(), func(info txn.Info) { require.NoError(t, f.alice.AbortTransaction(f.ctx, info.Name)) })
		require.ErrorIs(t, err, samsa.ErrAborted)
	})
}

func TestAuthorizeAloneSeparatesGeneratedIDs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newACLFixture(t, samsatest.Config{Brokers: 1, Broker: samsa.Config{Authorize: func(r samsa.Request) error {
			if r.Operation == samsa.OpOperate && r.Peer.Name != "root" {
				return errors.New("not an operator")
			}
			return nil
		}}})
		require.NoError(t, f.root.EnforceACLs(f.ctx, false))
		require.NoError(t, f.inTransaction(f.dial("bank"), f.requireForeign))
	})
}

func TestTransactorReplacesAnExpiredIDThatAnotherPrincipalHasClaimed(t *testing.T) {
	withACLFixture(t, func(t *testing.T, f *aclFixture) {
		f.ctx = t.Context() // the test outlasts the fixture's timeout
		transactor := f.transactor(f.tenants(), "")
		send := func(tx *samsa.Tx) error { return tx.Send(record("rides", "v")) }
		require.NoError(t, transactor.Do(f.ctx, send))
		ids, err := routerOf(f.root).Transactions().List(f.ctx, txn.ListRequest{})
		require.NoError(t, err)
		time.Sleep(txn.RandomNameExpiry + time.Minute)
		require.Equal(t, partition.OK, f.initID(f.alice, ids[0].Name))
		require.NoError(t, transactor.Do(f.ctx, send))
	})
}

// A broker of release 0.4.0 stores no principal, like a broker that initializes an ID without a Home.
func TestUnclaimedIDKeepsWorkingAndIsClaimedAtItsNextInit(t *testing.T) {
	withACLFixture(t, func(t *testing.T, f *aclFixture) {
		bank := f.tenants()
		f.grant(aclOn(samsa.ResourceCluster, samsa.ACLDescribe, ""))
		req := txn.InitRequest{Name: txn.RandomNamePrefix + "old", Owner: cluster.NewUUID(), TimeoutMs: 60_000}
		first, err := routerOf(f.Broker(1).Client()).Transactions().InitTransactions(f.ctx, req)
		require.NoError(t, err)
		listed, err := routerOf(f.alice).Transactions().List(f.ctx, txn.ListRequest{})
		require.NoError(t, err)
		require.Empty(t, listed)

		req.Previous = first.Producer
		second, err := routerOf(bank).Transactions().InitTransactions(f.ctx, req)
		require.NoError(t, err)
		_, err = routerOf(bank).Transactions().JoinTransaction(f.ctx, txn.JoinRequest{Name: req.Name, Producer: second.Producer, Add: true, Participants: []txn.Participant{{Group: "mail"}}})
		require.NoError(t, err)
		f.requireForeign(txn.Info{Name: req.Name, Producer: second.Producer})
	})
}
