package kafka

import (
	"context"
	"crypto/rand"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/partition"
)

const (
	// longestSession is after how long a silence of this listener a coordinator takes its members for
	// dead. A client may have a longer session with the listener.
	longestSession = 10 * time.Second
	joinWithin     = 10 * time.Second // the first answer of a coordinator
)

// A member stands in a group of Samsa's for a Kafka client. It lives as long as the client is heard.
type member struct {
	l        *Listener
	id       string
	group    string
	instance string        // group.instance.id; empty: none
	host     string        // of the client
	patience time.Duration // with a silent client

	ctx    context.Context // ends with the member
	end    context.CancelFunc
	kick   chan struct{} // look at the time again
	joined chan struct{} // closed once the coordinator has answered

	mu       sync.Mutex // guards all below
	session  *group.Session
	plain    *group.Session // replaces session if the coordinator lacks the assignor; nil: none
	topics   []string
	held     []partition.ID // what the client may have
	revoking []partition.ID // what the client has to give up
	news     chan struct{}  // closed when held grows
	answered bool
	resumed  bool           // another listener has spoken for the member before
	lost     bool           // the client must join as a new member
	over     bool           // a static member's partitions need not wait for its instance
	fatal    partition.Code // the coordinator has refused the member
	sequence int64          // of the newest commit
	heard    time.Time
	classic  classic
	modern   modern
}

// A wish is what a client says when it joins.
type wish struct {
	group, instance, client, host, rack string
	assignor                            string // empty: the coordinator's default
	topics                              []string
	session, rebalance                  time.Duration
}

// newMember joins a group for a client. It returns Kafka's number of the error if there is one.
func (l *Listener) newMember(id string, w wish) (*member, int16) { return l.addMember(id, w, nil) }

// addMember makes a member. If was is nil, the member joins its group. Otherwise it is in the group already; then another
// request of the client may have come first, and addMember returns its member. A listener that closes takes no members,
// because none could leave any more.
func (l *Listener) addMember(id string, w wish, was *group.MemberInfo) (*member, int16) {
	now := time.Now()
	m := &member{
		l: l, id: id, group: w.group, instance: w.instance, host: w.host, patience: w.session, topics: w.topics, heard: now,
		kick: make(chan struct{}, 1), joined: make(chan struct{}), news: make(chan struct{}),
	}
	if was == nil {
		m.session = group.NewSession(l.sessionOf(id, w))
		m.withoutChoice(w)
	} else {
		m.adopted(now, w, was)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closing {
		return nil, coordinatorMissing
	}
	if other := l.members[id]; other != nil && was != nil {
		return other, 0
	}
	m.ctx, m.end = context.WithCancel(l.ctx)
	l.members[id] = m
	l.ended.Go(m.run)
	return m, 0
}

// sessionOf describes a member to its coordinator. The partitions of a static member wait for its instance as long as the
// client's session, also if this listener ends.
func (l *Listener) sessionOf(id string, w wish) group.SessionConfig {
	seen, _ := l.router.View.Changed()
	session := min(w.session, longestSession)
	if w.instance != "" {
		session = w.session
	}
	return group.SessionConfig{
		Group: w.group, Member: id, Topics: w.topics, Client: shortened(w.client), Rack: shortened(w.rack), Home: l.behind.Home, Seen: seen,
		Session: session, Rebalance: w.rebalance, Instance: w.instance, Assignor: w.assignor,
	}
}

// tooLong reports whether one of the names is too long for a coordinator to decode.
func tooLong(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return len(name) > group.MaxName })
}

// shortened cuts a label that identifies nothing to the length that a coordinator stores.
func shortened(label string) string { return label[:min(len(label), group.MaxName)] }

// newID returns a member id that no other member ever has.
func (l *Listener) newID() string { return l.name + "-" + rand.Text() }

// foreign reports whether a member id comes from another listener. That one has probably ended, because
// clients stay with a listener that works.
func (l *Listener) foreign(id string) bool { return id != "" && !strings.HasPrefix(id, l.name+"-") }

// bury takes a member of another listener out of its group, so that its partitions are free at once. Its
// client is about to join again. With the epoch LeaveForNow, a static member's partitions wait for its instance.
func (l *Listener) bury(ctx context.Context, name, id string, epoch group.MemberEpoch) {
	ctx, cancel := context.WithTimeout(ctx, joinWithin)
	defer cancel()
	newest := group.HeartbeatRequest{Group: name, Member: id, Epoch: epoch, Sequence: math.MaxInt64, SessionMs: -1, RebalanceMs: -1}
	_, _ = l.router.Heartbeat(ctx, newest) // otherwise its session ends soon
}

// member returns the member that a client names, and notes that the client lives. Nil: the client must join
// again.
func (l *Listener) member(id, group string) *member {
	l.mu.Lock()
	m := l.members[id]
	l.mu.Unlock()
	if m == nil || m.group != group {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.lost {
		return nil
	}
	m.heard = time.Now()
	return m
}

// run keeps the member in its group until it leaves.
func (m *member) run() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	defer m.forget()
	for {
		select {
		case <-timer.C:
		case <-m.kick:
		case <-m.ctx.Done():
			return
		}
		m.mu.Lock()
		silent := m.heard.Add(m.patience)
		if !time.Now().Before(silent) {
			m.lost, m.over = true, true
		}
		gone := m.lost
		m.mu.Unlock()
		var wake time.Time
		if gone {
			wake = m.step(group.Quit{})
		} else {
			wake = m.step(group.Tick{})
		}
		if !gone && (wake.IsZero() || silent.Before(wake)) {
			wake = silent
		}
		timer.Reset(max(time.Until(wake), time.Millisecond))
	}
}

