package txn

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// TestModel runs rival owners of one transactional ID, in both protocol versions, against
// coordinators that crash and are deposed. Messages are lost, duplicated and reordered without limit.
// The participants are an abstract form of rules T3 and T5; package replica/internal/replicatest runs the
// real ones. It checks I21, I23 and I24.
func TestModel(t *testing.T) {
	commits := 0
	seeds := sample.Seeds(t, 1, sample.Of(2000), func(t *testing.T, seed uint64) { commits += runModel(t, seed) })
	if seeds > 1 && commits < 2*seeds {
		t.Fatalf("only %d commits in %d seeds", commits, seeds)
	}
	t.Logf("%d commits in %d seeds", commits, seeds)
}

type model struct {
	t    *testing.T
	rand *rand.Rand
	now  time.Time
	calm bool // no more faults, and no new transactions

	inFlight     []func()
	committed    []log.Record
	terms        []*modelTerm // the last one is the real coordinator
	participants [3]modelParticipant
	owners       []*modelOwner
	attempts     []*modelAttempt
	lastID       int64
	lastToken    uint64
	callbacks    map[uint64]func(any)
}

// A modelTerm is a coordinator, and the outputs that wait for its records to be committed.
type modelTerm struct {
	*Coordinator
	uncommitted []Output
}

type modelParticipant struct {
	lastSerial map[int64]int64
	open       map[Identity][]*modelAttempt
}

// A modelAttempt is one transaction as its owner sees it.
type modelAttempt struct {
	identity Identity
	written  map[int]bool // acknowledged, by participant
	outdated bool         // another owner's Init had returned before End was first sent
	reported Verdict
	applied  map[int]Verdict
}

type modelOwner struct {
	token    partition.UUID
	v2       bool
	identity Identity
	fenced   bool
	call     int    // identifies the request whose response it awaits
	retry    func() // sends that request again
}

func (m *model) chance(percent int) bool { return !m.calm && m.rand.IntN(100) < percent }

// send delivers a message zero or more times, at any later time.
func (m *model) send(deliver func()) {
	if !m.chance(3) {
		m.inFlight = append(m.inFlight, deliver)
	}
	if m.chance(5) {
		m.inFlight = append(m.inFlight, deliver)
	}
}

func (m *model) current() *modelTerm { return m.terms[len(m.terms)-1] }

func (m *model) elect() {
	c := NewCoordinator("t", Config{LastEpoch: 3, NewProducerID: func() int64 { m.lastID++; return m.lastID }})
	for _, rec := range m.committed {
		if err := c.Load(rec); err != nil {
			m.t.Fatalf("%v", err)
		}
	}
	m.terms = append(m.terms, &modelTerm{Coordinator: c})
	m.step(m.current(), Loaded{})
}

func (m *model) step(term *modelTerm, in Input) {
	out := term.Step(m.now, in)
	if len(term.uncommitted) > 0 || len(out.Records) > 0 || out.Barrier {
		term.uncommitted = append(term.uncommitted, out)
	} else {
		m.release(term, out)
	}
}

func (m *model) commitOne() {
	if term := m.current(); len(term.uncommitted) > 0 {
		out := term.uncommitted[0]
		term.uncommitted, m.committed = term.uncommitted[1:], append(m.committed, out.Records...)
		m.release(term, out)
	}
}

func (m *model) release(term *modelTerm, out Output) {
	for _, r := range out.Replies {
		m.send(func() { m.callbacks[r.Token](r.Response) })
	}
	if out.Markers != nil {
		m.deliverMarkers(term, out.Markers.Marker, out.Markers.Participants)
	}
}

func (m *model) deliverMarkers(term *modelTerm, marker log.Marker, remaining []Participant) {
	if len(remaining) == 0 {
		m.inFlight = append(m.inFlight, func() { m.step(term, Marked{Serial: marker.Serial}) })
		return
	}
	mark := func() { m.mark(int(remaining[0].Partition.Partition), marker) }
	m.send(mark) // an attempt that has timed out
	m.inFlight = append(m.inFlight, func() {
		if term == m.current() || m.chance(50) {
			mark()
			m.deliverMarkers(term, marker, remaining[1:])
		}
	})
}

