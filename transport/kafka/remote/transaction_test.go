package remote

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/test/realkafka"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/transport"
)

// transactionCases must pass both on kfake and on a real Kafka. The first one gets producer ID 0 there.
var transactionCases = []struct {
	name string
	run  func(*transactionTest)
}{
	{"atomicity", (*transactionTest).testAtomicity},
	{"readers", (*transactionTest).testReaders},
	{"timeout", (*transactionTest).testTimeout},
	{"fencing", (*transactionTest).testFencing},
	{"takeover", (*transactionTest).testTakeoverFromBusyOwner},
	{"operator", (*transactionTest).testOperatorAborts},
	{"lost-commit", (*transactionTest).testLostCommit},
	{"pending", (*transactionTest).testPendingOffsets},
	{"stale-member", (*transactionTest).testStaleMember},
	{"pipeline", (*transactionTest).testPipeline},
	{"handlers", (*transactionTest).testHandlers},
	{"state", (*transactionTest).testState},
	{"copy", (*transactionTest).testCopy},
}

func TestTransactionsOnKafka(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	defer cancel()
	addrs := realkafka.Start(ctx, t, realkafka.Config{Properties: []string{
		"transaction.abort.timed.out.transaction.cleanup.interval.ms=100",
		"group.consumer.heartbeat.interval.ms=100", "group.consumer.min.heartbeat.interval.ms=100",
	}}).Addrs()
	for _, c := range transactionCases {
		t.Run(c.name, func(t *testing.T) {
			c.run(newTransactionTest(ctx, t, c.name, addrs, func() *Kafka { return &Kafka{AcceptWeaker: true} }))
		})
	}
}

func TestTransactionsOnFakeBroker(t *testing.T) {
	for _, c := range transactionCases {
		t.Run(c.name, func(t *testing.T) { onFakeBroker(t, func(x *transactionTest, _ *virtualKafka) { c.run(x) }) })
	}
}

func onFakeBroker(t *testing.T, run func(*transactionTest, *virtualKafka)) {
	inVirtualTime(t, 3, func(ctx context.Context, t *testing.T, kafka *virtualKafka) {
		x := newTransactionTest(ctx, t, "orders", kafka.ListenAddrs(), func() *Kafka { return kafka.transport() })
		x.fake = true
		run(x, kafka)
	})
}

// A transactionTest has the topics name and input, with two partitions each. name also serves as the
// transactional ID and the group.
type transactionTest struct {
	*testing.T
	ctx         context.Context
	name, input string
	addrs       []string
	transport   func() *Kafka
	client      *samsa.Client
	fake        bool
}

func newTransactionTest(ctx context.Context, t *testing.T, name string, addrs []string, tr func() *Kafka) *transactionTest {
	x := &transactionTest{T: t, ctx: ctx, name: name, input: name + "-input", addrs: addrs, transport: tr}
	x.client = x.dial(nil)
	for _, topic := range []string{x.name, x.input} {
		require.NoError(t, x.client.CreateTopic(ctx, samsa.TopicConfig{Name: topic, Partitions: 2}))
	}
	return x
}

// An interceptor runs in place of a request, which it may perform by calling send.
type interceptor func(f transport.Frame, send func() (transport.Frame, error)) (transport.Frame, error)

type interceptedTransport struct {
	transport.Transport
	transport.Node
	intercept interceptor
}

func (i interceptedTransport) Join(addr transport.Addr, h transport.Handler) (_ transport.Node, err error) {
	i.Node, err = i.Transport.Join(addr, h)
	return i, err
}

func (i interceptedTransport) Call(ctx context.Context, to transport.Addr, f transport.Frame) (transport.Frame, error) {
	if i.intercept == nil {
		return i.Node.Call(ctx, to, f)
	}
	return i.intercept(f, func() (transport.Frame, error) { return i.Node.Call(ctx, to, f) })
}

func (x *transactionTest) dial(intercept interceptor) *samsa.Client {
	client, err := samsa.Dial(x.ctx, samsa.DialConfig{Addrs: x.addrs, Transport: interceptedTransport{Transport: x.transport(), intercept: intercept}})
	require.NoError(x, err)
	x.Cleanup(func() { require.NoError(x, client.Close()) })
	return client
}

