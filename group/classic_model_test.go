package group

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
)

// The model runs classic clients, eager, cooperative and static, beside Samsa consumers. Clients
// start, leave, crash, pause and resubscribe, responses are lost, and the coordinator is reloaded
// from its compacted records. It checks after every event that
//
//   - no partition has two owners with valid sessions;
//   - a reloaded coordinator has the state of its predecessor;
//   - a group expires only if it has stayed empty, and then leaves no record;
//   - a commit is accepted only if no other client owns the partition;
//   - a client that is not in a rebalance can commit, whatever mode its group changes to;
//
// and once the faults end, that every partition finds an owner and the group is in the right mode.
func TestModelOfGroupsWithClassicClients(t *testing.T) {
	modeChanges := 0
	seeds := sample.Seeds(t, 0, sample.Of(400), func(t *testing.T, seed uint64) {
		m := &classicModel{t: t, now: time.Unix(1000, 0), log: map[string][]byte{}, waiting: map[uint64]func(any){}}
		m.random = rand.New(rand.NewPCG(seed, 0))
		m.run()
		modeChanges += m.modeChanges
	})
	if seeds > 1 && modeChanges < seeds {
		t.Errorf("only %d changes of mode", modeChanges)
	}
}

const (
	modelSession   = 10 * time.Second
	modelRebalance = 40 * time.Second
)

var modelTopics = []Topic{{Name: "a", ID: partition.UUID{1}, Partitions: 4}, {Name: "b", ID: partition.UUID{2}, Partitions: 4}}

// A modelMask is a set of partitions, with one bit for each.
type modelMask uint8

func (s modelMask) ids() (ids []partition.ID) {
	for i := range 8 {
		if s&(1<<i) != 0 {
			ids = append(ids, modelTopics[i/4].Partition(i%4))
		}
	}
	return ids
}

func (s modelMask) topics() (all []classic.TopicPartitions, names []string) {
	for _, id := range s.ids() {
		if name := modelTopics[id.Topic[0]-1].Name; !slices.Contains(names, name) {
			all, names = append(all, classic.TopicPartitions{Topic: name}), append(names, name)
		}
		all[len(all)-1].Partitions = append(all[len(all)-1].Partitions, int32(id.Partition))
	}
	return all, names
}

type classicModel struct {
	t           *testing.T
	random      *rand.Rand
	now, wake   time.Time
	faulty      bool
	coordinator *Coordinator
	meter       *limits.Meter
	log         map[string][]byte    // the latest value of each key
	waiting     map[uint64]func(any) // by token; called with nil if the response is lost
	lastID      uint64
	clients     [5]*modelClient // nil if stopped; the last is a Samsa consumer
	modeChanges int
	idleVersion uint64 // at the last call of expireIfIdle
	usedSince   bool   // the group has had a member since then
}

type modelClient struct {
	classic.Identity
	cooperative  bool
	subscribed   modelMask
	owned        modelMask
	revoking     modelMask // still owned until the next commit
	generation   int32
	next         classic.Op
	assignments  []classic.MemberAssignment
	inFlight     bool
	sessionEnd   time.Time
	pausedUntil  time.Time
	samsaSession *Session
}

func (m *classicModel) fail(format string, args ...any) {
	m.t.Helper()
	m.t.Fatalf(format, args...)
}

