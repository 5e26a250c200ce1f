package scenario

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/transport"
)

// sendUnjoined is like sendBoth, but does not call Flush, which would join the partitions.
func sendUnjoined(value string, then func() error) func(*samsa.Tx) error {
	return func(tx *samsa.Tx) error {
		err := tx.Send(samsa.Record{Topic: "a", Value: []byte(value)}, samsa.Record{Topic: "b", Value: []byte(value)})
		time.Sleep(txn.JoinDelay / 10)
		return errors.Join(err, then())
	}
}

func succeed() error { return nil }

// requireReadableWithin checks that no transaction blocks the readers of the topics "a" and "b" for longer.
func (f *transactionFixture) requireReadableWithin(limit time.Duration, want string) {
	f.t.Helper()
	began := time.Now()
	require.Equal(f.t, []string{want, want}, []string{f.values("a"), f.values("b")})
	require.LessOrEqual(f.t, time.Since(began), limit)
}

func TestShortTransactionSendsNoJoin(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		var joins atomic.Int64
		var count interceptor = func(_ context.Context, frame transport.Frame, call func() (transport.Frame, error)) (transport.Frame, error) {
			if frame.Kind == protocol.JoinTransaction.Kind {
				joins.Add(1)
			}
			return call()
		}
		f.intercept.Store(&count)
		transactor := f.transactor(samsa.TransactorConfig{})
		requireUnknown := func() error {
			require.Empty(f.t, f.unfinished())
			return nil
		}
		require.NoError(f.t, transactor.Do(f.ctx, sendUnjoined("1", requireUnknown)))
		require.ErrorIs(f.t, transactor.Do(f.ctx, sendUnjoined("2", changeMind)), errChangedMind)
		f.requireReadableWithin(0, "1")
		time.Sleep(time.Minute)
		require.Zero(f.t, joins.Load())

		require.NoError(f.t, transactor.Do(f.ctx, sendUnjoined("3", func() error {
			time.Sleep(txn.JoinDelay)
			require.Len(f.t, f.unfinished()[0].Participants, 2)
			time.Sleep(time.Second)
			return nil
		})))
		require.EqualValues(f.t, 1, joins.Load())
		f.requireReadableWithin(0, "1 3")

		require.NoError(f.t, transactor.Do(f.ctx, func(tx *samsa.Tx) error { return errors.Join(sendBoth("4")(tx), tx.Flush()) }))
		require.EqualValues(f.t, 2, joins.Load(), "only the first Flush joins")
	})
}

func TestUnjoinedTransactionBlocksReadersOnlyBriefly(t *testing.T) {
	const timeout = 5 * time.Second
	for name, c := range map[string]struct {
		limit time.Duration
		event func(*transactionFixture)
	}{
		"its owner is cut off": {timeout + txn.UnjoinedCheckInterval, func(*transactionFixture) {}},
		"its epoch rises": {2 * txn.UnjoinedCheckInterval, func(f *transactionFixture) {
			router := unexported.Router(f.broker.Client())
			ids, err := router.Transactions().List(f.ctx, txn.ListRequest{})
			require.NoError(f.t, err)
			_, err = router.Transactions().EndTransaction(f.ctx, txn.EndRequest{Name: ids[0].Name, Producer: ids[0].Producer, Bump: true})
			require.NoError(f.t, err)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withTransactions(t, func(f *transactionFixture) {
				heal := f.lose(protocol.JoinTransaction.Kind, false)
				err := f.transactor(samsa.TransactorConfig{Timeout: timeout}).Do(f.ctx, sendUnjoined("1", func() error {
					c.event(f)
					f.requireReadableWithin(c.limit, "")
					heal()
					return nil
				}))
				require.ErrorIs(f.t, err, samsa.ErrAborted)
				f.requireReadableWithin(0, "")
			})
		})
	}
}

