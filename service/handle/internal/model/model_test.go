package model

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/transport"
)

const (
	keys           = 12
	rounds         = 16 // each has new records and one fault
	inputsPerRound = 30
)

// An input describes how the handlers treat a record. Its number is the record's value.
type input struct {
	key       []byte
	outputs   int       // records that each attempt sends
	failUntil time.Time // earlier attempts fail
	waitUntil time.Time // earlier attempts return Later
	scheduled bool
	dead      bool // every attempt returns Permanent
	rejected  bool // the first attempt returns Permanent, unless there is state
	attempted bool
}

// A call is one call of a handler. Its number is in each record of its output.
type call struct {
	outputs   int
	succeeded bool
}

type model struct {
	*cluster
	seed    uint64
	rand    *rand.Rand // for the records and faults; only the test's goroutine uses it
	running [3]*member
	calm    atomic.Bool // the faults have ended

	hasState  bool
	fillsDisk bool

	mu     sync.Mutex // guards the fields below
	inputs []input
	calls  []call
	sink   *orderedSink // nil unless the members run ordered batches
}

func TestModel(t *testing.T) {
	sample.Seeds(t, 0, sample.Of(20), func(t *testing.T, seed uint64) {
		withCluster(t, 3, func(c *cluster) { (&model{cluster: c, seed: seed, rand: rand.New(rand.NewPCG(seed, 0))}).run() })
	})
}

func TestFullDiskModel(t *testing.T) {
	sample.Seeds(t, 0, sample.Of(20), func(t *testing.T, seed uint64) {
		withCluster(t, 3, func(c *cluster) {
			m := &model{cluster: c, seed: seed, rand: rand.New(rand.NewPCG(seed, 0)), hasState: seed%2 == 1, fillsDisk: true}
			if m.hasState {
				m.runWithState()
			} else {
				m.run()
			}
		})
	})
}

func (m *model) run() {
	for i := range m.running {
		m.running[i] = m.startMember()
	}
	for range rounds {
		m.addInputs()
		time.Sleep(m.upTo(600 * time.Millisecond))
		m.injectFault()
		time.Sleep(m.upTo(5 * time.Second))
	}
	m.calm.Store(true)
	finished := m.awaitEnd()
	m.check()
	m.require(finished, "stalled", "the group still has a lag")
}

func (m *model) upTo(d time.Duration) time.Duration { return time.Duration(m.rand.Int64N(int64(d))) }

func (m *model) addInputs() {
	var recs []samsa.Record
	m.mu.Lock()
	for range inputsPerRound {
		in := input{key: []byte{byte(m.rand.IntN(keys))}, outputs: m.rand.IntN(3)}
		if m.sink != nil && m.seed%2 == 1 { // a call with output succeeds only as a whole
			in.outputs = 0
		}
		rec := samsa.Record{Topic: "in", Key: in.key, Value: strconv.AppendInt(nil, int64(len(m.inputs)), 10)}
		switch n := m.rand.IntN(100); {
		case n < 10:
			in.failUntil = time.Now().Add(m.upTo(2 * time.Second))
		case n < 12: // long enough to move to the wait topic, with the later records of its key
			in.waitUntil = time.Now().Add(31*time.Second + m.upTo(10*time.Second))
		case n < 27:
			in.scheduled, rec.Headers = true, []samsa.Header{samsa.NotBefore(time.Now().Add(m.upTo(20 * time.Second)))}
		case n < 29:
			in.dead = true
		case n < 37 && !m.hasState:
			in.rejected = true
		}
		m.inputs, recs = append(m.inputs, in), append(recs, rec)
	}
	m.mu.Unlock()
	m.produce(recs...)
	if m.fillsDisk && m.rand.IntN(3) == 0 {
		m.fillDiskFor(m.upTo(25 * time.Second)) // less than the timeout of the next inputs
	}
}

