package share

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A model runs a Group under random requests, failovers and deletions, and checks each result against the history of
// each record.
type model struct {
	*fixture
	rng      *rand.Rand
	maxBatch int

	batches    []Batch
	start, end log.Offset

	history     map[log.Offset]recordHistory
	committed   map[log.Offset]recordHistory // as of the first committedAt writes
	committedAt int
	leases      map[log.Offset]lease
	letters     map[log.Offset]bool
}

type recordHistory struct {
	failed   int
	accepted bool
	failure  Failure
}

func TestModel(t *testing.T) {
	sample.Seeds(t, 1, sample.Of(200), func(t *testing.T, seed uint64) {
		rng := rand.New(rand.NewPCG(seed, 0))
		m := &model{
			fixture: newFixture(t, fmt.Sprint("delivery.count.limit=", 2+rng.IntN(5)), fmt.Sprint("partition.max.record.locks=", 100+3900*rng.IntN(2))),
			rng:     rng, maxBatch: []int{2, 10, 60, 1000}[seed%4],
			history: map[log.Offset]recordHistory{}, leases: map[log.Offset]lease{}, letters: map[log.Offset]bool{},
		}
		m.commit()
		for range 300 {
			m.step(string(rune('a' + rng.IntN(3))))
			m.checkLeaseHolders()
		}
		m.drain()
	})
}

func (m *model) step(member string) {
	switch n := m.rng.IntN(100); {
	case n < 15:
		m.produce()
	case n < 45:
		m.acquire(member, Quota{Records: 1 + m.rng.IntN(4*m.maxBatch), Bytes: 1 + m.rng.IntN(800), Strict: n%2 == 0}, n == 44)
	case n < 70:
		m.acknowledgeSome(member, []AckType{Accept, Accept, Release, Release, Reject, Renew})
	case n < 74:
		m.acknowledgeWithoutLease(member)
	case n < 82:
		m.wait(time.Duration(m.rng.IntN(20)) * time.Second)
	case n < 85:
		before := len(m.leases)
		_, released := m.Acknowledge(m.now, &FetchRequest{Holder: m.holder(member), Close: true})
		m.endLeases(func(l lease) bool { return l.Member == member })
		require.Equal(m.t, before-len(m.leases), released)
	case n < 91:
		m.commit()
	case n < 94:
		m.storeDeadLetters()
	case n < 97:
		m.failOver(m.committedAt)
		m.history, m.leases = maps.Clone(m.committed), map[log.Offset]lease{}
	case len(m.batches) > 0 && n == 97: // retention
		m.start, m.batches = m.batches[0].Next, m.batches[1:]
	case len(m.batches) > 0: // compaction
		i := m.rng.IntN(len(m.batches))
		m.batches = slices.Delete(m.batches, i, i+1)
	}
}

func (m *model) checkLeaseHolders() {
	holders := make(map[string]bool)
	for _, l := range m.leases {
		holders[l.Member] = true
	}
	require.Equal(m.t, slices.Sorted(maps.Keys(holders)), m.LeaseHolders())
}

// produce appends a batch, which a marker or the gap of a restore may follow.
func (m *model) produce() {
	b := Batch{First: m.end, Next: m.end + 1 + log.Offset(m.rng.IntN(m.maxBatch)), Bytes: 100}
	m.batches, m.end = append(m.batches, b), b.Next+[]log.Offset{0, 0, 1, 1 << 40}[m.rng.IntN(4)]
}

func (m *model) commit() { m.committed, m.committedAt = maps.Clone(m.history), len(m.written) }