// forget removes the member from those that clients can name.
func (m *member) forget() {
	m.end()
	m.l.mu.Lock()
	defer m.l.mu.Unlock()
	if m.l.members[m.id] == m {
		delete(m.l.members, m.id)
	}
}

// quit takes the member out of its group for good. It waits until the coordinator has confirmed that, for at most
// a while.
func (m *member) quit(atMost time.Duration) {
	m.mu.Lock()
	m.over = true
	m.mu.Unlock()
	m.pause(atMost)
}

// pause is quit, but the partitions of a static member wait for its instance.
func (m *member) pause(atMost time.Duration) {
	m.mu.Lock()
	m.lost = true
	m.mu.Unlock()
	m.wakeUp()
	select {
	case <-m.ctx.Done():
	case <-time.After(atMost):
	}
}

// stays reports whether the member stays in its group if this listener closes, because its client keeps the partitions at
// another one. See adopt.
func (m *member) stays() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.instance != "" && m.modern.answered && !m.lost
}

func (m *member) wakeUp() {
	select {
	case m.kick <- struct{}{}:
	default:
	}
}

// step gives the session an input, and does what it asks for. It returns when the session wants to look at
// the time again.
func (m *member) step(in group.SessionInput) time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := m.session.Step(time.Now(), in)
	if out.Fatal == partition.Unsupported && m.plain != nil {
		m.session, m.plain = m.plain, nil
		out = m.session.Step(time.Now(), group.Tick{})
	}
	if (m.answered || m.resumed) && m.session.Epoch() == group.Join { // the coordinator has forgotten it, or cannot be reached
		if !m.lost {
			m.wakeUp() // to leave, since the client joins as a new member
		}
		m.held, m.revoking, m.lost = nil, nil, true
		if out.Send != nil && out.Send.Epoch == group.Join {
			out.Send = nil
		}
	}
	m.held = minus(m.held, out.Revoke)
	m.revoking = append(m.revoking, out.Revoke...)
	if done, ok := in.(group.Revoked); ok {
		m.revoking = minus(m.revoking, done.Partitions)
	}
	if len(out.Assigned) > 0 {
		m.held = append(m.held, out.Assigned...)
		close(m.news)
		m.news = make(chan struct{})
	}
	got, answer := in.(group.Answered)
	confirmed := m.session.Epoch() > group.Join && got.Response.Code == partition.OK
	if answer && !m.answered && (confirmed || m.resumed && m.lost || out.Fatal != partition.OK) {
		m.answered, m.fatal = true, out.Fatal
		close(m.joined)
	}
	if out.Send != nil {
		req := *out.Send
		if req.Epoch == group.LeaveForNow && m.over {
			req.Epoch = group.Leave
		}
		m.l.ended.Go(func() { m.send(req) })
	}
	if out.Left || out.Fatal != partition.OK {
		m.lost = true
		m.end()
	}
	return out.Wake
}

// send sends one heartbeat to the coordinator.
func (m *member) send(req group.HeartbeatRequest) {
	ctx, cancel := context.WithTimeout(m.ctx, longestSession)
	defer cancel()
	resp, err := m.l.router.Heartbeat(ctx, req)
	if m.ctx.Err() != nil {
		return
	}
	if err != nil {
		m.step(group.Unanswered{Sequence: req.Sequence})
	} else {
		m.step(group.Answered{Sequence: req.Sequence, Response: resp})
	}
	m.wakeUp()
}

// awaitJoined waits until the coordinator has answered. It returns Kafka's number of the error.
func (m *member) awaitJoined(ctx context.Context) int16 {
	late := time.NewTimer(joinWithin)
	defer late.Stop()
	select {
	case <-m.joined:
	case <-late.C:
		return coordinatorMissing
	case <-ctx.Done():
		return coordinatorMissing
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return inGroup(m.fatal)
}

// bears returns what the next commit of the member must bear.
func (m *member) bears() (id string, epoch group.MemberEpoch, sequence int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sequence++
	return m.id, m.session.Epoch(), m.sequence
}

// subscribe tells the coordinator if the client wants other topics than before.
func (m *member) subscribe(topics []string) {
	m.mu.Lock()
	same := slices.Equal(m.topics, topics)
	m.topics = topics
	m.mu.Unlock()
	if !same {
		m.step(group.Subscribe{Topics: topics})
		m.wakeUp()
	}
}

// has notes what the client has now. What it no longer has, and must not, is free for others.
func (m *member) has(owned []partition.ID) {
	m.mu.Lock()
	gone := minus(m.revoking, owned)
	m.mu.Unlock()
	if len(gone) > 0 {
		m.step(group.Revoked{Partitions: gone})
		m.wakeUp()
	}
}

// minus returns the elements of a that are not in b.
func minus(a, b []partition.ID) []partition.ID {
	if len(a) == 0 || len(b) == 0 {
		return a
	}
	drop := make(map[partition.ID]bool, len(b))
	for _, id := range b {
		drop[id] = true
	}
	return slices.DeleteFunc(slices.Clone(a), func(id partition.ID) bool { return drop[id] })
}

// placed returns the partitions of a topic by their ids.
func (l *Listener) placed(topic string, partitions []int32) []partition.ID {
	t, _ := l.router.View.Topic(topic)
	ids := make([]partition.ID, len(partitions))
	for i, p := range partitions {
		ids[i] = partition.ID{Topic: t.ID, Partition: partition.PartitionID(p)}
	}
	return ids
}
