package kafka

import (
	"errors"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// withTenants runs test with a broker's own listener, and with a dialled one. The Kafka client and bank may both
// use topic "a" and all generated IDs.
func withTenants(t *testing.T, test func(t *testing.T, f *wireFixture, bank *samsa.Client)) {
	for _, dialled := range []bool{false, true} {
		withWireFixture(t, 3, func(t *testing.T, f *wireFixture) {
			f.enforce(onTransaction(acl.Write, acl.Wildcard), onTopic(acl.All, "a"), onGroup(acl.Read, "g"))
			require.NoError(t, f.Broker(1).Client().Grant(t.Context(), samsa.Grant{Principal: "bank", May: samsa.MaySend, Name: "a"}))
			if dialled {
				gateway, err := f.DialAs(t.Context(), "gateway")
				require.NoError(t, err)
				f.connect(Config{Client: gateway}, memoryBudgetBytes)
			}
			bank, err := f.DialAs(t.Context(), "bank")
			require.NoError(t, err)
			test(t, f, bank)
		})
	}
}

func TestKafkaClientCannotUseAForeignGeneratedID(t *testing.T) {
	withTenants(t, func(t *testing.T, f *wireFixture, bank *samsa.Client) {
		transactor, err := bank.NewTransactor(samsa.TransactorConfig{Timeout: 10 * time.Minute})
		require.NoError(t, err)
		var p testProducer
		open := func(tx *samsa.Tx) {
			require.NoError(t, errors.Join(tx.Send(samsa.Record{Topic: "a"}), tx.Flush()))
			all, err := unexported.Router(f.Broker(1).Client()).Transactions().List(t.Context(), txn.ListRequest{})
			require.NoError(t, err)
			p = testProducer{all[0].Producer, all[0].Name}
		}
		require.NoError(t, transactor.Do(t.Context(), func(tx *samsa.Tx) error {
			open(tx)
			f.expect(p.describe(), errcode.TransactionalIDAuthFailed)
			f.enforce(onCluster(acl.Describe))
			for _, req := range []kmsg.Request{p.init(), p.addPartition(), p.addOffsets(), p.produce(), p.commitOffset(5), p.commit(5)} {
				f.expect(req, errcode.TransactionalIDAuthFailed)
			}
			require.Equal(t, "Ongoing", f.stateOf(p))
			return nil
		}))

		f.enforce(onCluster(acl.Alter))
		require.Error(t, transactor.Do(t.Context(), func(tx *samsa.Tx) error {
			open(tx)
			f.expect(p.init())
			return nil
		}), "an operator can end it")
	})
}

func TestGeneratedIDOfAKafkaClientBelongsToItsLogin(t *testing.T) {
	withTenants(t, func(t *testing.T, f *wireFixture, bank *samsa.Client) {
		p := f.initProducer(txn.RandomNamePrefix + "x")
		f.expect(p.produce())
		resp, _ := unexported.Router(bank).Transactions().InitTransactions(t.Context(), txn.InitRequest{Name: p.name, Owner: cluster.NewUUID(), TimeoutMs: 1000})
		require.Equal(t, partition.Denied, resp.Code)
		f.connect(Config{}, memoryBudgetBytes)
		require.Equal(t, "Ongoing", f.stateOf(p))
		f.expect(p.commitOffset(5))
		f.expect(p.commit(5))
	})
}

func TestOwnerCheckIsRetriableWithoutACoordinator(t *testing.T) {
	withWireFixture(t, 3, func(t *testing.T, f *wireFixture) {
		f.enforce(onTransaction(acl.Write, acl.Wildcard), onTopic(acl.Write, "a"))
		p := f.initProducer(txn.RandomNamePrefix + "x")
		require.NoError(t, errors.Join(f.Kill(f.leader%3+1), f.Kill((f.leader+1)%3+1)))
		time.Sleep(time.Minute)
		f.expect(p.produce(), errcode.NotEnoughReplicas)
		f.expect(p.commit(5), errcode.CoordinatorNotAvailable)
	})
}