// samsaWith starts a Samsa broker with a topic that is like those of the test.
func (x *transactionTest) samsaWith(topic string) *samsa.Client {
	client := openSamsaBroker(x.T, samsa.Config{}).Client()
	require.NoError(x, client.CreateTopic(x.ctx, samsa.TopicConfig{Name: topic, Partitions: 2, KeyHash: samsa.Murmur2}))
	return client
}

func (x *transactionTest) transactor(c *samsa.Client, cfg samsa.TransactorConfig) *samsa.Transactor {
	cfg.Producer.Partitioner = samsa.Manual
	if cfg.Timeout == 0 {
		cfg.Timeout = 10 * time.Minute
	}
	t, err := c.NewTransactor(cfg)
	require.NoError(x, err)
	return t
}

func (x *transactionTest) consumer(c *samsa.Client) *samsa.Consumer {
	consumer, err := c.NewConsumer(samsa.ConsumerConfig{Group: x.name, Topics: []string{x.input}, Manual: true})
	require.NoError(x, err)
	return consumer
}

// store writes a value to both partitions, and waits until Kafka has it.
func (x *transactionTest) store(tx *samsa.Tx, value string) error {
	if err := tx.Send(samsa.Record{Topic: x.name, Value: []byte(value)}, samsa.Record{Topic: x.name, Partition: 1, Value: []byte(value)}); err != nil {
		return err
	}
	return tx.Flush()
}

// write runs a transaction that stores a value, and then calls the functions.
func (x *transactionTest) write(t *samsa.Transactor, value string, then ...func(*samsa.Tx) error) error {
	return t.Do(x.ctx, func(tx *samsa.Tx) error {
		err := x.store(tx, value)
		for i := 0; err == nil && i < len(then); i++ {
			err = then[i](tx)
		}
		return err
	})
}

func (x *transactionTest) values(c *samsa.Client, p samsa.PartitionID) (values []string) {
	for rec, err := range c.Topic(x.name).Partition(p).Range(x.ctx, 0, -1) {
		require.NoError(x, err)
		values = append(values, string(rec.Value))
	}
	return values
}

func (x *transactionTest) requireValues(want ...string) {
	x.Helper()
	require.Equal(x, want, x.values(x.client, 0))
	require.Equal(x, want, x.values(x.client, 1))
}

// unfinished returns the transactions that write to the test's topic.
func (x *transactionTest) unfinished() []samsa.TransactionInfo {
	all, err := x.client.Transactions(x.ctx)
	require.NoError(x, err)
	return slices.DeleteFunc(all, func(t samsa.TransactionInfo) bool {
		return len(t.Partitions) > 0 && t.Partitions[0].Topic != x.name
	})
}

func (x *transactionTest) awaitTimeout(*samsa.Tx) error {
	eventually(x.ctx, x.T, "the timeout", func() bool { return len(x.unfinished()) == 0 })
	return nil
}

func (x *transactionTest) lag() (lag int64) {
	info, err := x.client.Group(x.name).Info(x.ctx)
	require.NoError(x, err)
	for _, p := range info.Partitions {
		lag += int64(p.Lag)
	}
	return lag
}

var errRollback = errors.New("roll back")

func rollBack(*samsa.Tx) error { return errRollback }

func (x *transactionTest) testAtomicity() {
	t := x.transactor(x.client, samsa.TransactorConfig{Producer: samsa.ProducerConfig{BatchBytes: 1}})
	require.NoError(x, x.write(t, "a"))
	info, err := x.client.Topic(x.name).Partition(1).Info(x.ctx)
	require.NoError(x, err)
	require.EqualValues(x, 2, info.Stable, "the transaction is visible when Do returns")
	require.Equal(x, errRollback, x.write(t, "b", rollBack))
	want := []string{"a"}
	require.NoError(x, t.Do(x.ctx, func(tx *samsa.Tx) error {
		for i := range 20 { // pipelined batches, with the same sequence numbers in both partitions
			want = append(want, fmt.Sprint(i))
			require.NoError(x, tx.Send(samsa.Record{Topic: x.name, Value: fmt.Append(nil, i)}, samsa.Record{Topic: x.name, Partition: 1, Value: fmt.Append(nil, i)}))
		}
		return nil
	}))
	err = x.write(t, "c", func(tx *samsa.Tx) error { return tx.Send(samsa.Record{Topic: x.name, Value: make([]byte, 2<<20)}) })
	require.ErrorIs(x, err, samsa.ErrTooLarge)
	require.NotErrorIs(x, err, samsa.ErrAborted)
	require.NoError(x, x.write(t, "d"))
	x.requireValues(append(want, "d")...)
}

