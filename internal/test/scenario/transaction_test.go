package scenario

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

// A transactionFixture is one broker with the topics "in", "a" and "b", and a dialled client whose
// calls a test can intercept.
type transactionFixture struct {
	*samsa.Client
	transport.Transport
	t         *testing.T
	ctx       context.Context
	brokerCfg samsa.Config
	broker    *samsa.Broker
	intercept atomic.Pointer[interceptor]
}

// An interceptor stands in for a call of the client. call performs it.
type interceptor func(ctx context.Context, f transport.Frame, call func() (transport.Frame, error)) (transport.Frame, error)

type interceptedNode struct {
	transport.Node
	fixture *transactionFixture
}

func (f *transactionFixture) Join(addr transport.Addr, h transport.Handler) (transport.Node, error) {
	n, err := f.Transport.Join(addr, h)
	return interceptedNode{n, f}, err
}

func (n interceptedNode) Call(ctx context.Context, to transport.Addr, f transport.Frame) (transport.Frame, error) {
	call := func() (transport.Frame, error) { return n.Node.Call(ctx, to, f) }
	if intercept := n.fixture.intercept.Load(); intercept != nil {
		return (*intercept)(ctx, f, call)
	}
	return call()
}

func withTransactions(t *testing.T, run func(*transactionFixture)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 24*time.Hour)
		defer cancel()
		f := &transactionFixture{Transport: transport.NewNetwork(), t: t, ctx: ctx}
		f.brokerCfg = samsa.Config{Addr: "a", Transport: f.Transport, FS: log.NewMemFS(), HeartbeatInterval: time.Minute, SessionTimeout: time.Hour}
		f.openBroker()
		var err error
		f.Client, err = samsa.Dial(ctx, samsa.DialConfig{Transport: f, Addrs: []string{"a"}})
		require.NoError(t, err)
		defer func() { require.NoError(t, errors.Join(f.Close(), f.broker.Close())) }()
		for _, name := range []string{"in", "a", "b"} {
			require.NoError(t, f.CreateTopic(ctx, samsa.TopicConfig{Name: name}))
		}
		run(f)
	})
}

func (f *transactionFixture) openBroker() {
	var err error
	f.broker, err = samsa.Open(f.ctx, f.brokerCfg)
	require.NoError(f.t, err)
}

// lose drops the requests of a kind or, with afterCall, their responses, until heal is called.
func (f *transactionFixture) lose(kind transport.Kind, afterCall bool) (heal func()) {
	var intercept interceptor = func(ctx context.Context, frame transport.Frame, call func() (transport.Frame, error)) (transport.Frame, error) {
		if frame.Kind != kind {
			return call()
		}
		if afterCall {
			_, _ = call()
		}
		<-ctx.Done()
		return transport.Frame{}, ctx.Err()
	}
	f.intercept.Store(&intercept)
	return func() { f.intercept.Store(nil) }
}

func (f *transactionFixture) transactor(cfg samsa.TransactorConfig) *samsa.Transactor {
	t, err := f.NewTransactor(cfg)
	require.NoError(f.t, err)
	return t
}

// consumer returns a member of group g, after writing the given values to the topic "in".
func (f *transactionFixture) consumer(values ...string) *samsa.Consumer {
	for _, v := range values {
		sendToPartition(f.ctx, f.t, f.broker.Client(), "in", 0, v)
	}
	c, err := f.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"in"}, Manual: true})
	require.NoError(f.t, err)
	return c
}

func (f *transactionFixture) poll(c *samsa.Consumer) string {
	recs, err := c.Poll(f.ctx, 1)
	require.NoError(f.t, err)
	return string(recs[0].Value)
}

// values returns the committed values of a topic, separated by spaces.
func (f *transactionFixture) values(topic string) string {
	var all []string
	for rec, err := range f.broker.Client().Topic(topic).Partition(0).Range(f.ctx, 0, -1) {
		require.NoError(f.t, err)
		all = append(all, string(rec.Value))
	}
	return strings.Join(all, " ")
}

func (f *transactionFixture) committed() samsa.Offset {
	info, err := f.broker.Client().Group("g").Info(f.ctx)
	require.NoError(f.t, err)
	return info.Partitions[0].Committed
}

func (f *transactionFixture) unfinished() []txn.Info {
	all, err := unexported.Router(f.broker.Client()).Transactions().List(f.ctx, txn.ListRequest{Unfinished: true})
	require.NoError(f.t, err)
	return all
}

