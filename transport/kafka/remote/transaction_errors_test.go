package remote

import (
	"context"
	"testing"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/log/batchheader"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// failEndTxn makes the next EndTxn requests fail with the given errors, without any effect.
func failEndTxn(kafka *virtualKafka, errs ...*kerr.Error) {
	kafka.ControlKey(kmsg.EndTxn.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		if len(errs) == 0 {
			return nil, nil, false
		}
		kafka.KeepControl()
		resp := r.ResponseKind().(*kmsg.EndTxnResponse)
		resp.ErrorCode, errs = errs[0].Code, errs[1:]
		return resp, nil, true
	})
}

func TestOwnerIsNotFencedByAmbiguousRefusal(t *testing.T) {
	for name, errs := range map[string][]*kerr.Error{
		"commit after a timeout":   {kerr.ProducerFenced},
		"abort before the markers": {kerr.InvalidTxnState, kerr.ProducerFenced},
	} {
		t.Run(name, func(t *testing.T) {
			onFakeBroker(t, func(x *transactionTest, kafka *virtualKafka) {
				owner := x.transactor(x.client, samsa.TransactorConfig{ID: x.name})
				failEndTxn(kafka, errs...)
				err := x.write(owner, "first")
				require.NotErrorIs(x, err, samsa.ErrFenced)
				require.NoError(x, x.write(owner, "second"))
				if err == nil {
					x.requireValues("first", "second")
				} else {
					x.requireValues("second")
				}
			})
		})
	}
}

// Kafka may respond with these errors after it has stored the verdict.
func TestCommitStaysInDoubtAfterRetriableError(t *testing.T) {
	for _, e := range []*kerr.Error{kerr.CoordinatorLoadInProgress, kerr.ConcurrentTransactions, kerr.CoordinatorNotAvailable, kerr.UnknownServerError} {
		onFakeBroker(t, func(x *transactionTest, kafka *virtualKafka) {
			kafka.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.EndTxn}, Err: e, Count: -1})
			require.ErrorIs(x, x.write(x.transactor(x.client, samsa.TransactorConfig{}), "a"), samsa.ErrOutcomeUnknown, e.Message)
		})
	}
}

func TestMayOwnRecognizesLaterOwners(t *testing.T) {
	id := txn.Identity{ID: 7, Epoch: 4}
	state := func(producer int64, epoch int16, phase txn.Phase, verdict txn.Verdict) txn.Info {
		return txn.Info{Producer: txn.Identity{ID: producer, Epoch: epoch}, Phase: phase, Verdict: verdict}
	}
	require.True(t, mayOwn(id, state(7, 4, txn.Decided, txn.Committed)), "the previous transaction is completing")
	require.True(t, mayOwn(id, state(7, 5, txn.Idle, txn.Aborted)), "a timeout")
	require.False(t, mayOwn(id, state(7, 5, txn.Idle, txn.Unknown)), "a new owner")
	require.False(t, mayOwn(id, state(7, 5, txn.Open, txn.Unknown)), "its first transaction")
	require.False(t, mayOwn(id, state(7, 6, txn.Decided, txn.Aborted)), "the end of that")
	require.False(t, mayOwn(id, state(8, 4, txn.Decided, txn.Committed)), "another producer ID")
	require.True(t, mayOwn(txn.Identity{ID: 8}, state(7, 32767, txn.Decided, txn.Committed)), "the last transaction of the old ID is completing")
}

func TestProducerIDZeroHasAnAlias(t *testing.T) {
	alias := toIdentity(0, 0)
	require.NotZero(t, alias.ID)
	id, _ := fromIdentity(alias)
	require.Zero(t, id)
	original := newBatch(0, alias.ID, batchheader.AttrTransactional)
	sent := withKafkaProducerID(original)
	require.NoError(t, sent.Check())
	require.Zero(t, sent.ProducerID())
	require.Equal(t, alias.ID, original.ProducerID(), "the producer may send its batch again")
}

func TestTransactionsFailAtOnceIfKafkaRefusesThem(t *testing.T) {
	initError := func(x *transactionTest, c *samsa.Client) error {
		ctx, cancel := context.WithTimeout(x.ctx, txn.MaxWait)
		defer cancel()
		return x.transactor(c, samsa.TransactorConfig{}).Init(ctx)
	}
	onFakeBroker(t, func(x *transactionTest, kafka *virtualKafka) {
		versions := kversion.Stable()
		versions.SetMaxKeyVersion(kmsg.EndTxn.Int16(), 4)
		err := initError(x, kafka.dial(kgo.MaxVersions(versions)))
		require.ErrorIs(x, err, samsa.ErrUnsupported)
		require.ErrorContains(x, err, "kgo.MaxVersions")

		kafka.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.FindCoordinator}, Err: kerr.TransactionalIDAuthorizationFailed})
		require.ErrorIs(x, initError(x, x.client), samsa.ErrDenied)

		kafka.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.InitProducerID}, Err: kerr.InvalidTransactionTimeout})
		require.ErrorContains(x, initError(x, x.client), "transaction.max.timeout.ms")

		admin, err := kgo.NewClient(kgo.SeedBrokers(kafka.ListenAddrs()...), kafka.dialer)
		require.NoError(x, err)
		defer admin.Close()
		downgrade := kmsg.NewPtrUpdateFeaturesRequest()
		downgrade.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: "transaction.version", MaxVersionLevel: 1, UpgradeType: 2}}
		require.NoError(x, errorOf(downgrade.RequestWith(x.ctx, admin)))
		err = initError(x, x.client)
		require.ErrorIs(x, err, samsa.ErrUnsupported)
		require.ErrorContains(x, err, "transaction.version 2")
	})
}
