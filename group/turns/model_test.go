package turns

import (
	"math/bits"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
)

const modelTurn = 16

// A modelPartition has records that wait for a reader.
type modelPartition struct {
	entry   Entry[*modelPartition]
	lag     Lag
	records int64
	peak    int64 // the highest number of records since there were none
	skipped int   // regular turns of others since it was queued, or had one itself
	ahead   int   // entries that were ahead of it at that time
}

// A model is a reader whose partitions get random bursts and backlogs, and are paused and resumed.
type model struct {
	*testing.T
	random     *rand.Rand
	queue      Queue[*modelPartition]
	partitions []*modelPartition
	extraLead  int // the most by which extra turns have exceeded the regular ones in a period that ends now
	lightDebt  int // the records of regular turns since the last extra one, while a light partition waited
}

func TestModel(t *testing.T) {
	sample.Seeds(t, 1, sample.Of(400), func(t *testing.T, seed uint64) {
		m := &model{T: t, random: rand.New(rand.NewPCG(seed, 0))}
		average := new(Average)
		for range 1 + m.random.IntN(200) {
			p := &modelPartition{lag: average.NewLag()}
			p.entry = Entry[*modelPartition]{Value: p, Lag: &p.lag}
			m.partitions = append(m.partitions, p)
		}
		for range 3000 {
			m.step()
		}
	})
}

// step makes one change, and checks that it has moved only a logarithmic number of entries.
func (m *model) step() {
	p := m.partitions[m.random.IntN(len(m.partitions))]
	before := m.indexes()
	updates := -m.queue.arrivals
	switch n := m.random.IntN(20); {
	case n < 3:
		m.arrive(p, 1+m.random.Int64N(1<<m.random.IntN(16)))
	case n < 4:
		p.entry.Leave()
	case n < 5:
		m.arrive(p, 0)
	case m.queue.Len() > 0:
		m.takeTurn()
	}
	updates += m.queue.arrivals + 1 // one more for a removal
	moved := 0
	for i, index := range m.indexes() {
		if index != before[i] {
			moved++
		}
	}
	require.LessOrEqual(m, int64(moved), updates*2*int64(bits.Len(uint(len(m.partitions)))))
}

func (m *model) indexes() (all []int) {
	for _, p := range m.partitions {
		all = append(all, p.entry.index)
	}
	return all
}

func (m *model) arrive(p *modelPartition, records int64) {
	p.records += records
	p.peak = max(p.peak, p.records)
	p.lag.Observe(p.records)
	if p.records == 0 {
		return
	}
	if !m.queue.Has(&p.entry) {
		p.skipped, p.ahead = 0, m.queue.Len()
	}
	m.queue.Push(&p.entry)
}

func (m *model) takeTurn() {
	isLight := m.lightRule()
	lightWaits := slices.ContainsFunc(m.partitions, func(p *modelPartition) bool { return m.queue.Has(&p.entry) && isLight(p) })
	t := m.queue.Next()
	p := t.Value
	records := int(min(p.records, 1+m.random.Int64N(modelTurn)))
	if t.IsExtra {
		require.True(m, isLight(p), "only a light partition gets an extra turn")
		m.extraLead += records
		m.lightDebt = 0
		require.Less(m, m.extraLead, 2*modelTurn, "regular turns get half")
	} else {
		m.extraLead = max(m.extraLead-records, 0)
		m.checkRegularTurn(p, records, lightWaits)
	}
	m.queue.Charge(t, records)
	m.queue.EndTurn(t)
	p.records -= int64(records)
	p.lag.Observe(p.records)
	if p.records == 0 {
		p.peak = 0
		p.entry.Leave()
	}
}

func (m *model) checkRegularTurn(p *modelPartition, records int, lightWaits bool) {
	if lightWaits {
		require.Less(m, m.lightDebt, modelTurn, "light partitions get half")
		m.lightDebt += records
	}
	for _, other := range m.partitions {
		if other != p && m.queue.Has(&other.entry) {
			other.skipped++
			if other.skipped > other.ahead {
				m.Fatal("a partition has waited for more than one round")
			}
		}
	}
	p.skipped, p.ahead = 0, m.queue.Len()-1
}

// lightRule states the rule from the model's own figures.
func (m *model) lightRule() func(*modelPartition) bool {
	var total, lagging float64
	for _, p := range m.partitions {
		total += float64(p.peak)
		lagging += float64(min(p.peak, 1))
	}
	average := total / lagging
	return func(p *modelPartition) bool {
		return float64(p.peak) < average/4 || (p.peak <= 256 && float64(p.peak) < average/2)
	}
}
