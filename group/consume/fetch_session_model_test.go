package consume

import (
	"math/rand"
	"slices"
	"testing"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/stretchr/testify/require"
)

// sessionModel simulates both sides of a fetch session, and knows each partition's true end offset.
// Requests and responses are lost or reordered, the broker evicts sessions or declines to open
// them, leaders change, and the consumer seeks. Every accepted response must start at the
// consumer's fetch offset, and in the end the consumer must have read everything.
type sessionModel struct {
	t          *testing.T
	rng        *rand.Rand
	endOffsets []log.Offset

	s        *fetchSession
	parts    []*partitionState
	inFlight []*modelRequest // at most two

	brokerSessions map[int64]*replica.FetchSession[*modelEntry]
	sessionsOpened int64
	delayed        *modelRequest // request that the broker is delaying
}

type modelRequest struct {
	req           partition.SessionRequest
	generation    int
	brokerSession *replica.FetchSession[*modelEntry]
	id            int64 // session ID in the response

	received, done, lost bool
	responses            []modelEntry
}

// A modelEntry is a partition in the broker's session, and later the response for that partition.
type modelEntry struct {
	partition     int
	from, to      log.Offset
	leaderChanged bool // the broker lost the partition's leadership in the meantime
}

func TestFetchSessionDeliversEveryRecordOnce(t *testing.T) {
	for seed := range int64(500) {
		m := &sessionModel{
			t: t, rng: rand.New(rand.NewSource(seed)), endOffsets: make([]log.Offset, 5),
			s: newFetchSession(), brokerSessions: make(map[int64]*replica.FetchSession[*modelEntry]),
		}
		for n := range m.endOffsets {
			m.parts = append(m.parts, &partitionState{id: partID(n)})
		}
		for range 300 {
			m.step()
		}
		for range 30 { // no more faults from here on
			m.send()
			for _, f := range slices.Clone(m.inFlight) {
				m.receive(f)
				m.respond(100)
				m.handleResponse(f)
			}
		}
		for n, p := range m.parts {
			require.Equal(t, m.endOffsets[n], p.fetchOffset, "seed %d, partition %d", seed, n)
		}
	}
}

func (m *sessionModel) step() {
	n := m.rng.Intn(len(m.endOffsets))
	switch k := m.rng.Intn(100); {
	case k < 25:
		m.endOffsets[n]++
		m.notifySessions(n, false)
	case k < 45:
		m.send()
	case k < 65 && len(m.inFlight) > 0:
		m.receive(m.inFlight[m.rng.Intn(20)/19*(len(m.inFlight)-1)]) // nearly always in order
	case k < 80:
		m.respond(1 + m.rng.Intn(3))
	case k < 92 && len(m.inFlight) > 0:
		if f := m.inFlight[m.rng.Intn(len(m.inFlight))]; f.done {
			m.handleResponse(f)
		}
	case k < 94:
		m.parts[n].generation++ // a seek
		m.parts[n].fetchOffset = log.Offset(m.rng.Intn(int(m.endOffsets[n]) + 1))
	case k < 96:
		m.notifySessions(n, true)
	case k < 97 && len(m.inFlight) > 0:
		m.dropRequest(m.inFlight[m.rng.Intn(len(m.inFlight))])
	case k < 98:
		clear(m.brokerSessions)
	case k < 99:
		if p := m.parts[n]; m.s.id != 0 && p.pendingSession != nil {
			m.s.remove(p)
		}
	}
}

// send sends the request that the consumer would send now, if any.
func (m *sessionModel) send() {
	if n := len(m.inFlight); n > 1 || n == 1 && (m.inFlight[0].generation != m.s.generation || m.s.id == 0) {
		return
	}
	var listed []partition.ReadPartition
	for _, p := range m.parts {
		if !p.fetchPending() {
			m.s.add(p)
			listed = append(listed, partition.ReadPartition{ID: p.id, From: p.fetchOffset})
		}
	}
	f := &modelRequest{req: m.s.nextRequest(m.rng.Intn(10) == 0), generation: m.s.generation}
	f.req.Partitions = listed
	m.inFlight = append(m.inFlight, f)
}

