package kafka

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A led group lives in the memory of one listener: the one at the group's coordinator. There a steward stands for all its
// clients in Samsa's group of that name. It holds all their partitions. So the coordinator refuses the commits of a listener that
// has lost the group, and Samsa's tools show the group and its lag.
//
// If the listener ends, or the coordinator moves, the clients join again at the next listener.

const (
	stewardInstance = "kafka-clients" // of each steward, so that a group has one at most
	stewardSession  = longestSession
	watchSteward    = 2 * time.Second // how often a steward is looked at, at least
	maxPending      = 1000            // clients of a group that have got an id and not joined yet
)

// A steward keeps a led group.
type steward struct {
	l       *Listener
	name    string
	appoint func() int16 // makes the steward a member of Samsa's group, once
	commits sync.RWMutex // read-locked during a commit, so that no later member reads older offsets

	mu      sync.Mutex // guards all below
	own     *member    // in Samsa's group
	led     led
	pending map[string]bool // ids that clients have got
	timer   *time.Timer     // calls watch
	looked  time.Time       // when watch last looked for other members
	latest  time.Time       // of the next watch, however often clients ask
	over    bool
}

// stewardOf returns the steward of a group if it is here, or nil.
func (l *Listener) stewardOf(name string) *steward {
	l.mu.Lock()
	s := l.stewards[name]
	l.mu.Unlock()
	if s == nil || s.appoint() != 0 {
		return nil
	}
	return s
}

// steward returns the steward of a group, and makes it if need be.
func (l *Listener) steward(name, kind string) (*steward, int16) {
	l.mu.Lock()
	s := l.stewards[name]
	if s == nil {
		s = &steward{l: l, name: name, pending: make(map[string]bool)}
		s.appoint = sync.OnceValue(func() int16 { return s.begin(kind) })
		l.stewards[name] = s
	}
	l.mu.Unlock()
	code := s.appoint()
	if code != 0 {
		s.end(code)
	}
	return s, code
}

// home reports whether clients find a group's coordinator here.
func (l *Listener) home(name string) bool {
	t, _ := l.router.View.Topic(control.OffsetsTopic)
	if len(l.nodes) == 1 || len(t.Partitions) == 0 {
		return true
	}
	leader := t.Partitions[group.PartitionOf(name, len(t.Partitions))].Leader
	return leader == l.self || l.at(l.online(), leader).id == l.self
}

// begin makes the steward a member of Samsa's group.
func (s *steward) begin(kind string) int16 {
	if !s.l.home(s.name) {
		return notCoordinator
	}
	ctx, cancel := context.WithTimeout(s.l.ctx, joinWithin)
	defer cancel()
	in, err := s.l.router.DescribeGroup(ctx, s.name)
	if err != nil && !errors.Is(err, partition.UnknownGroup) {
		return coordinatorMissing
	}
	for _, m := range in.Members {
		if m.Instance != stewardInstance {
			return inconsistentProtocol // the coordinator assigns the partitions of these members
		}
		if !m.Away {
			s.l.bury(ctx, s.name, m.ID, group.Leave) // of a listener that has been the coordinator before
		}
	}
	own, code := s.l.newMember(s.l.newID(), wish{
		group: s.name, instance: stewardInstance, client: kind, topics: []string{}, session: stewardSession, rebalance: stewardSession,
	})
	if code == 0 {
		code = own.awaitJoined(ctx)
	}
	if code == 0 && !s.l.home(s.name) { // the first group has just made the coordinators
		code = notCoordinator
	}
	switch code {
	case 0:
	case unreleasedInstance, fencedInstance: // another listener was faster
		code = notCoordinator
		fallthrough
	default:
		if own != nil {
			own.quit(farewell)
		}
		return code
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.own = own
	s.latest = time.Now().Add(watchSteward)
	s.timer = time.AfterFunc(watchSteward, s.watch)
	return 0
}

// end gives the group up. Clients that wait get the code.
func (s *steward) end(code int16) {
	s.l.mu.Lock()
	if s.l.stewards[s.name] == s {
		delete(s.l.stewards, s.name)
	}
	s.l.mu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.over = true; s.timer != nil {
		s.timer.Stop()
	}
	for _, m := range s.led.members {
		m.refuse(code)
	}
	if s.own != nil {
		s.own.quit(0)
	}
}

// watch looks at the time, and whether the steward still has the group.
func (s *steward) watch() {
	code := s.lost()
	s.mu.Lock()
	if s.led.state == ledEmpty {
		if len(s.pending) == 0 {
			code = notCoordinator // nobody is left
		}
		clear(s.pending)
	}
	if code == 0 && !s.over {
		s.latest = time.Now().Add(watchSteward)
		s.rest()
	}
	s.mu.Unlock()
	if code != 0 {
		s.end(code)
	}
}

// lost returns the code for clients if the steward must not go on.
func (s *steward) lost() int16 {
	if s.l.member(s.own.id, s.name) == nil || !s.l.home(s.name) {
		return notCoordinator
	}
	s.mu.Lock()
	early := time.Since(s.looked) < watchSteward
	if !early {
		s.looked = time.Now()
	}
	s.mu.Unlock()
	if early {
		return 0
	}
	ctx, cancel := context.WithTimeout(s.l.ctx, watchSteward)
	defer cancel()
	in, err := s.l.router.DescribeGroup(ctx, s.name)
	switch {
	case err != nil: // the coordinator may be moving
	case len(in.Members) > 1:
		s.l.cfg.Logger.Warn("group given up; its clients assign partitions, and another consumer has joined", "group", s.name)
		return inconsistentProtocol
	default:
		s.own.has(nil) // what it has to give up belongs to a topic that is deleted
	}
	return 0
}

// do calls a function on the group, and then looks at the time again.
func (s *steward) do(f func(now time.Time, g *led) int16) int16 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.over {
		return notCoordinator
	}
	code := f(time.Now(), &s.led)
	s.rest()
	return code
}