func (m *model) mark(n int, marker log.Marker) {
	p := &m.participants[n]
	if marker.Serial <= p.lastSerial[marker.ProducerID] {
		return
	}
	p.lastSerial[marker.ProducerID] = marker.Serial
	id := Identity{marker.ProducerID, marker.ProducerEpoch}
	for _, a := range p.open[id] {
		a.applied[n] = VerdictOf(marker.Commit)
	}
	delete(p.open, id)
}

// request passes a message to the real coordinator, or sometimes to a deposed one.
func (m *model) request(message any, callback func(any)) {
	term := m.current()
	if m.chance(15) {
		term = m.terms[max(0, len(m.terms)-2-m.rand.IntN(2))]
	}
	m.lastToken++
	m.callbacks[m.lastToken] = callback
	m.step(term, Request{Token: m.lastToken, Message: message})
}

// call sends an owner's request until handle accepts a response. Without Bump, a request that arrives
// after its sender has moved on can hit the next transaction, so the model drops those.
func (m *model) call(o *modelOwner, deliver func(respond func(any)), handle func(any) (done bool)) {
	o.call++
	call := o.call
	o.retry = func() {
		m.send(func() {
			if o.v2 || o.call == call {
				deliver(func(response any) {
					if o.call == call && !handle(response) {
						o.retry()
					}
				})
			}
		})
	}
	o.retry()
}

func (m *model) stop(o *modelOwner) { o.call, o.retry, o.fenced = o.call+1, nil, true }

func (m *model) init(o *modelOwner) {
	req := InitRequest{Owner: o.token, Previous: o.identity, TimeoutMs: 20_000, Home: memberHome}
	m.call(o, func(respond func(any)) { m.request(req, respond) }, func(response any) bool {
		switch r := response.(InitResponse); r.Code {
		case partition.TransactionCompleting:
			return false
		case partition.OK:
			o.identity = r.Producer
			m.begin(o)
		default:
			m.stop(o)
		}
		return true
	})
}

func (m *model) begin(o *modelOwner) {
	if m.calm {
		m.stop(o)
		return
	}
	a := &modelAttempt{identity: o.identity, written: map[int]bool{}, applied: map[int]Verdict{}}
	m.attempts = append(m.attempts, a)
	m.write(o, a, m.rand.Perm(len(m.participants))[:1+m.rand.IntN(len(m.participants))])
}

func participantNumber(n int) []Participant {
	return []Participant{{Partition: partition.ID{Partition: partition.PartitionID(n)}}}
}

// write writes to the participants one after the other, and then ends the transaction.
func (m *model) write(o *modelOwner, a *modelAttempt, to []int) {
	if len(to) == 0 {
		m.end(o, a, !m.chance(20))
		return
	}
	proceed := func(next func()) func(any) bool {
		return func(response any) bool {
			switch code := response.(JoinResponse).Code; {
			case code == partition.TransactionCompleting && !(o.v2 && m.chance(30)):
				return false
			case code == partition.OK:
				next()
			case o.v2:
				m.end(o, a, false)
			default:
				a.reported = Aborted
				m.init(o)
			}
			return true
		}
	}
	produce := func() {
		m.call(o, func(respond func(any)) { m.append(to[0], a, o.v2, respond) }, proceed(func() {
			a.written[to[0]] = true
			m.write(o, a, to[1:])
		}))
	}
	if o.v2 {
		produce()
		return
	}
	add := JoinRequest{Producer: a.identity, Add: true, Participants: participantNumber(to[0])}
	m.call(o, func(respond func(any)) { m.request(add, respond) }, proceed(produce))
}

// append is the participant's side of rule T3.
func (m *model) append(n int, a *modelAttempt, add bool, respond func(any)) {
	p := &m.participants[n]
	store := func() {
		if _, duplicate := a.applied[n]; !duplicate {
			p.open[a.identity], a.applied[n] = append(p.open[a.identity], a), Unknown
		}
		m.send(func() { respond(JoinResponse{}) })
	}
	if len(p.open[a.identity]) > 0 {
		store()
		return
	}
	m.request(JoinRequest{Producer: a.identity, Add: add, Participants: participantNumber(n)}, func(response any) {
		switch r := response.(JoinResponse); {
		case r.Code != partition.OK:
			m.send(func() { respond(r) })
		case r.Serial > p.lastSerial[a.identity.ID]:
			store()
		default:
			m.send(func() { respond(JoinResponse{Code: partition.TransactionCompleting}) })
		}
	})
}

