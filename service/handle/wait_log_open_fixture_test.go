package handle

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/internal/backlog"
)

var ordersPartition = samsa.TopicPartition{Topic: "orders"}

// An openerFixture has the opener of a runner whose loops do not run, in virtual time. Its consumer owns
// ordersPartition, and has read all ten records of it. The partition has an empty wait log.
type openerFixture struct {
	*testing.T
	*waitLogOpener
	assignment *assignment
	cluster    *samsatest.Cluster
	log        *waitLog
	sourceID   [16]byte

	denyWrites    atomic.Bool
	groupRequests atomic.Int32

	outputMu sync.Mutex
	output   strings.Builder // of the logger
}

func withOpener(t *testing.T, test func(*openerFixture)) {
	synctest.Test(t, func(t *testing.T) {
		f, ctx := &openerFixture{T: t}, t.Context()
		cfg, err := Config{Group: "mail", Topics: []string{"orders"}, Logger: slog.New(slog.NewTextHandler(f, nil))}.withDefaults()
		require.NoError(t, err)
		f.cluster, err = samsatest.New(ctx, samsatest.Config{Brokers: 1, Broker: samsa.Config{Authorize: f.authorize}})
		require.NoError(t, err)
		defer f.cluster.Close()

		m := &member{cfg: cfg, client: f.cluster.Client(), tickers: newTickers(time.Second), handlerCtx: ctx}
		m.handover = newHandoverGuard(m.client, cfg, describe(ctx, cfg, nil))
		m.readCtx, m.abort = context.WithCancelCause(ctx)
		producer, err := newWaitLogProducer(m.client)
		require.NoError(t, err)
		f.assignment = newRunner(m, resources{waitLogProducer: producer}).assignment
		f.waitLogOpener = f.assignment.opener
		defer f.assignment.close()

		require.NoError(t, f.client.CreateTopic(ctx, samsa.TopicConfig{Name: "orders"}))
		f.cluster.Seed(t, "orders", make([]samsatest.Record, 10)...)
		f.createLog()
		source, err := f.log.router.ResolvePartition(ctx, "orders", 0)
		require.NoError(t, err)
		f.sourceID = source.Topic
		f.newConsumer("mail")
		require.Len(t, f.poll(), 10)
		require.Empty(t, f.poll())
		test(f)
	})
}

func (f *openerFixture) authorize(r samsa.Request) error {
	if r.Operation == samsa.OpJoin {
		f.groupRequests.Add(1)
	}
	if r.Operation == samsa.OpWrite && f.denyWrites.Load() {
		return errors.New("not allowed")
	}
	return nil
}

// newConsumer gives the runner a consumer that owns nothing until it is polled.
func (f *openerFixture) newConsumer(group string) {
	var err error
	f.consumer, err = f.client.NewConsumer(samsa.ConsumerConfig{Group: group, Topics: f.cfg.Topics, Manual: true})
	require.NoError(f, err)
}

// poll returns the records that the consumer delivers within a second.
func (f *openerFixture) poll() []samsa.Record {
	ctx, cancel := context.WithTimeout(f.Context(), time.Second)
	defer cancel()
	recs, err := f.consumer.Poll(ctx, 10)
	if ctx.Err() == nil {
		require.NoError(f, err)
	}
	return recs
}

func (f *openerFixture) createLog() {
	var err error
	f.log, err = f.createWaitLog(f.Context(), ordersPartition)
	require.NoError(f, err)
	f.log.producer, err = newWaitLogProducer(f.client) // that of the previous owner
	require.NoError(f, err)
}

func (f *openerFixture) deleteLog() {
	require.NoError(f, f.client.DeleteTopic(f.Context(), f.log.topic))
}

func (f *openerFixture) store(entries ...samsa.Record) {
	_, err := f.log.append(f.Context(), entries)
	require.NoError(f, err)
}

// job returns a job of the previous owner that waits for an hour.
func (f *openerFixture) job(source samsa.Offset) *backlog.Payload {
	return &backlog.Payload{
		Owner: 1, Source: source, TopicID: f.sourceID, RetryAt: time.Now().Add(time.Hour).UnixMilli(),
	}
}

// previousCommit stores record 0 as a job. It returns the commit of an owner that has finished
// records 1 to 4, and has record 5 in memory.
func (f *openerFixture) previousCommit() samsa.Position {
	f.store(f.job(0).Entry())
	budget, checkpoint := backlog.NewBudget(), backlog.Checkpoint{Log: backlog.Fingerprint(f.log.id.Topic), Owner: 1}
	index := backlog.NewReplay(0, backlog.Takeover{}, budget).Index(checkpoint, backlog.Policy{}, budget)
	index.Add(0, 0, f.job(0))
	w := window.New(ordersPosition(5), f.cfg.Attempts)
	w.Attach(index, f.sourceID)
	w.Take(time.Now(), 5, 0, new(window.Item))
	return w.Position(time.Now())
}

func ordersPosition(offset samsa.Offset) samsa.Position {
	return samsa.Position{TopicPartition: ordersPartition, Offset: offset, Epoch: -1}
}

// assign adds the partition as if the consumer had found the given commit.
func (f *openerFixture) assign(commit samsa.Position) *partitionState {
	if commit.Offset >= 0 {
		require.NoError(f, f.consumer.Seek(ordersPartition, commit.Offset))
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.assignment.addPartition(commit)
}

// takeOver assigns the partition, and waits for the first attempt to restore it.
func (f *openerFixture) takeOver(commit samsa.Position) *partitionState {
	s := f.assign(commit)
	f.mu.Lock()
	f.beginRestore(s)
	f.mu.Unlock()
	synctest.Sleep(waitLogRetryDelay / 2)
	return s
}

func (f *openerFixture) drop() { f.assignment.onLost([]samsa.TopicPartition{ordersPartition}) }

// requirePartition checks the phase of a partition, and the next offset that the consumer reads.
func (f *openerFixture) requirePartition(s *partitionState, want phase, next samsa.Offset) {
	f.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	require.Equal(f, want, s.phase)
	require.Equal(f, want == replaying, s.dispatch.paused, "paused")
	require.Equal(f, next, f.consumer.Processed()[0].Offset)
}

func (f *openerFixture) committed() window.Commit {
	positions, err := f.consumer.Committed(f.Context())
	require.NoError(f, err)
	return window.ParseCommit(positions[0])
}

// open replays the wait log for the commit that a partition was assigned with.
func (f *openerFixture) open(s *partitionState) *openedWaitLog {
	opened, err := f.openWaitLog(s, f.log, s.wait.takeover)
	require.NoError(f, err)
	return opened
}

func (f *openerFixture) Write(line []byte) (int, error) {
	f.outputMu.Lock()
	defer f.outputMu.Unlock()
	return f.output.Write(line)
}

// requireLogged checks that exactly one line for each pattern has been logged since the last call.
func (f *openerFixture) requireLogged(patterns ...string) {
	f.Helper()
	f.outputMu.Lock()
	defer f.outputMu.Unlock()
	lines := strings.FieldsFunc(f.output.String(), func(r rune) bool { return r == '\n' })
	f.output.Reset()
	require.Len(f, lines, len(patterns))
	for i, pattern := range patterns {
		require.Regexp(f, pattern, lines[i])
	}
}