func (m *classicModel) run() {
	m.reload()
	for step := range 500 {
		m.faulty, m.now = step < 300, m.now.Add(500*time.Millisecond)
		if !m.wake.IsZero() && !m.now.Before(m.wake) {
			m.step(Tick{})
		}
		if m.faulty && step%10 == 0 {
			m.expireIfIdle()
		}
		if m.faulty && m.random.IntN(8) == 0 {
			m.injectFault()
		}
		for _, c := range m.clients {
			switch {
			case c == nil || m.now.Before(c.pausedUntil) || m.random.IntN(3) == 0:
			case c.samsaSession != nil:
				m.stepSamsaConsumer(c, Tick{})
			case !c.inFlight:
				m.stepClassicClient(c)
			}
		}
	}
	var subscribed, owned modelMask
	for _, c := range m.clients {
		if c != nil {
			subscribed, owned = subscribed|c.subscribed, owned|m.validlyOwned(c)
		}
	}
	info := m.coordinator.Info()
	if owned != subscribed || subscribed != 0 && (info.Status != Settled || m.coordinator.inClassicMode() != (m.clients[4] == nil)) {
		m.fail("partitions %08b of %08b are owned in %+v", owned, subscribed, info)
	}
	for _, c := range m.clients {
		if c != nil && !slices.ContainsFunc(info.Members, func(i MemberInfo) bool { return i.ID == c.ID && slices.Equal(i.Assigned, m.validlyOwned(c).ids()) }) {
			m.fail("%s owns %08b, unlike in %+v", c.ID, m.validlyOwned(c), info)
		}
	}
}

// expireIfIdle requests the group's expiry with the version that the previous call has found.
func (m *classicModel) expireIfIdle() {
	m.waiting[0] = func(response any) {
		if expired, _ := response.(bool); expired && (m.usedSince || len(m.log) > 0) {
			m.fail("the group has expired with %d records left; used in the meantime: %v", len(m.log), m.usedSince)
		}
	}
	m.step(expireIfIdle{version: m.idleVersion})
	m.idleVersion, _ = m.coordinator.idleVersion()
	m.usedSince = len(m.coordinator.members) > 0
}

func (m *classicModel) injectFault() {
	i := []int{0, 1, 2, 3, 4, 4}[m.random.IntN(6)]
	switch c, n := m.clients[i], m.random.IntN(7); {
	case c == nil:
		m.clients[i] = m.newClient(i)
	case n == 0:
		m.reload()
	case n == 1:
		c.pausedUntil = m.now.Add(time.Duration(m.random.IntN(15)) * time.Second)
	case n == 2 && c.Instance == "" && c.samsaSession == nil && !c.inFlight:
		c.subscribed, c.next = []modelMask{0x0f, 0xf0, 0xff}[m.random.IntN(3)], classic.Join
	case n == 3:
		m.clients[i] = nil
	case c.samsaSession != nil:
		m.clients[i] = nil
		m.stepSamsaConsumer(c, Quit{})
	case n == 4:
		m.clients[i] = nil
		m.send(classic.Request{Op: classic.Leave, Leaving: []classic.Identity{c.Identity}}, func(*classic.Response) {})
	}
}

func (m *classicModel) newID() uint64 { m.lastID++; return m.lastID }

func (m *classicModel) newClient(i int) *modelClient {
	c := &modelClient{subscribed: 0xff, next: classic.Join, cooperative: i >= 2}
	switch i {
	case 0:
		c.Instance = "static"
	case 4:
		c.ID = fmt.Sprint("samsa-", m.newID())
		c.samsaSession = NewSession(SessionConfig{Group: "g", Member: c.ID, Topics: []string{"a", "b"}, Session: modelSession, Rebalance: modelRebalance})
	}
	return c
}

// reload replaces the coordinator. It loads the records in random order, as compaction allows.
func (m *classicModel) reload() {
	previous := m.coordinator
	m.coordinator = newCoordinator("g", Config{})
	m.meter = attachMeter(m.coordinator, limits.Unlimited)
	keys := slices.Sorted(maps.Keys(m.log))
	m.random.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
	for _, key := range keys {
		_, rec, err := decodeRecord([]byte(key), m.log[key])
		if err != nil {
			m.fail("%v", err)
		}
		m.coordinator.Load(rec)
	}
	if previous != nil && durableState(previous) != durableState(m.coordinator) {
		m.fail("the coordinator had\n%s\nbut has stored\n%s", durableState(previous), durableState(m.coordinator))
	}
	lost := m.waiting
	m.waiting = map[uint64]func(any){}
	m.step(Loaded{})
	for _, token := range slices.Sorted(maps.Keys(lost)) {
		lost[token](nil)
	}
}