// sendBoth returns a transaction that stores a value in the topics "a" and "b", and then calls the
// functions in then.
func sendBoth(value string, then ...func() error) func(*samsa.Tx) error {
	return func(tx *samsa.Tx) error {
		if err := errors.Join(tx.Send(samsa.Record{Topic: "a", Value: []byte(value)}, samsa.Record{Topic: "b", Value: []byte(value)}), tx.Flush()); err != nil {
			return err
		}
		for _, do := range then {
			if err := do(); err != nil {
				return err
			}
		}
		return nil
	}
}

var errChangedMind = errors.New("changed my mind")

func changeMind() error { return errChangedMind }

func TestTransactionIsVisibleEverywhereOrNowhere(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		began, tr := time.Now(), f.transactor(samsa.TransactorConfig{})
		require.NoError(f.t, tr.Do(f.ctx, sendBoth("1")))
		require.Same(f.t, errChangedMind, tr.Do(f.ctx, sendBoth("2", changeMind)))
		require.PanicsWithValue(f.t, "bug", func() { _ = tr.Do(f.ctx, sendBoth("3", func() error { panic("bug") })) })
		ctx, cancel := context.WithCancel(f.ctx)
		require.ErrorIs(f.t, tr.Do(ctx, sendBoth("4", func() error { cancel(); return nil })), context.Canceled)
		require.Empty(f.t, f.unfinished(), "Do returns when the markers are written")
		require.NoError(f.t, tr.Do(f.ctx, func(*samsa.Tx) error { return nil }))
		require.NoError(f.t, tr.Do(f.ctx, sendBoth("5")))
		require.Equal(f.t, "1 5", f.values("a"))
		require.Equal(f.t, "1 5", f.values("b"))
		require.Less(f.t, time.Since(began), time.Second, "nothing has waited for a timeout")
	})
}

func TestLargeTransactionKeepsItsOrder(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		tr := f.transactor(samsa.TransactorConfig{Producer: samsa.ProducerConfig{BatchBytes: 100, BufferBytes: 2000, Compression: samsa.Snappy}})
		var want []string
		for round, result := range []error{nil, errChangedMind, nil} {
			require.Equal(f.t, result, tr.Do(f.ctx, func(tx *samsa.Tx) error {
				for i := range 300 {
					value := fmt.Sprint(round, "-", i)
					if require.NoError(f.t, tx.Send(samsa.Record{Topic: "a", Value: []byte(value)})); result == nil {
						want = append(want, value)
					}
				}
				return result
			}))
		}
		require.Equal(f.t, strings.Join(want, " "), f.values("a"))
	})
}

func TestFailedRecordAbortsEvenIfItsErrorIsIgnored(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		tr := f.transactor(samsa.TransactorConfig{Timeout: time.Minute})
		for want, bad := range map[error]samsa.Record{samsa.ErrTooLarge: {Topic: "a", Value: make([]byte, 2<<20)}, samsa.ErrUnknownTopic: {Topic: "missing"}} {
			err := tr.Do(f.ctx, func(tx *samsa.Tx) error {
				_, _ = sendBoth("lost")(tx), tx.Send(bad)
				return nil
			})
			require.ErrorIs(f.t, err, want)
			require.NotErrorIs(f.t, err, samsa.ErrAborted, "a retry loop would never end")
		}

		heal := f.lose(protocol.Produce.Kind, true)
		err := tr.Do(f.ctx, sendBoth("lost"))
		require.ErrorIs(f.t, err, samsa.ErrAborted)
		require.NotErrorIs(f.t, err, samsa.ErrOutcomeUnknown)
		heal()
		require.NoError(f.t, tr.Do(f.ctx, sendBoth("kept")))
		require.Equal(f.t, "kept", f.values("a"))
	})
}

func TestNewOwnerFencesTheOldOne(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		old, next := f.transactor(samsa.TransactorConfig{ID: "job"}), f.transactor(samsa.TransactorConfig{ID: "job"})
		err := old.Do(f.ctx, sendBoth("old", func() error { return next.Init(f.ctx) }))
		require.ErrorIs(f.t, err, samsa.ErrFenced)
		require.NotErrorIs(f.t, err, samsa.ErrAborted)
		require.NoError(f.t, next.Do(f.ctx, sendBoth("next")))
		require.ErrorIs(f.t, old.Do(f.ctx, sendBoth("old")), samsa.ErrFenced)

		require.NoError(f.t, f.transactor(samsa.TransactorConfig{ID: "job"}).Do(f.ctx, sendBoth("third")))
		err = next.Do(f.ctx, sendBoth("next"))
		require.ErrorIs(f.t, err, samsa.ErrFenced)
		require.NotErrorIs(f.t, err, samsa.ErrAborted)
		require.Equal(f.t, "next third", f.values("a"))
	})
}