// receive delivers a request to the broker, which first responds to the request that it is
// delaying.
func (m *sessionModel) receive(f *modelRequest) {
	if f.received {
		return
	}
	m.respond(0)
	f.received = true
	f.brokerSession = m.brokerSessions[f.req.Session]
	f.id = f.req.Session
	if f.req.Epoch <= 0 {
		delete(m.brokerSessions, f.req.Session)
		f.brokerSession, f.id = replica.NewReadSession[*modelEntry](), 0
		if f.req.Epoch == 0 && m.rng.Intn(5) > 0 { // the broker has a free session slot
			m.sessionsOpened++
			f.id = m.sessionsOpened
			m.brokerSessions[f.id] = f.brokerSession
		}
	} else if f.brokerSession == nil || !f.brokerSession.Continue(f.req.Epoch) {
		delete(m.brokerSessions, f.req.Session)
		f.done, f.lost = true, true
		return
	}
	for _, id := range f.req.Forgotten {
		f.brokerSession.Forget(id)
	}
	for _, p := range f.req.Partitions {
		e := &modelEntry{partition: int(p.ID.Partition), from: p.From}
		f.brokerSession.Forget(p.ID)
		f.brokerSession.Watch(p.ID, e)
		if m.endOffsets[e.partition] > e.from {
			f.brokerSession.MarkReady(p.ID, e)
		}
	}
	m.delayed = f
}

// notifySessions notifies all sessions that partition n has new records or, if moved is set, a new
// leader.
func (m *sessionModel) notifySessions(n int, moved bool) {
	sets := make([]*replica.FetchSession[*modelEntry], 0, len(m.brokerSessions)+1)
	for _, k := range m.brokerSessions {
		sets = append(sets, k)
	}
	if m.delayed != nil && m.delayed.id == 0 {
		sets = append(sets, m.delayed.brokerSession)
	}
	for _, k := range sets {
		if e, ok := k.Forget(partID(n)); ok {
			e.leaderChanged = e.leaderChanged || moved
			k.Watch(partID(n), e)
			k.MarkReady(partID(n), e)
		}
	}
}

// respond responds to the delayed request with up to limit partitions that have updates.
func (m *sessionModel) respond(limit int) {
	f := m.delayed
	if f == nil {
		return
	}
	m.delayed = nil
	for range limit {
		if e, ok := f.brokerSession.TakeFirst(); ok {
			e.to = m.endOffsets[e.partition]
			f.responses = append(f.responses, *e)
		}
	}
	f.brokerSession.MarkResponded(time.Time{})
	f.done = true
}

// handleResponse makes the consumer process a response.
func (m *sessionModel) handleResponse(f *modelRequest) {
	m.inFlight = slices.DeleteFunc(m.inFlight, func(g *modelRequest) bool { return g == f })
	if f.generation != m.s.generation {
		return
	}
	if f.lost {
		m.s.reset()
		return
	}
	if f.id != 0 {
		m.s.id = f.id
	}
	for _, a := range f.responses {
		p := m.s.takePending(f.req.Epoch, partID(a.partition))
		if p == nil || p.generation != p.requestGeneration || a.leaderChanged {
			continue
		}
		require.Equal(m.t, p.fetchOffset, a.from, "records come in order, without gaps or repetitions")
		p.fetchOffset = a.to
	}
	if f.id == 0 {
		m.s.reset()
	}
}

// dropRequest fails a request without a response.
func (m *sessionModel) dropRequest(f *modelRequest) {
	if m.delayed == f {
		m.delayed = nil
		delete(m.brokerSessions, f.id)
	}
	f.lost = true
	m.handleResponse(f)
}