// rest looks at the time, and lets watch do it again when that is due. The caller holds mu.
func (s *steward) rest() {
	next := s.led.tick(time.Now())
	if s.latest.Before(next) {
		next = s.latest
	}
	s.timer.Reset(time.Until(next))
}

// awaitLed waits for an answer of a led group. That may take minutes, so the request gives its room back. The group has a bound of
// its own.
func (c *conn) awaitLed(ctx context.Context, answer <-chan ledAnswer) ledAnswer {
	c.l.room.resize(&c.lease, 0)
	select {
	case a := <-answer:
		return a
	case <-ctx.Done():
		return ledAnswer{code: notCoordinator}
	}
}

// cover takes care that the steward holds the partitions of a commit.
func (s *steward) cover(ctx context.Context, ps []offsets.PartitionCommit) int16 {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	var ids []partition.ID
	for _, p := range ps {
		ids = append(ids, p.ID)
	}
	for {
		missing, news := s.want(ids)
		if !missing {
			return 0
		}
		select {
		case <-news:
		case <-s.own.ctx.Done():
			return notCoordinator
		case <-ctx.Done():
			return coordinatorMissing
		}
	}
}

// want subscribes to the topics of partitions that the steward does not hold. It reports whether there are any. news is closed
// when the steward gets more.
func (s *steward) want(ids []partition.ID) (missing bool, news <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.own.mu.Lock()
	more, topics := minus(ids, s.own.held), slices.Clone(s.own.topics)
	news = s.own.news
	s.own.mu.Unlock()
	if len(more) > 0 {
		for _, t := range s.l.named(more) {
			topics = append(topics, t.name)
		}
		slices.Sort(topics)
		s.own.subscribe(slices.Compact(topics))
	}
	return len(more) > 0, news
}

// ledKind returns the type of protocol of a led group, as the coordinator shows it. It is empty for other groups.
func ledKind(in group.Info) string {
	for _, m := range in.Members {
		if m.Instance == stewardInstance && !m.Away {
			return m.Client
		}
	}
	return ""
}

// describe shows the members of a led group.
func (s *steward) describe(x *kmsg.DescribeGroupsResponseGroup) {
	s.mu.Lock()
	defer s.mu.Unlock()
	x.State, x.ProtocolType, x.Protocol = ledStates[s.led.state], s.led.kind, s.led.protocol
	for _, m := range s.led.members {
		y := kmsg.NewDescribeGroupsResponseGroupMember()
		y.MemberID, y.ClientID, y.InstanceID, y.ClientHost, y.MemberAssignment = m.id, m.client, unlessEmpty(m.instance), m.host, m.share
		if m.knows(s.led.protocol) {
			y.ProtocolMetadata = m.metadata(s.led.protocol)
		}
		x.Members = append(x.Members, y)
	}
}