// handle is the handler of all members. It sends its output before it knows its results.
func (m *model) handle(ctx context.Context, recs []samsa.Record) handle.Results {
	results := make(handle.Results, len(recs))
	var output []samsa.Record
	m.mu.Lock()
	id := len(m.calls)
	for i, rec := range recs {
		n, _ := strconv.Atoi(string(rec.Value))
		in := m.inputs[n]
		m.inputs[n].attempted = true
		for part := range in.outputs {
			output = append(output, samsa.Record{Topic: "out", Key: in.key, Value: fmt.Appendf(nil, "%d %d %d", id, n, part)})
		}
		switch {
		case in.dead, in.rejected && !in.attempted:
			results[i] = handle.Permanent(errLost)
		case time.Now().Before(in.failUntil):
			results[i] = errLost
		case time.Now().Before(in.waitUntil):
			results[i] = handle.Later(time.Until(in.waitUntil), nil)
		}
	}
	m.calls = append(m.calls, call{outputs: len(output)})
	m.mu.Unlock()
	if err := handle.Send(ctx, output...); err != nil {
		return slices.Repeat(handle.Results{err}, len(recs))
	}
	if time.Sleep(rand.N(150 * time.Millisecond)); rand.N(200) == 0 && !m.calm.Load() {
		time.Sleep(rand.N(4 * time.Second)) // ignores its context for longer than Grace
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.calls[id].succeeded = errors.Join(results...) == nil
	return results
}

func (m *model) startMember() *member {
	batches := m.rand.IntN(2) == 0
	return m.start(m.flakyNetwork(), func(ctx context.Context, client *samsa.Client, cfg handle.Config) error {
		if m.hasState {
			return handle.RunState(ctx, client, cfg, samsa.JSON[int]("in"), histories, m.handleWithState)
		}
		if m.sink != nil {
			return m.runOrderedBatches(ctx, client, cfg)
		}
		if batches {
			return handle.RunBatch(ctx, client, cfg, func(ctx context.Context, recs []samsa.Record) error { return m.handle(ctx, recs) })
		}
		return handle.Run(ctx, client, cfg, func(ctx context.Context, rec samsa.Record) error { return m.handle(ctx, []samsa.Record{rec})[0] })
	})
}

var writeKinds = []transport.Kind{
	protocol.Produce.Kind, protocol.Commit.Kind, protocol.InitTransactions.Kind, protocol.CommitInTransaction.Kind, protocol.EndTransaction.Kind,
}

// flakyNetwork slows down all writes of a member, and loses or delays some. It also delays the responses to lookups.
func (m *model) flakyNetwork() interceptor {
	return func(ctx context.Context, kind transport.Kind, call request) (transport.Frame, error) {
		if kind == protocol.LookUpKeys.Kind && !m.calm.Load() {
			defer time.Sleep(rand.N(600 * time.Millisecond))
		}
		if m.calm.Load() || !slices.Contains(writeKinds, kind) {
			return call(ctx)
		}
		time.Sleep(rand.N(60 * time.Millisecond))
		switch rand.N(60) {
		case 0:
			m.deliverLate(rand.N(3*time.Second), call)
			return transport.Frame{}, errLost
		case 1:
			_, _ = call(ctx)
			return transport.Frame{}, errLost
		}
		return call(ctx)
	}
}

// loseFor drops a member's requests of some kinds, or only their responses. No kinds means all.
func (m *model) loseFor(victim *member, d time.Duration, onlyResponses bool, kinds ...transport.Kind) {
	until, otherwise := time.Now().Add(d), m.flakyNetwork()
	victim.setInterceptor(func(ctx context.Context, kind transport.Kind, call request) (transport.Frame, error) {
		if time.Now().After(until) || len(kinds) > 0 && !slices.Contains(kinds, kind) {
			return otherwise(ctx, kind, call)
		}
		if onlyResponses {
			_, _ = call(ctx)
		}
		ctx, cancel := context.WithDeadline(ctx, until)
		defer cancel()
		<-ctx.Done()
		return transport.Frame{}, errLost
	})
}

// forgetVerdict loses the next request to end a transaction, or its response, and tells the member that the
// coordinator no longer knows the transaction.
func forgetVerdict(takesEffect bool, otherwise interceptor) interceptor {
	var ends atomic.Int32
	return func(ctx context.Context, kind transport.Kind, call request) (transport.Frame, error) {
		if kind == protocol.EndTransaction.Kind {
			switch ends.Add(1) {
			case 1:
				if takesEffect {
					_, _ = call(ctx)
				}
				return transport.Frame{}, errLost
			case 2:
				return protocol.EndTransaction.ResponseFrame(txn.EndResponse{Code: partition.UnknownTransaction}, nil), nil
			}
		}
		return otherwise(ctx, kind, call)
	}
}

func (m *model) injectFault() {
	i := m.rand.IntN(len(m.running))
	victim, coin := m.running[i], m.rand.IntN(2) == 0
	switch m.rand.IntN(10) {
	case 0, 1:
		victim.kill()
		m.running[i] = m.startMember()
	case 2:
		victim.stop()
		m.running[i] = m.startMember()
	case 3:
		m.loseFor(victim, m.upTo(2*sessionTimeout), coin)
	case 4: // a zombie that can still write
		m.loseFor(victim, sessionTimeout+m.upTo(2*time.Second), coin, protocol.GroupHeartbeat.Kind)
	case 5:
		m.loseFor(victim, 8*time.Second+m.upTo(8*time.Second), coin, protocol.EndTransaction.Kind)
	case 6:
		m.loseFor(victim, m.upTo(15*time.Second), coin, writeKinds[m.rand.IntN(len(writeKinds))])
	case 7:
		victim.setInterceptor(forgetVerdict(coin, m.flakyNetwork()))
	case 8:
		m.denyOutput.Store(true)
		time.Sleep(m.upTo(3 * time.Second))
		if coin {
			victim.stop()
			m.running[i] = m.startMember()
		}
		m.denyOutput.Store(false)
	case 9:
		m.crashBroker(m.machines[i%len(m.machines)])
	}
}

// awaitEnd reports whether the group has committed all records, including those in its wait topic.
func (m *model) awaitEnd() bool {
	time.Sleep(45 * time.Second) // all records are due
	for range 100 {
		info, err := m.broker.Client().Group("g").Info(m.t.Context())
		require.NoError(m.t, err)
		lags, err := handle.LagOf(m.t.Context(), m.broker.Client(), info)
		require.NoError(m.t, err)
		if !slices.ContainsFunc(lags, func(l handle.Lag) bool { return l.Records > 0 }) {
			return true
		}
		time.Sleep(5 * time.Second)
	}
	return false
}

func (m *model) check() {
	output := m.output()
	letters := m.letterValues()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.sink != nil {
		m.checkOrderedBatches(letters)
	}
	byCall, byInput, last := make(map[int]int), make(map[int]int), make(map[string][2]int)
	var disordered []string
	for _, rec := range output {
		var id, n, part int
		_, err := fmt.Sscan(string(rec.Value), &id, &n, &part)
		require.NoError(m.t, err)
		m.require(m.calls[id].succeeded, "failed", "call %d for record %d", id, n)
		byCall[id]++
		byInput[n]++
		if before, ok := last[string(rec.Key)]; !m.inputs[n].scheduled {
			if last[string(rec.Key)] = [2]int{n, part}; ok && slices.Compare(before[:], []int{n, part}) >= 0 {
				disordered = append(disordered, fmt.Sprintf("%d.%d after %d.%d", n, part, before[0], before[1]))
			}
		}
	}
	for n, in := range m.inputs {
		if in.rejected && slices.Contains(letters, strconv.Itoa(n)) {
			m.require(byInput[n] == 0 || m.searchFailed.Load(), "outcome", "record %d has output and a dead letter", n)
			continue
		}
		m.require(in.dead || byInput[n] == in.outputs, "once", "record %d has %d outputs instead of %d", n, byInput[n], in.outputs)
	}
	for id, visible := range byCall {
		m.require(visible == m.calls[id].outputs, "torn", "%d of %d outputs of call %d", visible, m.calls[id].outputs, id)
	}
	m.require(len(disordered) == 0, "order", "%v", disordered)
}

func (m *model) require(ok bool, rule, format string, args ...any) {
	if !ok {
		m.t.Fatalf("seed %d violates %s: %s", m.seed, rule, fmt.Sprintf(format, args...))
	}
}
