package model

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/internal/keystate"
)

// histories holds the numbers of each key's records, in the order in which they took effect.
var histories = samsa.JSON[[]int]("histories")

// TestStateModel runs the records and faults of TestModel against handlers with state. Records also arrive
// in random partitions, the input and the state grow, and dead letters are sent back, some of them twice. The
// seed also chooses the brokers, and a cache for no, a few or all values.
func TestStateModel(t *testing.T) {
	sample.Seeds(t, 0, sample.Of(20), func(t *testing.T, seed uint64) {
		setCacheBytes(t, []int{1500, 0, 4000, 2500, 1 << 20}[seed%5])
		withClusterOf(t, []topology{oneBroker, threeBrokers, oneBroker, unindexedBroker}[seed%4], 3-int(seed%3), func(c *cluster) {
			(&model{cluster: c, seed: seed, rand: rand.New(rand.NewPCG(seed, 0)), hasState: true}).runWithState()
		})
	})
}

func (m *model) runWithState() {
	for i := range m.running {
		m.running[i] = m.startMember()
	}
	for range rounds {
		m.addInputs()
		m.addMisplacedInputs()
		time.Sleep(m.upTo(600 * time.Millisecond))
		m.injectFault()
		time.Sleep(m.upTo(10 * time.Second))
		switch client := m.broker.Client(); m.rand.IntN(8) {
		case 0:
			require.NoError(m.t, client.AddPartitions(m.t.Context(), "in", len(unexported.KnownPartitions(client, "in"))+1))
		case 1, 2, 3:
			m.sendBack()
		case 4:
			if n := len(unexported.KnownPartitions(client, histories.Name)); n > 0 {
				require.NoError(m.t, client.AddPartitions(m.t.Context(), histories.Name, n+1))
			}
		case 5:
			if len(m.machines) > 1 {
				m.crashBroker(m.machines[m.rand.IntN(len(m.machines))])
			}
		}
	}
	m.calm.Store(true)
	finished := m.awaitEnd()
	m.sendBack()
	finished = finished && m.awaitEnd()
	m.checkState()
	m.require(finished, "stalled", "the group still has a lag")
}

func (m *model) addMisplacedInputs() {
	client := m.broker.Client()
	partitions := len(unexported.KnownPartitions(client, "in"))
	var recs []samsa.Record
	m.mu.Lock()
	for range inputsPerRound / 5 {
		in := input{key: []byte{byte(m.rand.IntN(keys))}, outputs: 1, dead: m.rand.IntN(2) == 0}
		recs = append(recs, samsa.Record{
			Topic: "in", Partition: samsa.PartitionID(m.rand.IntN(partitions)), Key: in.key, Value: strconv.AppendInt(nil, int64(len(m.inputs)), 10),
		})
		m.inputs = append(m.inputs, in)
	}
	m.mu.Unlock()
	p, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(m.t, err)
	_, err = p.SendAll(m.t.Context(), recs)
	require.NoError(m.t, errors.Join(err, p.Close()))
}

func (m *model) sendBack() {
	for l, err := range handle.Letters(m.t.Context(), m.broker.Client(), "g") {
		require.NoError(m.t, err)
		l.Time = time.Time{} // SendBack then skips no repetition
		require.NoError(m.t, handle.SendBack(m.t.Context(), m.broker.Client(), "g", slices.Repeat([]handle.Letter{l}, 1+rand.N(2))...))
	}
}

// handleWithState changes the value before it knows its result. Its output has the length of the history
// that it has read, and its timers have a byte per record. A dead input fails only half of its attempts, so a repetition may succeed.
func (m *model) handleWithState(ctx context.Context, n int, history *[]int) error {
	m.mu.Lock()
	in := m.inputs[n]
	m.mu.Unlock()
	if in.outputs > 0 {
		if err := handle.Send(ctx, samsa.Record{Topic: "out", Key: in.key, Value: fmt.Appendf(nil, "%d %d", n, len(*history))}); err != nil {
			return err
		}
	}
	call := ctx.Value(keystate.CallKey{}).(*keystate.Call)
	if len(call.Timers) != len(*history) {
		m.t.Errorf("seed %d violates exact: the timers reflect %d records, and the value %d", m.seed, len(call.Timers), len(*history))
	}
	*history = append(*history, n)
	call.Timers = make([]byte, len(*history))
	if time.Sleep(rand.N(150 * time.Millisecond)); rand.N(200) == 0 && !m.calm.Load() {
		time.Sleep(rand.N(4 * time.Second)) // ignores its context for longer than Grace
	}
	switch {
	case in.dead && !m.calm.Load() && rand.N(2) == 0:
		return handle.Permanent(errLost)
	case time.Now().Before(in.failUntil):
		return errLost
	case time.Now().Before(in.waitUntil):
		return handle.Later(time.Until(in.waitUntil), nil)
	}
	return nil
}

func (m *model) checkState() {
	table, err := histories.OpenTable(m.t.Context(), m.broker.Client())
	require.NoError(m.t, err)
	defer table.Close()
	reader := keystate.NewReader(m.broker.Client(), histories.Name)
	defer reader.Close()
	effects, outputs := make(map[int][]int), make(map[int][]int) // positions in the history, by record
	for e, err := range table.All() {
		require.NoError(m.t, err)
		rec, err := reader.Get(m.t.Context(), e.Key)
		require.NoError(m.t, err)
		read, err := histories.Message(rec)
		require.NoError(m.t, err)
		m.require(slices.Equal(read.Value, e.Value), "read", "key %q has %v, but a reader gets %v", e.Key, e.Value, read.Value)
		for i, n := range e.Value {
			effects[n] = append(effects[n], i)
		}
	}
	for _, rec := range m.output() {
		var n, i int
		_, err := fmt.Sscan(string(rec.Value), &n, &i)
		require.NoError(m.t, err)
		outputs[n] = append(outputs[n], i)
	}
	for n, in := range m.inputs {
		m.require(len(effects[n]) == 1, "exact", "record %d is in its key's value %d times, and has the outputs %v", n, len(effects[n]), outputs[n])
		m.require(in.outputs == 0 || slices.Equal(effects[n], outputs[n]), "exact", "record %d is at %v, but its output says %v", n, effects[n], outputs[n])
	}
}
