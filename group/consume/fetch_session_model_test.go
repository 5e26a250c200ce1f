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

// fetchSessionModel simulates both sides of a fetch session, and knows each partition's true end
// offset. Requests and responses are lost or reordered, the broker evicts sessions or declines to
// open them, leaders change, and the consumer seeks. Every accepted response must start at the
// consumer's fetch offset, and in the end the consumer must have read everything.
type fetchSessionModel struct {
	t          *testing.T
	rng        *rand.Rand
	endOffsets []log.Offset

	session    *fetchSession
	partitions []*partitionState
	inFlight   []*modelFetchRequest // at most two

	brokerSessions map[int64]*replica.FetchSession[*modelSessionPartition]
	sessionsOpened int64
	delayedRequest *modelFetchRequest // request that the broker is delaying
}

type modelFetchRequest struct {
	req           partition.SessionRequest
	generation    int
	brokerSession *replica.FetchSession[*modelSessionPartition]
	sessionID     int64 // session ID in the response

	received, done, lost bool
	responses            []modelSessionPartition
}

// A modelSessionPartition is a partition in the broker's session, and later the response for that
// partition.
type modelSessionPartition struct {
	partition     int
	from, to      log.Offset
	leaderChanged bool // the broker lost the partition's leadership in the meantime
}

func TestFetchSessionDeliversEveryRecordOnce(t *testing.T) {
	for seed := range int64(500) {
		m := &fetchSessionModel{
			t: t, rng: rand.New(rand.NewSource(seed)), endOffsets: make([]log.Offset, 5),
			session: newFetchSession(), brokerSessions: make(map[int64]*replica.FetchSession[*modelSessionPartition]),
		}
		for n := range m.endOffsets {
			m.partitions = append(m.partitions, &partitionState{id: testPartitionID(n)})
		}
		for range 300 {
			m.step()
		}
		for range 30 { // no more faults from here on
			m.sendRequest()
			for _, f := range slices.Clone(m.inFlight) {
				m.receiveAtBroker(f)
				m.respondToDelayedRequest(100)
				m.handleResponse(f)
			}
		}
		for n, p := range m.partitions {
			require.Equal(t, m.endOffsets[n], p.fetchOffset, "seed %d, partition %d", seed, n)
		}
	}
}

func (m *fetchSessionModel) step() {
	n := m.rng.Intn(len(m.endOffsets))
	switch k := m.rng.Intn(100); {
	case k < 25:
		m.endOffsets[n]++
		m.notifySessions(n, false)
	case k < 45:
		m.sendRequest()
	case k < 65 && len(m.inFlight) > 0:
		m.receiveAtBroker(m.inFlight[m.rng.Intn(20)/19*(len(m.inFlight)-1)]) // nearly always in order
	case k < 80:
		m.respondToDelayedRequest(1 + m.rng.Intn(3))
	case k < 92 && len(m.inFlight) > 0:
		if f := m.inFlight[m.rng.Intn(len(m.inFlight))]; f.done {
			m.handleResponse(f)
		}
	case k < 94:
		m.partitions[n].generation++ // a seek
		m.partitions[n].fetchOffset = log.Offset(m.rng.Intn(int(m.endOffsets[n]) + 1))
	case k < 96:
		m.notifySessions(n, true)
	case k < 97 && len(m.inFlight) > 0:
		m.dropRequest(m.inFlight[m.rng.Intn(len(m.inFlight))])
	case k < 98:
		clear(m.brokerSessions)
	case k < 99:
		if p := m.partitions[n]; m.session.id != 0 && p.pendingFetchSession != nil {
			m.session.removePartition(p)
		}
	}
}

// sendRequest sends the request that the consumer would send now, if any.
func (m *fetchSessionModel) sendRequest() {
	if n := len(m.inFlight); n > 1 || n == 1 && (m.inFlight[0].generation != m.session.generation || m.session.id == 0) {
		return
	}
	var listed []partition.ReadPartition
	for _, p := range m.partitions {
		if !p.fetchPending() {
			m.session.addPartition(p)
			listed = append(listed, partition.ReadPartition{ID: p.id, From: p.fetchOffset})
		}
	}
	f := &modelFetchRequest{req: m.session.nextRequest(m.rng.Intn(10) == 0), generation: m.session.generation}
	f.req.Partitions = listed
	m.inFlight = append(m.inFlight, f)
}

// receiveAtBroker delivers a request to the broker, which first responds to the request that it is
// delaying.
func (m *fetchSessionModel) receiveAtBroker(f *modelFetchRequest) {
	if f.received {
		return
	}
	m.respondToDelayedRequest(0)
	f.received = true
	f.brokerSession = m.brokerSessions[f.req.Session]
	f.sessionID = f.req.Session
	if f.req.Epoch <= 0 {
		delete(m.brokerSessions, f.req.Session)
		f.brokerSession, f.sessionID = replica.NewReadSession[*modelSessionPartition](), 0
		if f.req.Epoch == 0 && m.rng.Intn(5) > 0 { // the broker has a free session slot
			m.sessionsOpened++
			f.sessionID = m.sessionsOpened
			m.brokerSessions[f.sessionID] = f.brokerSession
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
		e := &modelSessionPartition{partition: int(p.ID.Partition), from: p.From}
		f.brokerSession.Forget(p.ID)
		f.brokerSession.Watch(p.ID, e)
		if m.endOffsets[e.partition] > e.from {
			f.brokerSession.MarkReady(p.ID, e)
		}
	}
	m.delayedRequest = f
}

// notifySessions notifies all sessions that partition n has new records or, if moved is set, a new
// leader.
func (m *fetchSessionModel) notifySessions(n int, moved bool) {
	sets := make([]*replica.FetchSession[*modelSessionPartition], 0, len(m.brokerSessions)+1)
	for _, k := range m.brokerSessions {
		sets = append(sets, k)
	}
	if m.delayedRequest != nil && m.delayedRequest.sessionID == 0 {
		sets = append(sets, m.delayedRequest.brokerSession)
	}
	for _, k := range sets {
		if e, ok := k.Forget(testPartitionID(n)); ok {
			e.leaderChanged = e.leaderChanged || moved
			k.Watch(testPartitionID(n), e)
			k.MarkReady(testPartitionID(n), e)
		}
	}
}

// respondToDelayedRequest responds to the delayed request with up to limit partitions that have
// updates.
func (m *fetchSessionModel) respondToDelayedRequest(limit int) {
	f := m.delayedRequest
	if f == nil {
		return
	}
	m.delayedRequest = nil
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
func (m *fetchSessionModel) handleResponse(f *modelFetchRequest) {
	m.inFlight = slices.DeleteFunc(m.inFlight, func(g *modelFetchRequest) bool { return g == f })
	if f.generation != m.session.generation {
		return
	}
	if f.lost {
		m.session.reset()
		return
	}
	if f.sessionID != 0 {
		m.session.id = f.sessionID
	}
	for _, a := range f.responses {
		p := m.session.takePendingPartition(f.req.Epoch, testPartitionID(a.partition))
		if p == nil || p.generation != p.requestGeneration || a.leaderChanged {
			continue
		}
		require.Equal(m.t, p.fetchOffset, a.from, "records come in order, without gaps or repetitions")
		p.fetchOffset = a.to
	}
	if f.sessionID == 0 {
		m.session.reset()
	}
}

// dropRequest fails a request without a response.
func (m *fetchSessionModel) dropRequest(f *modelFetchRequest) {
	if m.delayedRequest == f {
		m.delayedRequest = nil
		delete(m.brokerSessions, f.sessionID)
	}
	f.lost = true
	m.handleResponse(f)
}