func TestSlowTransactionIsAbortedAndItsOwnerContinues(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		tr, dawdle := f.transactor(samsa.TransactorConfig{}), func() error { time.Sleep(11 * time.Second); return nil }
		for _, slow := range []func(*samsa.Tx) error{
			sendBoth("slow", dawdle),
			func(tx *samsa.Tx) error { return errors.Join(sendBoth("slow", dawdle)(tx), sendBoth("late")(tx)) },
		} {
			err := tr.Do(f.ctx, slow)
			require.ErrorIs(f.t, err, samsa.ErrAborted)
			require.ErrorContains(f.t, err, "TransactorConfig.Timeout (10s)")
		}
		require.NoError(f.t, tr.Do(f.ctx, sendBoth("quick")))
		require.Equal(f.t, "quick", f.values("a"))
	})
}

func TestTransactorOutlivesItsExpiredID(t *testing.T) {
	sample.SkipInPlainRun(t)
	withTransactions(t, func(f *transactionFixture) {
		tr := f.transactor(samsa.TransactorConfig{})
		require.NoError(f.t, tr.Do(f.ctx, sendBoth("1")))
		time.Sleep(txn.RandomNameExpiry + time.Minute)
		all, err := unexported.Router(f.Client).Transactions().List(f.ctx, txn.ListRequest{})
		require.NoError(f.t, err)
		require.Empty(f.t, all)
		require.NoError(f.t, tr.Do(f.ctx, sendBoth("2")))
		require.Equal(f.t, "1 2", f.values("a"))
	})
}

func TestShortLivedTransactorsShareAnID(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		run := func(timeout time.Duration, value string) error {
			tr := f.transactor(samsa.TransactorConfig{Timeout: timeout})
			return errors.Join(tr.Do(f.ctx, sendBoth(value)), tr.Close())
		}
		countIDs := func() int {
			all, err := unexported.Router(f.Client).Transactions().List(f.ctx, txn.ListRequest{})
			require.NoError(f.t, err)
			return len(all)
		}
		require.NoError(f.t, errors.Join(run(0, "1"), run(time.Minute, "2"), run(0, "3"), run(time.Minute, "4")))
		require.Equal(f.t, 2, countIDs(), "one for each timeout")

		heal := f.lose(protocol.EndTransaction.Kind, true)
		require.ErrorIs(f.t, run(0, "5"), samsa.ErrOutcomeUnknown)
		heal()
		require.NoError(f.t, run(0, "6"))
		require.Equal(f.t, 3, countIDs(), "an ID with a transaction in doubt is not reused")
		require.Equal(f.t, "1 2 3 4 5 6", f.values("a"))
	})
}

func TestTransactorRecoversIfAPartitionIsAheadOfTheCoordinator(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		tr, router := f.transactor(samsa.TransactorConfig{ID: "job"}), unexported.Router(f.broker.Client())
		require.NoError(f.t, tr.Do(f.ctx, sendBoth("1")))
		ids, err := router.Transactions().List(f.ctx, txn.ListRequest{})
		require.NoError(f.t, err)
		a, err := router.ResolvePartition(f.ctx, "a", 0)
		require.NoError(f.t, err)
		// As if an unclean election had made the coordinator forget a thousand transactions.
		require.NoError(f.t, router.Transactions().DeliverMarker(f.ctx, txn.Participant{Partition: a}, log.Marker{ProducerID: ids[0].Producer.ID, ProducerEpoch: 1000, Serial: 1000}))

		require.ErrorIs(f.t, tr.Do(f.ctx, sendBoth("2")), samsa.ErrAborted)
		require.NoError(f.t, tr.Do(f.ctx, sendBoth("3")))
		require.Equal(f.t, "1 3", f.values("a"))
	})
}

