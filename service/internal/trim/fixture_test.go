package trim

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/samsatest"
)

const jobs = "jobs"

var (
	public  = Target{Topic: jobs, Groups: []string{"work"}, Public: true}
	private = Target{Topic: jobs, Groups: []string{"work"}}
)

// A fixture is a cluster whose topic "jobs" has ten records in one partition.
type fixture struct {
	*samsatest.Cluster
	t       *testing.T
	admin   *samsa.Client // exempt from authorize
	trimmer *Trimmer

	mu        sync.Mutex
	authorize func(samsa.Request) error
	stalls    []Stall
	requests  atomic.Int64
}

func withFixture(t *testing.T, target Target, run func(f *fixture)) { withBrokers(t, 1, target, run) }

func withBrokers(t *testing.T, brokers int, target Target, run func(f *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{t: t}
		f.Cluster = samsatest.SetupConfig(t, samsatest.Config{Brokers: brokers, Logger: slog.New(slog.DiscardHandler), Broker: samsa.Config{Authorize: f.check}})
		f.admin = f.Broker(1).Client()
		f.create(jobs)
		f.trimmer = New(f.Client(), f.report, target)
		run(f)
	})
}

func (f *fixture) check(r samsa.Request) error {
	f.requests.Add(1)
	f.mu.Lock()
	authorize := f.authorize
	f.mu.Unlock()
	if authorize == nil {
		return nil
	}
	return authorize(r)
}

// onRequest makes the brokers call authorize for the requests of dialled clients, such as the trimmer's.
func (f *fixture) onRequest(authorize func(samsa.Request) error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.authorize = authorize
}

func (f *fixture) deny(matches func(samsa.Request) bool) {
	f.onRequest(func(r samsa.Request) error {
		if matches(r) {
			return errors.New("not in this test")
		}
		return nil
	})
}

func isDeletion(r samsa.Request) bool { return r.Operation == samsa.OpDelete }

func (f *fixture) report(s Stall) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.stalls = append(f.stalls, s)
}

func (f *fixture) reported() []Stall {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.stalls)
}

func (f *fixture) must(err error) {
	f.t.Helper()
	require.NoError(f.t, err)
}

func (f *fixture) create(topic string) {
	f.must(f.admin.CreateTopic(f.t.Context(), samsa.TopicConfig{Name: topic, Partitions: 1, Replicas: min(2, len(f.Brokers())), MinISR: 1, Retention: -1}))
	f.send(topic, 0, 10)
}

// sync shows the changes of admin to the dialled client.
func (f *fixture) sync() { f.must(unexported.Router(f.Client()).Sync(f.t.Context())) }

func (f *fixture) send(topic string, p samsa.PartitionID, n int) {
	f.sync()
	producer, err := f.Client().NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	f.must(err)
	for range n {
		_, err := producer.Send(f.t.Context(), samsa.Record{Topic: topic, Partition: p, Key: []byte("k"), Value: []byte("v")})
		f.must(err)
	}
	f.must(producer.Close())
}

func at(offset samsa.Offset) samsa.Position {
	return samsa.Position{Topic: jobs, Offset: offset, Epoch: -1}
}

func (f *fixture) commit(group string, positions ...samsa.Position) {
	f.t.Helper()
	f.must(f.Client().Group(group).Commit(f.t.Context(), positions...))
}

func (f *fixture) step() need {
	f.sync()
	return f.trimmer.step(f.t.Context())
}

// run starts the trimmer's loop.
func (f *fixture) run() {
	f.Go(f.t, func(ctx context.Context) error {
		f.trimmer.Run(ctx)
		return nil
	})
	synctest.Wait()
}

func (f *fixture) requireStart(want ...samsa.Offset) {
	f.t.Helper()
	info, err := f.Client().Topic(jobs).Info(f.t.Context())
	f.must(err)
	var starts []samsa.Offset
	for _, p := range info.Partitions {
		starts = append(starts, p.Start)
	}
	require.Equal(f.t, want, starts)
}

// requireTrimmedTo runs enough rounds for any deletion, and checks the start of each partition.
func (f *fixture) requireTrimmedTo(want ...samsa.Offset) {
	f.t.Helper()
	for range 3 {
		f.step()
	}
	f.requireStart(want...)
}

func (f *fixture) requestsDuring(d time.Duration) int64 {
	before := f.requests.Load()
	time.Sleep(d)
	return f.requests.Load() - before
}

// join starts a member that reads, and commits nothing.
func (f *fixture) join(group, topic string) *samsa.Consumer {
	consumer, err := f.admin.NewConsumer(samsa.ConsumerConfig{Group: group, Topics: []string{topic}, Manual: true})
	f.must(err)
	f.t.Cleanup(func() { consumer.Close() })
	_, err = consumer.Poll(f.t.Context(), 1)
	f.must(err)
	return consumer
}

// inOpenTransaction calls during while a transaction that has done work is open. That commits afterwards.
func (f *fixture) inOpenTransaction(cfg samsa.TransactorConfig, work func(*samsa.Tx) error, during func()) {
	transactor, err := f.admin.NewTransactor(cfg)
	f.must(err)
	defer transactor.Close()
	f.must(transactor.Do(f.t.Context(), func(tx *samsa.Tx) error {
		f.must(work(tx))
		f.must(tx.Flush())
		during()
		return nil
	}))
}

func sendOne(tx *samsa.Tx) error { return tx.Send(samsa.Record{Topic: jobs, Value: []byte("v")}) }

// replaceRecords appends five records, calls before, and then replaces them with ten others in an unclean election.
// before gets the position behind the five records. The cluster must have five brokers.
func (f *fixture) replaceRecords(before func(samsa.Position)) {
	ctx := f.t.Context()
	info, err := f.Client().Topic(jobs).Partition(0).Info(ctx)
	f.must(err)
	follower := info.Replicas[1-slices.Index(info.Replicas, info.Leader)]
	f.must(f.Kill(follower))
	f.send(jobs, 0, 5)
	time.Sleep(20 * time.Second)
	info, err = f.Client().Topic(jobs).Partition(0).Info(ctx)
	f.must(err)
	position := at(15)
	position.Epoch = info.Epoch
	before(position)
	f.must(f.Kill(info.Leader))
	f.must(f.Restart(ctx, follower))
	time.Sleep(20 * time.Second)
	_, err = f.Client().ElectUnclean(ctx, jobs, 0, follower)
	f.must(err)
	f.must(f.Restart(ctx, info.Leader))
	f.send(jobs, 0, 10)
	time.Sleep(20 * time.Second)
}