func (x *transactionTest) testReaders() {
	t, part := x.transactor(x.client, samsa.TransactorConfig{}), x.client.Topic(x.name).Partition(0)
	require.NoError(x, x.write(t, "committed"))
	require.NoError(x, x.client.Group(x.name).Commit(x.ctx,
		samsa.Position{Topic: x.name, Offset: 1},
		samsa.Position{Topic: x.name, Partition: 1, Offset: 1}))
	require.Zero(x, x.lag(), "a marker is no lag")
	require.Equal(x, errRollback, x.write(t, "aborted", rollBack))
	require.Zero(x, x.lag(), "nor is an aborted record")

	require.NoError(x, x.write(t, "open", func(*samsa.Tx) error {
		info, err := part.Info(x.ctx)
		require.NoError(x, err)
		require.Equal(x, []samsa.Offset{4, 5}, []samsa.Offset{info.Stable, info.HighWatermark})
		require.EqualValues(x, 2, x.lag())

		router := unexported.Router(x.client)
		id, err := router.ResolvePartition(x.ctx, x.name, 0)
		require.NoError(x, err)
		raw, err := router.Info(x.ctx, info.Leader, partition.InfoRequest{ID: id, Transactions: true})
		require.NoError(x, err)
		require.Len(x, raw.Open, 1)
		require.EqualValues(x, 4, raw.Open[0].First)

		short, cancel := context.WithTimeout(x.ctx, 300*time.Millisecond)
		defer cancel()
		require.ErrorIs(x, firstError(part.Range(short, 2, -1)), context.DeadlineExceeded, "Range waits for the verdict")

		all, err := x.client.NewConsumer(samsa.ConsumerConfig{Partitions: []samsa.TopicPartition{{Topic: x.name}}, ReadUncommitted: true})
		require.NoError(x, err)
		for _, want := range []string{"committed", "aborted", "open"} {
			recs, err := all.Poll(x.ctx, 1)
			require.NoError(x, err)
			require.Equal(x, want, string(recs[0].Value))
		}
		return all.Close()
	}))
	x.requireValues("committed", "open")
}

// Kafka's refusal depends on the request that follows the timeout.
func (x *transactionTest) testTimeout() {
	sendValues(x.ctx, x.T, x.client, x.input, "in")
	consumer := x.consumer(x.client)
	late := func(tx *samsa.Tx) error { return x.store(tx, "late") }
	commitOffset := func(tx *samsa.Tx) error {
		return tx.CommitAt(samsa.Position{Topic: x.input, Offset: 1})
	}
	require.NoError(x, errorOf(consumer.Poll(x.ctx, 1)))
	var want []string
	for _, id := range []string{x.name, ""} {
		t := x.transactor(x.client, samsa.TransactorConfig{ID: id, Timeout: time.Second, Consumer: consumer, ManualOffsets: true})
		requests := []func(*samsa.Tx) error{func(*samsa.Tx) error { return nil }, commitOffset, late}
		if x.fake && id != "" { // kfake opens a transaction for the batch that it refuses, which looks like a new owner's
			requests = requests[:2]
		}
		for _, next := range requests {
			err := x.write(t, "expired", x.awaitTimeout, next)
			require.ErrorIs(x, err, samsa.ErrAborted)
			require.NotErrorIs(x, err, samsa.ErrFenced)
			for err != nil { // on a busy machine, this one may time out too
				require.ErrorIs(x, err, samsa.ErrAborted)
				err = x.write(t, "next")
			}
			want = append(want, "next")
		}
		require.NoError(x, t.Close())
	}
	x.requireValues(want...)
}