// durableState formats the state that the next coordinator must find in the records.
func durableState(c *Coordinator) string {
	text := fmt.Sprintln(c.groupEpoch, c.targetEpoch, c.groupRecord, c.topics, c.classicHeader)
	for _, id := range c.memberIDs {
		m := c.members[id]
		text += fmt.Sprintln(m.record, m.options.Instance, m.options.Assignor, m.options.Away, m.targetAssignment, m.currentAssignment, m.classic)
	}
	return text
}

func (m *classicModel) step(in Input) {
	wasClassic := m.coordinator.inClassicMode()
	out := m.coordinator.Step(m.now, in)
	if m.wake = out.Wake; wasClassic != m.coordinator.inClassicMode() && len(m.coordinator.members) > 1 {
		m.modeChanges++
	}
	m.usedSince = m.usedSince || len(m.coordinator.members) > 0
	for _, rec := range out.Records {
		key, value := EncodeRecord("g", rec)
		if m.log[string(key)] = value; value == nil {
			delete(m.log, string(key))
		}
	}
	if err := checkUsage(m.coordinator, m.meter); err != nil {
		m.fail("%v", err)
	}
	if len(out.Records) > 0 {
		if err := m.coordinator.Check(); err != nil {
			m.fail("%v", err)
		}
	}
	for _, r := range out.Replies {
		deliver := m.waiting[r.Token]
		delete(m.waiting, r.Token)
		if m.faulty && m.random.IntN(20) == 0 {
			r.Response = nil
		}
		deliver(r.Response)
	}
	var owned modelMask
	for _, c := range m.clients {
		if twice := owned & m.validlyOwned(c); twice != 0 {
			m.fail("%s is the second owner of %08b", c.ID, twice)
		}
		owned |= m.validlyOwned(c)
	}
}

// validlyOwned returns the partitions that a client may consume now.
func (m *classicModel) validlyOwned(c *modelClient) (owned modelMask) {
	switch {
	case c == nil:
	case c.samsaSession != nil:
		for i := range 8 {
			if c.samsaSession.Holds(m.now, modelTopics[i/4].Partition(i%4)) {
				owned |= 1 << i
			}
		}
	case c.inFlight && c.next != classic.Heartbeat || m.now.Before(c.sessionEnd): // a session does not expire during a wait
		owned = c.owned
	}
	return owned
}

func (m *classicModel) send(r classic.Request, deliver func(*classic.Response)) {
	token := m.newID()
	m.waiting[token] = func(response any) {
		if resp, ok := response.(classic.Response); ok {
			deliver(&resp)
		} else {
			deliver(nil)
		}
	}
	m.step(classicInput{token: token, request: r, topics: modelTopics})
}

func (m *classicModel) stepSamsaConsumer(c *modelClient, in SessionInput) {
	out := c.samsaSession.Step(m.now, in)
	if r := out.Send; r != nil {
		token := m.newID()
		m.waiting[token] = func(response any) {
			if resp, ok := response.(HeartbeatResponse); ok && c == m.clients[4] && !m.now.Before(c.pausedUntil) {
				m.stepSamsaConsumer(c, Answered{Sequence: r.Sequence, Response: resp})
			}
		}
		m.step(Heartbeat{Token: token, Request: *r, Topics: modelTopics})
	}
	if len(out.Revoke) > 0 {
		m.stepSamsaConsumer(c, Revoked{Partitions: out.Revoke})
	}
}

func (m *classicModel) stepClassicClient(c *modelClient) {
	m.commit(c)
	if !m.now.Before(c.sessionEnd) && c.owned != 0 {
		c.owned, c.next = 0, classic.Join
	}
	r := classic.Request{Op: c.next, Member: classic.Member{Identity: c.Identity}, Generation: c.generation, Assignments: c.assignments}
	if r.Op == classic.Join {
		if !c.cooperative {
			c.owned = 0
		}
		_, topics := c.subscribed.topics()
		c.generation, r.ProtocolType, r.NewID, r.RequireID = -1, consumerProtocolType, fmt.Sprint("client-", m.newID()), true
		r.Member.SessionMs, r.Member.RebalanceMs = int32(modelSession.Milliseconds()), int32(modelRebalance.Milliseconds())
		r.Member.Protocols = []classic.Protocol{{Name: "roundrobin", Metadata: []byte{byte(c.subscribed), byte(c.owned)}}}
		r.Member.Subscription = classic.Subscription{Topics: topics, Owned: c.owned.ids(), Translatable: true}
	}
	c.inFlight = true
	m.send(r, func(resp *classic.Response) {
		if c.inFlight = false; resp != nil {
			m.handleResponse(c, r.Op, resp)
		}
	})
}

