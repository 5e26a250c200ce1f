package scenario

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

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// An appendCall is one entry of a history: a send, together with its repetitions.
type appendCall struct {
	expected     samsa.Offset // -1 for a plain send
	values       []string     // unique in the history
	began, ended int64        // on the history's logical clock
	err          error
}

// An appendHistory records the calls of concurrent writers to one partition.
type appendHistory struct {
	clock        atomic.Int64
	committedEnd atomic.Int64 // an end that some writer has seen; lets clients with stale metadata use it

	mu    sync.Mutex
	calls []appendCall
}

// write appends to the orders topic until stop ends.
func (h *appendHistory) write(ctx, stop context.Context, rng *rand.Rand, p *samsa.Producer) {
	for ; stop.Err() == nil; time.Sleep(time.Duration(rng.IntN(300)) * time.Millisecond) {
		call := appendCall{expected: samsa.Offset(h.committedEnd.Load()), began: h.clock.Add(1)}
		for i := range 1 + rng.IntN(3) {
			call.values = append(call.values, fmt.Sprint(call.began, ".", i))
		}
		if rng.IntN(8) == 0 {
			call.expected, call.values = -1, call.values[:1]
			_, call.err = p.Send(stop, samsa.Record{Topic: ordersTopic, Value: []byte(call.values[0])})
		} else {
			call.err = h.sendIf(ctx, rng, p, call)
		}
		call.ended = h.clock.Add(1)
		h.mu.Lock()
		h.calls = append(h.calls, call)
		h.mu.Unlock()
	}
}

// sendIf makes a call with a random timeout, and usually repeats it after an unknown outcome.
func (h *appendHistory) sendIf(ctx context.Context, rng *rand.Rand, p *samsa.Producer, call appendCall) error {
	for {
		attempt, cancel := context.WithTimeout(ctx, time.Millisecond<<rng.IntN(14))
		_, err := p.SendIf(attempt, samsa.PartitionEnd{Topic: ordersTopic, Offset: call.expected}, eventsOf(call.values...))
		cancel()
		if conflict, ok := errors.AsType[*samsa.ConflictError](err); ok {
			h.committedEnd.Store(int64(conflict.End.Offset))
		} else if err == nil {
			h.committedEnd.Store(int64(call.expected) + int64(len(call.values)))
		}
		if !errors.Is(err, samsa.ErrOutcomeUnknown) || rng.IntN(4) == 0 {
			return err
		}
	}
}

// check verifies that the history is linearizable. The log gives the order of the writes, so no
// search is needed. It returns the number of conditional sends that won and that lost.
func (h *appendHistory) check(t *testing.T, stored []string) (won, lost int) {
	writers := make([]*appendCall, len(stored)) // by offset
	for i := range h.calls {
		call := &h.calls[i]
		first := slices.Index(stored, call.values[0])
		if first < 0 {
			require.Error(t, call.err, "%+v is not in the log", call)
			continue
		}
		require.True(t, call.err == nil || errors.Is(call.err, samsa.ErrOutcomeUnknown), "%+v is in the log", call)
		require.True(t, call.expected == -1 || call.expected == samsa.Offset(first), "%+v is at offset %d", call, first)
		require.Equal(t, call.values, stored[first:min(first+len(call.values), len(stored))])
		for k := range call.values {
			writers[first+k] = call
		}
	}
	require.NotContains(t, writers, (*appendCall)(nil), "a record is stored twice")
	for _, call := range h.calls {
		end := int(call.expected) + len(call.values)
		if conflict, ok := errors.AsType[*samsa.ConflictError](call.err); ok {
			end, lost = int(conflict.End.Offset), lost+1
			require.Greater(t, end, int(call.expected), "%+v expected a committed end", call)
		} else if call.err == nil && call.expected >= 0 {
			won++
		} else {
			continue
		}
		require.LessOrEqual(t, end, len(stored), "%+v saw records that were truncated", call)
		require.True(t, end == len(stored) || writers[end] != writers[end-1], "%+v saw an end inside a batch", call)
		for _, w := range writers[:end] {
			if w.began > call.ended {
				t.Fatalf("%+v saw %+v, which began later", call, w)
			}
		}
	}
	return won, lost
}

// disruptOrdersLeader applies a random fault to the leader of the orders topic, and undoes it later.
// Brokers with a writer are never killed, because their clients would close.
func disruptOrdersLeader(ctx context.Context, t *testing.T, rng *rand.Rand, c *samsatest.Cluster, hostsWriter samsa.BrokerID) {
	leader, err := c.Leader(ctx, ordersTopic, 0)
	require.NoError(t, err)
	wait := func() { time.Sleep(time.Duration(rng.IntN(6000)) * time.Millisecond) }
	switch rng.IntN(5) {
	case 0:
		c.Cut(leader, 0) // loses responses
	case 1:
		c.Pause(leader)
		defer c.Resume(leader)
	case 2:
		_ = c.Client().TransferLeader(ctx, ordersTopic, 0, hostsWriter) // fails if that broker is not in sync
	default:
		c.Isolate(leader)
	}
	wait()
	if leader != hostsWriter && rng.IntN(2) == 0 {
		require.NoError(t, c.PowerFail(leader))
		wait()
		require.NoError(t, c.Restart(ctx, leader))
	}
	c.Heal()
}

func TestConditionalAppendsAreLinearizableUnderFaults(t *testing.T) {
	sample.SkipInPlainRun(t)
	for seed := range uint64(sample.Of(20)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			withReplicatedOrders(t, func(ctx context.Context, t *testing.T, c *samsatest.Cluster, shared *samsa.Producer, leader samsa.BrokerID) {
				hostsWriter := (leader+samsa.BrokerID(seed))%3 + 1
				embedded := ordersProducer(t, c.Broker(hostsWriter).Client(), samsa.ProducerConfig{})
				stop, cancel := context.WithCancel(ctx)
				defer cancel()
				var h appendHistory
				var writers sync.WaitGroup
				for i, p := range []*samsa.Producer{shared, shared, embedded, ordersProducer(t, c.Client(), samsa.ProducerConfig{})} {
					writers.Go(func() { h.write(ctx, stop, rand.New(rand.NewPCG(seed, uint64(i+1))), p) })
				}
				rng := rand.New(rand.NewPCG(seed, 0))
				for range 5 {
					time.Sleep(2 * time.Second)
					disruptOrdersLeader(ctx, t, rng, c, hostsWriter)
				}
				require.NoError(t, c.WaitISR(ctx, ordersTopic, 3))
				cancel()
				writers.Wait()
				time.Sleep(time.Second) // abandoned requests finish
				won, lost := h.check(t, storedOrders(ctx, t, c.Client()))
				require.Positive(t, won)
				require.Positive(t, lost)
			})
		})
	}
}