func (m *model) end(o *modelOwner, a *modelAttempt, commit bool) {
	a.outdated = slices.ContainsFunc(m.owners, func(rival *modelOwner) bool {
		return rival != o && (rival.identity.ID > a.identity.ID || rival.identity.ID == a.identity.ID && rival.identity.Epoch > a.identity.Epoch)
	})
	req := EndRequest{Producer: a.identity, Commit: commit, Bump: o.v2, AwaitMarkers: m.chance(50)}
	m.call(o, func(respond func(any)) { m.request(req, respond) }, func(response any) bool {
		r := response.(EndResponse)
		if a.reported = r.Verdict; !commit {
			a.reported = Aborted
		}
		switch {
		case r.Code == partition.OK && r.Verdict != VerdictOf(commit):
			m.t.Fatalf("End(commit: %v) succeeded with the verdict %d", commit, r.Verdict)
		case r.Code == partition.OK, r.Code == partition.TransactionAborted && o.v2:
			if o.v2 {
				o.identity = r.Producer
			}
			m.begin(o)
		case r.Code == partition.InvalidTransactionState && commit:
			m.t.Fatalf("the commit of an open transaction is invalid")
		default:
			m.init(o)
		}
		return true
	})
}

func (m *model) startOwner() {
	o := &modelOwner{token: partition.UUID{byte(len(m.owners) + 1)}, v2: m.rand.IntN(2) == 0}
	if o.v2 && m.rand.IntN(2) == 0 {
		o.token = MemberOwner("g", o.token.String())
	}
	m.owners = append(m.owners, o)
	m.init(o)
}

func (m *model) advance() {
	m.now = m.now.Add(400 * time.Millisecond)
	for _, term := range m.terms[max(0, len(m.terms)-3):] {
		m.step(term, Tick{})
	}
	for _, o := range m.owners {
		if o.retry != nil {
			o.retry()
		}
	}
}

// deliverOne mostly picks a recent message, so that transactions finish while old ones linger.
func (m *model) deliverOne() {
	i := m.rand.IntN(len(m.inFlight))
	if m.chance(70) {
		i = len(m.inFlight) - 1
	}
	deliver := m.inFlight[i]
	m.inFlight = slices.Delete(m.inFlight, i, i+1)
	deliver()
}

func runModel(t *testing.T, seed uint64) (commits int) {
	m := &model{t: t, rand: rand.New(rand.NewPCG(seed, 0)), now: time.Unix(1_700_000_000, 0), callbacks: map[uint64]func(any){}}
	for i := range m.participants {
		m.participants[i] = modelParticipant{map[int64]int64{}, map[Identity][]*modelAttempt{}}
	}
	m.elect()
	m.startOwner()
	for range 2000 {
		switch n := m.rand.IntN(1000); {
		case n < 10:
			m.elect()
		case n < 12 || n < 100 && !slices.ContainsFunc(m.owners, func(o *modelOwner) bool { return !o.fenced }):
			if len(m.owners) < 200 {
				m.startOwner()
			}
		case n >= 100 && n < 102:
			m.now = m.now.Add(20 * time.Second)
		case n >= 102 && n < 104:
			m.request(AbortRequest{Serial: m.current().serial}, func(any) {})
		case n >= 104 && n < 110:
			m.step(m.current(), MemberAbsent{})
		case n >= 110 && n < 120:
			m.step(m.current(), embeddingBroker(m.chance(50)))
		case n < 150:
			m.advance()
		case n < 400:
			m.commitOne()
		case len(m.inFlight) > 0:
			m.deliverOne()
		}
	}
	m.calm = true
	for range 100 { // longer than the timeout
		for m.advance(); len(m.inFlight)+len(m.current().uncommitted) > 0; m.commitOne() {
			if len(m.inFlight) > 0 {
				m.deliverOne()
			}
		}
	}
	return m.check()
}

func (m *model) check() (commits int) {
	for i, a := range m.attempts {
		verdict := a.reported
		for n, applied := range a.applied {
			switch {
			case applied == Unknown:
				m.t.Fatalf("I23: transaction %d is still open at participant %d", i, n)
			case verdict != Unknown && applied != verdict:
				m.t.Fatalf("I21: transaction %d has the verdicts %v, and %d was reported", i, a.applied, a.reported)
			}
			verdict = applied
		}
		if verdict == Committed {
			commits++
		}
		if verdict == Committed && a.outdated {
			m.t.Fatalf("I24: transaction %d has committed after another owner's Init", i)
		}
	}
	return commits
}