func (m *classicModel) handleResponse(c *modelClient, op classic.Op, resp *classic.Response) {
	c.next = classic.Join
	switch {
	case resp.Error == classic.MemberIDRequired:
		c.ID = resp.MemberID
	case resp.Error == classic.RebalanceInProgress && op == classic.Heartbeat:
		c.sessionEnd = m.now.Add(modelSession)
	case resp.Error == classic.RebalanceInProgress:
	case resp.Error != 0:
		c.ID, c.owned = "", 0
	case op == classic.Join:
		c.ID, c.generation, c.next, c.assignments = resp.MemberID, resp.Generation, classic.Sync, assignCooperatively(resp.Members)
		c.sessionEnd = m.now.Add(modelSession)
	case op == classic.Sync:
		var assigned modelMask
		for _, t := range resp.Assignment.Topics {
			for _, p := range t.Partitions {
				assigned |= 1 << (4*int32(t.Topic[0]-'a') + p)
			}
		}
		if assigned&^c.subscribed != 0 {
			m.fail("%s subscribes to %08b and gets %08b", c.ID, c.subscribed, assigned)
		}
		if c.owned&^assigned == 0 {
			c.next = classic.Heartbeat
		}
		c.owned, c.sessionEnd = c.owned|assigned, m.now.Add(modelSession)
		c.revoking = c.owned &^ assigned
	default:
		c.next, c.sessionEnd = classic.Heartbeat, m.now.Add(modelSession)
	}
}

// commit commits the client's partitions, even if its session has expired. It then releases those
// that it must revoke.
func (m *classicModel) commit(c *modelClient) {
	defer func() { c.owned, c.revoking = c.owned&^c.revoking, 0 }()
	if c.owned == 0 {
		return
	}
	r := classic.Request{Op: classic.Commit, Member: classic.Member{Identity: c.Identity}, Generation: c.generation}
	r.Commits = []offsets.PartitionCommit{{ID: c.owned.ids()[0], Offset: 1}}
	m.send(r, func(resp *classic.Response) {
		if resp == nil {
			return
		}
		accepted := resp.Error == 0 && resp.Committed[0] == partition.OK
		if !accepted && c.generation >= 0 && c.next != classic.Sync && m.now.Before(c.sessionEnd) && resp.Error != classic.RebalanceInProgress {
			m.fail("the commit of %s is rejected: %+v", c.ID, resp)
		}
		for _, other := range m.clients {
			if accepted && other != c && m.validlyOwned(other)&c.owned != 0 {
				m.fail("%s commits a partition of %s", c.ID, other.ID)
			}
		}
	})
}

// assignCooperatively is the leader's assignor. It withholds partitions that another member owns.
func assignCooperatively(members []classic.MemberMetadata) (all []classic.MemberAssignment) {
	shares, owned := make([]modelMask, len(members)), modelMask(0)
	for _, member := range members {
		owned |= modelMask(member.Metadata[1])
	}
	for p := range 8 {
		for n := range members {
			if i := (p + n) % len(members); members[i].Metadata[0]&(1<<p) != 0 {
				shares[i] |= 1 << p
				break
			}
		}
	}
	for i, member := range members {
		topics, _ := (shares[i] &^ (owned &^ modelMask(member.Metadata[1]))).topics()
		all = append(all, classic.MemberAssignment{ID: member.ID, Assignment: classic.Assignment{Topics: topics}})
	}
	return all
}