func (x *transactionTest) testFencing() {
	owner := func() *samsa.Transactor { return x.transactor(x.client, samsa.TransactorConfig{ID: x.name}) }
	first, second, third, fourth := owner(), owner(), owner(), owner()
	require.NoError(x, x.write(first, "first"))
	require.NoError(x, x.write(second, "second", func(*samsa.Tx) error {
		require.ErrorIs(x, x.write(first, "idle zombie"), samsa.ErrFenced)
		return nil
	}), "a zombie does not disturb the owner")
	err := x.write(second, "open zombie", func(*samsa.Tx) error { return errors.Join(third.Init(x.ctx), x.write(third, "third")) })
	require.ErrorIs(x, err, samsa.ErrFenced)
	require.NotErrorIs(x, err, samsa.ErrAborted)
	require.NoError(x, fourth.Init(x.ctx))
	require.ErrorIs(x, x.write(third, "zombie of the previous epoch"), samsa.ErrFenced)
	x.requireValues("first", "second", "third")
}

// Kafka first aborts the open transaction, which its owner cannot tell from a timeout.
func (x *transactionTest) testTakeoverFromBusyOwner() {
	old, began, ended := x.transactor(x.client, samsa.TransactorConfig{ID: x.name}), make(chan struct{}), make(chan error)
	go func() {
		signal := sync.OnceFunc(func() { close(began) })
		var err error
		for err == nil || errors.Is(err, samsa.ErrAborted) {
			err = x.write(old, "old", func(*samsa.Tx) error {
				signal()
				time.Sleep(20 * time.Millisecond)
				return nil
			})
		}
		ended <- err
	}()
	<-began
	next := x.transactor(x.dial(nil), samsa.TransactorConfig{ID: x.name})
	require.NoError(x, x.write(next, "new"))
	require.ErrorIs(x, <-ended, samsa.ErrFenced)
	values := x.values(x.client, 0)
	require.Equal(x, "new", values[len(values)-1])
	x.requireValues(values...)
}

func (x *transactionTest) testOperatorAborts() {
	require.ErrorIs(x, x.client.AbortTransaction(x.ctx, x.name), samsa.ErrNoOpenTransaction)
	t := x.transactor(x.client, samsa.TransactorConfig{ID: x.name})
	err := x.write(t, "stuck", func(*samsa.Tx) error {
		open := x.unfinished()
		require.Len(x, open, 1)
		require.Equal(x, samsa.TransactionInfo{
			ID: x.name, Status: "open", Timeout: 10 * time.Minute, Partitions: []samsa.TopicPartition{{Topic: x.name}, {Topic: x.name, Partition: 1}},
			Age: open[0].Age, ProducerID: open[0].ProducerID,
		}, open[0])
		require.NoError(x, x.client.AbortTransaction(x.ctx, x.name))
		x.requireValues()
		return nil
	})
	require.ErrorIs(x, err, samsa.ErrAborted)
	require.NoError(x, x.write(t, "next"))
	require.ErrorIs(x, x.client.AbortTransaction(x.ctx, x.name), samsa.ErrNoOpenTransaction)
	x.requireValues("next")
}

func (x *transactionTest) testLostCommit() {
	var instead func(send func() (transport.Frame, error)) // runs in place of the next End, whose response is lost
	client := x.dial(func(f transport.Frame, send func() (transport.Frame, error)) (transport.Frame, error) {
		if f.Kind != protocol.EndTransaction.Kind || instead == nil {
			return send()
		}
		instead(send)
		instead = nil
		return transport.Frame{}, transport.ErrBroken
	})
	t := x.transactor(client, samsa.TransactorConfig{ID: x.name})
	instead = func(send func() (transport.Frame, error)) { require.NoError(x, errorOf(send())) }
	require.NoError(x, x.write(t, "lost response"))

	instead = func(func() (transport.Frame, error)) { require.NoError(x, x.client.AbortTransaction(x.ctx, x.name)) }
	err := x.write(t, "lost request")
	require.ErrorIs(x, err, samsa.ErrAborted)
	require.NotErrorIs(x, err, samsa.ErrOutcomeUnknown)

	instead = func(send func() (transport.Frame, error)) {
		require.NoError(x, errorOf(send()))
		require.NoError(x, x.transactor(x.client, samsa.TransactorConfig{ID: x.name}).Init(x.ctx))
	}
	err = x.write(t, "forgotten")
	require.ErrorIs(x, err, samsa.ErrOutcomeUnknown)
	require.NotErrorIs(x, err, samsa.ErrAborted)
	require.ErrorIs(x, x.write(t, "zombie"), samsa.ErrFenced)
	x.requireValues("lost response", "forgotten")
}