func TestTransactorRejectsMisuse(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		automatic, err := f.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"in"}})
		require.NoError(f.t, err)
		foreign, err := f.broker.Client().NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"in"}, Manual: true})
		require.NoError(f.t, err)
		taken := f.consumer()
		tr := f.transactor(samsa.TransactorConfig{Consumer: taken})
		for want, cfg := range map[string]samsa.TransactorConfig{
			"Timeout is 600h0m0s":           {Timeout: 600 * time.Hour},
			"Timeout is 30ns":               {Timeout: 30},
			"ID has 1025 bytes":             {ID: strings.Repeat("x", 1025)},
			"must have AcksAll":             {Producer: samsa.ProducerConfig{Acks: samsa.AcksLeader}},
			"ManualOffsets needs":           {ManualOffsets: true},
			"set ConsumerConfig.Manual":     {Consumer: automatic},
			"belongs to another Client":     {Consumer: foreign},
			"belongs to another Transactor": {Consumer: taken},
		} {
			_, err := f.NewTransactor(cfg)
			require.ErrorContains(f.t, err, want)
		}

		var kept *samsa.Tx
		require.NoError(f.t, tr.Do(f.ctx, func(tx *samsa.Tx) error {
			kept = tx
			err := tr.Do(f.ctx, sendBoth("nested"))
			require.ErrorIs(f.t, err, samsa.ErrInUse)
			require.ErrorContains(f.t, err, "do not nest Do")
			return sendBoth("outer")(tx)
		}))
		err = kept.Send(samsa.Record{Topic: "a"})
		require.ErrorIs(f.t, err, samsa.ErrClosed)
		require.ErrorContains(f.t, err, "the transaction has ended")
		require.ErrorContains(f.t, tr.Do(f.ctx, func(tx *samsa.Tx) error { return tx.CommitAt(samsa.Position{}) }), "ManualOffsets")
		go func() { _, _ = taken.Poll(f.ctx, 1) }()
		synctest.Wait()
		require.ErrorContains(f.t, tr.Do(f.ctx, sendBoth("racing")), "another goroutine is reading")
		require.NoError(f.t, tr.Close())
		require.ErrorIs(f.t, tr.Do(f.ctx, sendBoth("closed")), samsa.ErrClosed)
		require.Equal(f.t, "outer", f.values("a"))
	})
}

func TestTransactionCommitsOrRewindsItsConsumer(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		c := f.consumer("1", "2", "3", "4")
		tr := f.transactor(samsa.TransactorConfig{Consumer: c})
		require.Error(f.t, tr.Do(f.ctx, sendBoth(f.poll(c), changeMind)))
		require.NoError(f.t, tr.Do(f.ctx, sendBoth(f.poll(c))))
		require.EqualValues(f.t, 1, f.committed())

		f.poll(c)
		require.Error(f.t, tr.Do(f.ctx, sendBoth(f.poll(c), changeMind)), "two polls are rewound")
		for rec, err := range c.Records(f.ctx) {
			require.NoError(f.t, errors.Join(err, tr.Do(f.ctx, sendBoth(string(rec.Value)))))
			break // must not deliver the committed record again
		}
		require.NoError(f.t, tr.Close())
		require.ErrorIs(f.t, tr.Do(f.ctx, sendBoth(f.poll(c))), samsa.ErrClosed)

		tr = f.transactor(samsa.TransactorConfig{Consumer: c})
		require.NoError(f.t, tr.Do(f.ctx, func(tx *samsa.Tx) error { return sendBoth(f.poll(c))(tx) }))
		f.poll(c)
		require.NoError(f.t, tr.Do(f.ctx, func(*samsa.Tx) error { return nil }), "a record without output")
		require.Equal(f.t, "1 2 3", f.values("a"))
		require.EqualValues(f.t, 4, f.committed())
	})
}

func TestConsumerOfATransactorRejectsWhatWouldLoseOrRepeatRecords(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		c := f.consumer("1")
		tr := f.transactor(samsa.TransactorConfig{Consumer: c})
		polled := f.poll(c)
		require.ErrorContains(f.t, tr.Do(f.ctx, sendBoth(polled, func() error { return c.Commit(f.ctx) })), "belongs to a Transactor")
		require.ErrorContains(f.t, c.CommitAt(f.ctx), "belongs to a Transactor")
		for range 2 {
			err := tr.Do(f.ctx, sendBoth(polled))
			require.ErrorContains(f.t, err, "read from the Consumer before the next Do")
			require.NotErrorIs(f.t, err, samsa.ErrAborted)
		}
		for rec := range c.Records(f.ctx) {
			polled = string(rec.Value)
			break
		}
		require.ErrorContains(f.t, tr.Do(f.ctx, sendBoth(polled)), "a Records loop was left")
		require.NoError(f.t, tr.Do(f.ctx, sendBoth(f.poll(c))))
		require.Error(f.t, tr.Do(f.ctx, sendBoth("timer", changeMind)))
		require.NoError(f.t, tr.Do(f.ctx, sendBoth("timer")), "no record was taken back")
		require.Equal(f.t, "1 timer", f.values("a"))
	})
}