// acquire fetches for a member, and reports whether there was anything to read. If lost is true, the response does not reach it.
func (m *model) acquire(member string, q Quota, lost bool) bool {
	m.SkipDeleted(jobs, m.start)
	c := m.Cursor(jobs)
	if c.State != Readable || c.From == m.end {
		return false
	}
	o := Offer{From: c.From, To: m.end, Batches: slices.DeleteFunc(slices.Clone(m.batches), func(b Batch) bool { return b.Next <= c.From })}
	if n := 1 + m.rng.IntN(8); n < len(o.Batches) {
		o.To, o.Batches = o.Batches[n-1].Next, o.Batches[:n]
	}
	holder, asked, got := m.holder(member), q, 0
	for _, r := range m.Acquire(m.now, holder, jobs, o, &q) {
		for offset := r.First; offset <= r.Last; offset++ {
			_, leased := m.leases[offset]
			exists := slices.ContainsFunc(o.Batches, func(b Batch) bool { return b.First <= offset && offset < b.Next })
			if h := m.history[offset]; leased || !exists || h != (recordHistory{failed: int(r.Deliveries) - 1}) {
				m.t.Fatalf("delivery %d of offset %d, with history %+v; leased: %v, exists: %v", r.Deliveries, offset, h, leased, exists)
			}
			if got++; !lost {
				m.leases[offset] = lease{holder, m.now.Add(m.config.LockDuration)}
			}
		}
	}
	require.True(m.t, got > 0 || m.Cursor(jobs) != c, "a read must make progress")
	require.False(m.t, asked.Strict && got > asked.Records)
	if lost {
		m.Undo(holder, holder.Serial)
	}
	return true
}

func (m *model) acknowledgeSome(member string, types []AckType) {
	var acks []Ack
	for _, offset := range slices.Sorted(maps.Keys(m.leases)) {
		if m.leases[offset].Member != member || len(types) > 1 && m.rng.IntN(4) == 0 {
			continue
		}
		kind := types[m.rng.IntN(len(types))]
		if n := len(acks) - 1; n >= 0 && acks[n].Last+1 == offset {
			acks[n].Last, acks[n].Types = offset, append(acks[n].Types, kind)
		} else {
			acks = append(acks, ack(offset, offset, kind))
		}
		if m.endLease(offset, kind); kind == Renew {
			m.leases[offset] = lease{Holder{Member: member}, m.now.Add(m.config.LockDuration)}
		}
	}
	require.Equal(m.t, partition.OK, m.acknowledge(member, acks...))
}

func (m *model) endLease(offset log.Offset, kind AckType) {
	h := m.history[offset]
	switch {
	case kind == Accept:
		h.accepted = true
	case kind == Reject:
		h.failure = Rejected
	case kind == Release && h.failed+1 == m.config.DeliveryLimit:
		h.failure = OutOfDeliveries
	case kind == Release:
		h.failed++
	}
	m.history[offset] = h
	delete(m.leases, offset)
}

func (m *model) endLeases(ended func(lease) bool) {
	for offset, l := range m.leases {
		if ended(l) {
			m.endLease(offset, Release)
		}
	}
}

func (m *model) wait(d time.Duration) {
	m.elapse(d)
	m.endLeases(func(l lease) bool { return !l.deadline.After(m.now) })
}

func (m *model) acknowledgeWithoutLease(member string) {
	if len(m.batches) == 0 {
		return
	}
	offset := m.batches[m.rng.IntN(len(m.batches))].First
	if h := m.history[offset]; m.leases[offset].Member != member && !h.accepted && h.failure == 0 {
		require.NotEqual(m.t, partition.OK, m.acknowledge(member, ack(offset, offset, Accept)), "S2")
	}
}

// storeDeadLetters stores some of the pending dead letters, and reports whether there were any.
func (m *model) storeDeadLetters() bool {
	pending := m.DeadLetters(jobs)
	require.Equal(m.t, len(pending) > 0, len(m.DeadLetterPartitions()) > 0)
	if len(pending) == 0 {
		return false
	}
	m.commit()
	pending = pending[:1+m.rng.IntN(len(pending))]
	for _, l := range pending {
		require.Equal(m.t, m.history[l.Offset], recordHistory{failed: l.Deliveries - 1, failure: l.Failure})
		m.letters[l.Offset] = true
	}
	m.FinishDeadLetters(jobs, pending)
	return true
}

// drain accepts all that is left. Each record must then have been either accepted or stored as a dead letter.
func (m *model) drain() {
	for m.wait(time.Minute); m.storeDeadLetters() || m.acquire("a", plenty, false); {
		m.acknowledgeSome("a", []AckType{Accept})
	}
	for _, b := range m.batches {
		for offset := b.First; offset < b.Next; offset++ {
			if m.history[offset].accepted == m.letters[offset] {
				m.t.Fatalf("offset %d has the history %+v; dead letter: %v", offset, m.history[offset], m.letters[offset])
			}
		}
	}
	require.Zero(m.t, m.unfinished)
	m.failOver(len(m.written))
	require.Equal(m.t, m.end, m.Cursor(jobs).From, "the stored position has no lag")
}