func (x *transactionTest) testPendingOffsets() {
	sendValues(x.ctx, x.T, x.client, x.input, "a", "b")
	var first, second *samsa.Consumer
	client := x.dial(func(f transport.Frame, send func() (transport.Frame, error)) (transport.Frame, error) {
		if f.Kind != protocol.EndTransaction.Kind || second != nil {
			return send()
		}
		require.EqualValues(x, 2, x.lag(), "Group.Info does not wait")
		require.NoError(x, first.Close())
		require.ErrorContains(x, Copy(x.ctx, x.client, x.samsaWith(x.input), x.input, x.name), "unfinished transaction")
		second = x.consumer(x.client)
		short, cancel := context.WithTimeout(x.ctx, time.Second)
		defer cancel()
		require.ErrorIs(x, errorOf(second.Poll(short, 1)), context.DeadlineExceeded, "the next member waits")
		return send()
	})
	require.NoError(x, client.Group(x.name).Commit(x.ctx, samsa.Position{Topic: x.input}))
	first = x.consumer(client)
	t := x.transactor(client, samsa.TransactorConfig{Consumer: first, Producer: samsa.ProducerConfig{DeliveryTimeout: time.Minute}})
	require.NoError(x, errorOf(first.Poll(x.ctx, 1)))
	require.NoError(x, x.write(t, "out"))
	recs, err := second.Poll(x.ctx, 1)
	require.NoError(x, err)
	require.Equal(x, "b", string(recs[0].Value))
}

// A commit is delayed until its member has given a partition to another one, or has left.
func (x *transactionTest) testStaleMember() {
	var delay func(txn.CommitRequest)
	client := x.dial(func(f transport.Frame, send func() (transport.Frame, error)) (transport.Frame, error) {
		if req, err := protocol.CommitInTransaction.DecodeRequest(f.Head); f.Kind == protocol.CommitInTransaction.Kind && err == nil && delay != nil {
			wait := delay
			delay = nil
			wait(req)
		}
		return send()
	})
	x.feed(2)
	first := x.consumer(client)
	t := x.transactor(client, samsa.TransactorConfig{Consumer: first})
	require.NoError(x, errors.Join(errorOf(first.Poll(x.ctx, 1)), errorOf(first.Poll(x.ctx, 1))))
	delay = func(req txn.CommitRequest) {
		assert.Len(x, req.Partitions, 2)
		polling, stop := context.WithCancel(x.ctx)
		var poll sync.WaitGroup
		poll.Go(func() { _, _ = first.Poll(polling, 1) }) // lets go of the revoked partition
		assert.NoError(x, errorOf(x.consumer(x.client).Poll(x.ctx, 1)))
		stop()
		poll.Wait()
	}
	require.ErrorIs(x, x.write(t, "revoked"), samsa.ErrAborted)

	require.NoError(x, errorOf(first.Poll(x.ctx, 1)))
	delay = func(req txn.CommitRequest) { assert.NoError(x, x.client.Group(x.name).Evict(x.ctx, req.Member)) }
	require.ErrorIs(x, x.write(t, "evicted"), samsa.ErrAborted)
	x.requireValues()

	resp, err := unexported.Router(client).Transactions().CommitInTransaction(x.ctx, txn.CommitRequest{Name: x.name, Group: "empty", MemberEpoch: offsets.NoMember})
	require.NoError(x, err)
	require.Equal(x, partition.UnknownMember, resp.Code)
}

// feed sends the numbers below n to the input, alternating between its partitions, and returns them
// by partition.
func (x *transactionTest) feed(n int) (sent [2][]string) {
	p, err := x.client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(x, err)
	var recs []samsa.Record
	for i := range n {
		recs = append(recs, samsa.Record{Topic: x.input, Partition: samsa.PartitionID(i % 2), Value: fmt.Append(nil, i)})
		sent[i%2] = append(sent[i%2], fmt.Sprint(i))
	}
	require.NoError(x, errors.Join(errorOf(p.SendAll(x.ctx, recs)), p.Close()))
	return sent
}

// loseResponses drops some responses to the requests of transactions.
func loseResponses(f transport.Frame, send func() (transport.Frame, error)) (transport.Frame, error) {
	resp, err := send()
	if (f.Kind == protocol.Produce.Kind || slices.Contains(transactionRequestKinds, f.Kind)) && rand.N(8) == 0 {
		return transport.Frame{}, transport.ErrBroken
	}
	return resp, err
}