func TestPollsShrinkUntilTransactionsFinishInTime(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		c := f.consumer()
		require.NoError(f.t, f.transactor(samsa.TransactorConfig{}).Do(f.ctx, func(tx *samsa.Tx) error {
			return tx.Send(slices.Repeat([]samsa.Record{{Topic: "in"}}, 30)...)
		}))
		tr := f.transactor(samsa.TransactorConfig{Consumer: c})
		var sizes []int
		for _, work := range []time.Duration{3 * time.Second, 3 * time.Second, 3 * time.Second, 0, 0, 0, 0} {
			recs, err := c.Poll(f.ctx, 8)
			require.NoError(f.t, err)
			sizes = append(sizes, len(recs))
			_ = tr.Do(f.ctx, sendBoth("x", func() error { time.Sleep(work * time.Duration(len(recs))); return nil }))
		}
		require.Equal(f.t, []int{8, 4, 2, 2, 4, 8, 8}, sizes)
		require.EqualValues(f.t, 24, f.committed())
	})
}

func TestFailedTransactionKeepsItsDeadlineAndNamesItsCause(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		tr := f.transactor(samsa.TransactorConfig{})
		heal := f.lose(protocol.EndTransaction.Kind, false)
		ctx, cancel := context.WithTimeout(f.ctx, time.Second)
		defer cancel()
		began := time.Now()
		require.Error(f.t, tr.Do(ctx, sendBoth("1", changeMind)))
		require.Less(f.t, time.Since(began), 1200*time.Millisecond)
		heal()

		began = time.Now()
		var diskFull interceptor = func(_ context.Context, frame transport.Frame, call func() (transport.Frame, error)) (transport.Frame, error) {
			resp, err := call()
			if frame.Kind == protocol.Produce.Kind && time.Since(began) < 10*time.Second {
				resp = protocol.Produce.ResponseFrame(partition.ProduceResponse{Code: partition.DiskFull}, nil)
			} else if frame.Kind == protocol.Produce.Kind {
				resp = protocol.Produce.ResponseFrame(partition.ProduceResponse{Code: partition.TransactionAborted}, nil)
			}
			return resp, err
		}
		f.intercept.Store(&diskFull)
		err := tr.Do(f.ctx, sendBoth("2"))
		require.ErrorIs(f.t, err, samsa.ErrAborted)
		require.ErrorContains(f.t, err, "disk full")
		heal()
		require.NoError(f.t, tr.Do(f.ctx, sendBoth("3")))
		require.Equal(f.t, "3", f.values("a"))
	})
}

func TestManualOffsetsAreNeverRewound(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		c := f.consumer("1", "2")
		tr := f.transactor(samsa.TransactorConfig{Consumer: c, ManualOffsets: true})
		at := samsa.Position{Topic: "in", Offset: 1, Metadata: "m"}
		f.poll(c)
		require.Error(f.t, tr.Do(f.ctx, func(tx *samsa.Tx) error { return errors.Join(tx.CommitAt(at), errChangedMind) }))
		require.Equal(f.t, "2", f.poll(c))
		require.NoError(f.t, tr.Do(f.ctx, func(tx *samsa.Tx) error { return tx.CommitAt(at) }))
		got, err := c.Committed(f.ctx)
		require.NoError(f.t, err)
		require.Equal(f.t, []samsa.Position{at}, got)

		at.Partition = 1
		require.ErrorIs(f.t, tr.Do(f.ctx, func(tx *samsa.Tx) error { return tx.CommitAt(at) }), samsa.ErrNotAssigned)
	})
}

func TestPartitionLostAndRegainedAbortsTheTransaction(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		c := f.consumer("1")
		tr := f.transactor(samsa.TransactorConfig{Consumer: c})
		first := f.poll(c)
		heal := f.lose(protocol.GroupHeartbeat.Kind, false)
		time.Sleep(time.Minute)
		heal()
		err := tr.Do(f.ctx, sendBoth(first+f.poll(c)))
		require.ErrorIs(f.t, err, samsa.ErrAborted)
		require.ErrorIs(f.t, err, samsa.ErrNotAssigned)
		require.NoError(f.t, tr.Do(f.ctx, sendBoth(f.poll(c))))
		require.Equal(f.t, "1", f.values("a"))
	})
}