func TestInitEndsTheYoungestTransactionOfANamedID(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		require.ErrorIs(f.t, f.transactor(samsa.TransactorConfig{ID: "t"}).Do(f.ctx, sendUnjoined("1", func() error {
			require.NoError(f.t, f.transactor(samsa.TransactorConfig{ID: "t"}).Init(f.ctx))
			f.requireReadableWithin(0, "")
			return nil
		})), samsa.ErrFenced)
	})
}

func TestTransactionCommitsAlthoughItsJoinsAreLost(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		f.lose(protocol.JoinTransaction.Kind, false)
		require.NoError(f.t, f.transactor(samsa.TransactorConfig{}).Do(f.ctx, sendUnjoined("1", func() error {
			time.Sleep(5 * time.Second)
			return nil
		})))
		f.requireReadableWithin(0, "1")
	})
}

func TestRepeatedCommitNamesThePartitionsToo(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		consumer := f.consumer("x")
		transactor := f.transactor(samsa.TransactorConfig{Consumer: consumer})
		f.poll(consumer)
		heal := f.lose(protocol.EndTransaction.Kind, false)
		ctx, cancel := context.WithTimeout(f.ctx, txn.JoinDelay/2)
		defer cancel()
		require.ErrorIs(f.t, transactor.Do(ctx, sendUnjoined("1", succeed)), samsa.ErrOutcomeUnknown)
		heal()
		require.NoError(f.t, transactor.Resolve(f.ctx))
		f.requireReadableWithin(0, "1")
		require.EqualValues(f.t, 1, f.committed())
	})
}

func TestRestartAbortsAnUnjoinedTransactionOfTheBrokersOwnClient(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		router := unexported.Router(f.broker.Client())
		transactor, err := f.broker.Client().NewTransactor(samsa.TransactorConfig{Timeout: time.Hour})
		require.NoError(f.t, err)
		require.Error(f.t, transactor.Do(f.ctx, sendUnjoined("1", func() error {
			router.Close() // as in a crash, it cannot abort
			return errChangedMind
		})))
		require.NoError(f.t, f.broker.Close())
		f.openBroker()
		f.requireReadableWithin(3*txn.UnjoinedCheckInterval, "")
	})
}

func TestTransactionWithLimitedPermissionsEndsPromptly(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		var deniesB atomic.Bool
		require.NoError(f.t, f.broker.Close())
		f.brokerCfg.Authorize = func(r samsa.Request) error {
			if deniesB.Load() && r.Topic == "b" && r.Operation == samsa.OpWrite {
				return errChangedMind
			}
			return nil
		}
		f.openBroker()
		transactor := f.transactor(samsa.TransactorConfig{Timeout: time.Minute})
		require.NoError(f.t, transactor.Do(f.ctx, sendBoth("1")))

		require.ErrorIs(f.t, transactor.Do(f.ctx, sendUnjoined("revoked", func() error {
			deniesB.Store(true)
			return nil
		})), samsa.ErrDenied)
		f.requireReadableWithin(2*txn.UnjoinedCheckInterval, "1")

		require.ErrorIs(f.t, transactor.Do(f.ctx, sendUnjoined("denied", succeed)), samsa.ErrDenied)
		f.requireReadableWithin(0, "1")

		deniesB.Store(false)
		require.NoError(f.t, transactor.Do(f.ctx, sendUnjoined("2", func() error { return f.broker.Client().DeleteTopic(f.ctx, "b") })))
		require.Equal(f.t, "1 2", f.values("a"))
	})
}

func TestGeneratedIDSharesThePartitionOfItsGroup(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		consumer := f.consumer("x")
		f.poll(consumer)
		require.NoError(f.t, f.transactor(samsa.TransactorConfig{Consumer: consumer}).Do(f.ctx, func(*samsa.Tx) error { return nil }))
		ids, err := unexported.Router(f.Client).Transactions().ListIn(f.ctx, txn.ListRequest{Partition: group.PartitionOf("g", topics.OffsetsPartitions)})
		require.NoError(f.t, err)
		require.Len(f.t, ids, 1)
		require.EqualValues(f.t, 1, f.committed())
	})
}