// Workers that come and go copy the input, while responses are lost and transactions fail.
func (x *transactionTest) testPipeline() {
	const records = 600
	want := x.feed(records)
	ctx, cancel := context.WithCancel(x.ctx)
	defer cancel()
	var copied atomic.Int64
	work := func(client *samsa.Client) {
		consumer := x.consumer(client)
		defer consumer.Close()
		t := x.transactor(client, samsa.TransactorConfig{Consumer: consumer})
		defer t.Close()
		for range 5 + rand.N(20) {
			recs, err := consumer.Poll(ctx, 5)
			if err != nil {
				assert.Error(x, ctx.Err(), err)
				return
			}
			err = t.Do(x.ctx, func(tx *samsa.Tx) error {
				for _, rec := range recs {
					_ = tx.Send(samsa.Record{Topic: x.name, Partition: rec.Partition, Value: rec.Value}) // Do returns the error
				}
				if time.Sleep(rand.N(50 * time.Millisecond)); rand.N(10) == 0 {
					return errRollback
				}
				return nil
			})
			if err == nil && copied.Add(int64(len(recs))) >= records {
				cancel()
			} else if err != nil && !errors.Is(err, errRollback) {
				assert.ErrorIs(x, err, samsa.ErrAborted)
			}
		}
	}
	var workers sync.WaitGroup
	for range 3 {
		client := x.dial(loseResponses)
		workers.Go(func() {
			for ctx.Err() == nil {
				work(client)
			}
		})
	}
	workers.Wait()
	require.Equal(x, want, [2][]string{x.values(x.client, 0), x.values(x.client, 1)})
	require.Zero(x, x.lag())
}

// Handlers that come and go copy the input, while responses are lost and attempts fail.
func (x *transactionTest) testHandlers() {
	const records = 400
	want := x.feed(records)
	ctx, cancel := context.WithCancel(x.ctx)
	var workers sync.WaitGroup
	defer workers.Wait()
	defer cancel()
	cfg := handle.Config{Group: x.name, Topics: []string{x.input}, Rate: 50}
	for range 2 {
		client := x.dial(loseResponses)
		workers.Go(func() {
			for ctx.Err() == nil {
				shift, stop := context.WithCancel(ctx)
				var calls atomic.Int32
				assert.NoError(x, handle.Run(shift, client, cfg, func(ctx context.Context, rec samsa.Record) error {
					if calls.Add(1) == 70 {
						stop()
					}
					if err := handle.Send(ctx, samsa.Record{Topic: x.name, Value: rec.Value}); err != nil || rand.N(20) > 0 {
						return err
					}
					return handle.Later(time.Millisecond, nil)
				}))
				stop()
			}
		})
	}
	output := func() []string { return append(x.values(x.client, 0), x.values(x.client, 1)...) }
	eventually(x.ctx, x.T, "the output", func() bool { return len(output()) >= records && x.lag() == 0 })
	cancel()
	workers.Wait()
	require.ElementsMatch(x, append(want[0], want[1]...), output())
}

func (x *transactionTest) testCopy() {
	fill := func(c *samsa.Client) {
		t := x.transactor(c, samsa.TransactorConfig{})
		require.NoError(x, x.write(t, "a"))
		require.Equal(x, errRollback, x.write(t, "b", rollBack))
		require.NoError(x, x.write(t, "c"))
		require.Equal(x, errRollback, x.write(t, "d", rollBack))
		require.NoError(x, c.Group(x.name).Commit(x.ctx, samsa.Position{Topic: x.name, Offset: 1}))
	}
	check := func(from, to *samsa.Client) {
		require.NoError(x, Copy(x.ctx, from, to, x.name, x.name))
		require.Equal(x, []string{"a", "c"}, x.values(to, 0))
		require.Equal(x, []string{"a", "c"}, x.values(to, 1))
		info, err := to.Group(x.name).Info(x.ctx)
		require.NoError(x, err)
		require.EqualValues(x, 1, info.Partitions[0].Committed)
	}
	local := x.samsaWith(x.name)
	fill(x.client)
	check(x.client, local)

	x.name += "-back"
	local = x.samsaWith(x.name)
	require.NoError(x, x.client.CreateTopic(x.ctx, samsa.TopicConfig{Name: x.name, Partitions: 2}))
	fill(local)
	check(local, x.client)
}