func TestUnknownOutcomeIsResolvedWithoutLossOrDuplicate(t *testing.T) {
	recoveries := map[string]func(*transactionFixture, *samsa.Transactor, *samsa.Consumer, bool) *samsa.Transactor{
		"next Do": func(_ *transactionFixture, tr *samsa.Transactor, _ *samsa.Consumer, _ bool) *samsa.Transactor {
			return tr
		},
		"Resolve": func(f *transactionFixture, tr *samsa.Transactor, _ *samsa.Consumer, arrived bool) *samsa.Transactor {
			for range 2 {
				err := tr.Resolve(f.ctx)
				require.Equal(f.t, []bool{arrived, !arrived}, []bool{err == nil, errors.Is(err, samsa.ErrAborted)})
			}
			return tr
		},
		"new transactor": func(f *transactionFixture, tr *samsa.Transactor, c *samsa.Consumer, _ bool) *samsa.Transactor {
			require.NoError(f.t, tr.Close())
			return f.transactor(samsa.TransactorConfig{Consumer: c})
		},
	}
	for name, resume := range recoveries {
		for _, arrived := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", commit arrived: ", arrived), func(t *testing.T) {
				withTransactions(t, func(f *transactionFixture) {
					c := f.consumer("1", "2", "3")
					tr := f.transactor(samsa.TransactorConfig{Consumer: c})
					heal := f.lose(protocol.EndTransaction.Kind, arrived)
					require.ErrorIs(f.t, tr.Do(f.ctx, sendBoth(f.poll(c))), samsa.ErrOutcomeUnknown)
					require.ErrorIs(f.t, tr.Do(f.ctx, sendBoth(f.poll(c))), samsa.ErrAborted, "while the outcome is unknown")
					heal()
					for tr = resume(f, tr, c, arrived); f.committed() < 3; {
						if err := tr.Do(f.ctx, sendBoth(f.poll(c))); err != nil {
							require.ErrorIs(f.t, err, samsa.ErrAborted)
						}
					}
					require.Equal(f.t, "1 2 3", f.values("a"))
				})
			})
		}
	}
}

func TestRefusalToTellTheOutcomeIsNotTransient(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		tr := f.transactor(samsa.TransactorConfig{})
		heal := f.lose(protocol.EndTransaction.Kind, true)
		require.ErrorIs(f.t, tr.Do(f.ctx, sendBoth("1")), samsa.ErrOutcomeUnknown)
		heal()
		require.NoError(f.t, f.broker.Close())
		f.brokerCfg.Authorize = func(samsa.Request) error { return errors.New("no longer allowed") }
		f.openBroker()
		err := tr.Do(f.ctx, sendBoth("2"))
		require.ErrorIs(f.t, err, samsa.ErrDenied)
		require.NotErrorIs(f.t, err, samsa.ErrAborted, "a retry loop would spin")
		require.NotErrorIs(f.t, err, samsa.ErrOutcomeUnknown, "this transaction has not begun")
	})
}

func TestClosingAbortsARunningTransaction(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		tr := f.transactor(samsa.TransactorConfig{Timeout: time.Minute})
		require.Error(f.t, tr.Do(f.ctx, sendBoth("lost", f.Close)))
		time.Sleep(time.Millisecond)
		require.Empty(f.t, f.unfinished())
		require.Empty(f.t, f.values("a"))
	})
}

func TestRestartAbortsTheTransactionsOfTheBrokersOwnClient(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		router, began := unexported.Router(f.broker.Client()), time.Now()
		own, err := f.broker.Client().NewTransactor(samsa.TransactorConfig{Timeout: time.Hour})
		require.NoError(f.t, err)
		err = f.transactor(samsa.TransactorConfig{Timeout: time.Hour}).Do(f.ctx, sendBoth("remote", func() error {
			require.Error(f.t, own.Do(f.ctx, sendBoth("own", func() error {
				router.Close() // as in a crash, it cannot abort
				return errChangedMind
			})))
			require.NoError(f.t, f.broker.Close())
			f.openBroker()
			return nil
		}))
		require.NoError(f.t, err)
		require.Equal(f.t, "remote", f.values("a"))
		require.Less(f.t, time.Since(began), time.Minute)
	})
}

func TestTransactionSurvivesTheDeletionOfOneOfItsTopics(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		require.NoError(f.t, f.transactor(samsa.TransactorConfig{}).Do(f.ctx, sendBoth("1", func() error { return f.DeleteTopic(f.ctx, "b") })))
		require.Empty(f.t, f.unfinished())
		require.Equal(f.t, "1", f.values("a"))
	})
}
