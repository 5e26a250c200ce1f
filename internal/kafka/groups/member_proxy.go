package groups

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition"
)

const (
	// maxCoordinatorSession caps the session timeout of a dynamic member at the coordinator, and so
	// how long the member outlives a dead listener. The client's session with the listener may be
	// longer.
	maxCoordinatorSession = 10 * time.Second
	joinTimeout           = 10 * time.Second // how long to wait for the coordinator's first response
)

// A memberProxy represents one Kafka client as a member of a Samsa group. It sends its own
// heartbeats to the coordinator, independently of the client's, until the client leaves or its
// session times out.
type memberProxy struct {
	mgr            *Manager
	id             string
	group          string
	instance       string        // group.instance.id; empty for a dynamic member
	host           string        // the client's address
	sessionTimeout time.Duration // how long the client may go without a request

	ctx    context.Context // canceled when the member has ended
	cancel context.CancelFunc
	wake   chan struct{} // makes run recompute its timer
	joined chan struct{} // closed once the coordinator has accepted or rejected the member

	mu               sync.Mutex // guards the fields below
	session          *group.Session
	fallback         *group.Session // replaces session if the coordinator lacks the assignor; may be nil
	topics           []string       // the subscription that the coordinator was last given
	assigned         []partition.ID // partitions that the client may own
	revoking         []partition.ID // partitions that the client must release
	assignedGrown    chan struct{}  // closed and replaced when assigned grows
	joinDone         bool           // joined is closed
	adopted          bool           // the member was adopted from another listener
	leaving          bool           // the member is leaving or gone, and the client must join as a new one
	leavePermanently bool           // do not reserve a static member's partitions when it leaves
	joinErr          partition.Code // why the coordinator rejected the join, or OK
	commitSequence   int64          // sequence number of the latest commit
	lastSeen         time.Time      // when the client last sent a request
	classic          classicProtocolState
	consumer         consumerProtocolState
}

// joinParams holds the parameters with which a client joins a group, in either protocol.
type joinParams struct {
	group, instance, clientID, host, rack string
	assignor                              string // empty selects the coordinator's default
	topics                                []string
	sessionTimeout, rebalanceTimeout      time.Duration
}

// newMember creates a member and starts joining its group, or returns an error code.
func (mgr *Manager) newMember(id string, params joinParams) (*memberProxy, int16) {
	return mgr.addMember(id, params, nil)
}

// addMember creates and starts a member. If existing is nil, the member joins its group. Otherwise
// it resumes that membership, unless a concurrent request of the client has already done so, in
// which case that request's member is returned. A draining Manager accepts no members, because they
// could no longer leave.
func (mgr *Manager) addMember(id string, params joinParams, existing *group.MemberInfo) (*memberProxy, int16) {
	now := time.Now()
	m := &memberProxy{
		mgr:            mgr,
		id:             id,
		group:          params.group,
		instance:       params.instance,
		host:           params.host,
		sessionTimeout: params.sessionTimeout,
		topics:         params.topics,
		lastSeen:       now,
		wake:           make(chan struct{}, 1),
		joined:         make(chan struct{}),
		assignedGrown:  make(chan struct{}),
	}
	if existing == nil {
		m.session = group.NewSession(mgr.sessionConfig(id, params))
		m.prepareFallbackSession(params)
	} else {
		m.resume(now, params, existing)
	}
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	if mgr.draining {
		return nil, errcode.CoordinatorNotAvailable
	}
	if other := mgr.members[id]; other != nil && existing != nil {
		return other, 0
	}
	m.ctx, m.cancel = context.WithCancel(mgr.ctx)
	mgr.members[id] = m
	mgr.spawn(m.run)
	return m, 0
}

// sessionConfig returns the configuration of a member's session with the coordinator. A static
// member uses the client's full session timeout, so that its partitions stay reserved that long
// even if this listener stops.
//
// Home is left zero, so that the member outlives this listener's broker while its client fails
// over.
func (mgr *Manager) sessionConfig(id string, params joinParams) group.SessionConfig {
	seen, _ := mgr.router.View.Changed()
	session := min(params.sessionTimeout, maxCoordinatorSession)
	if params.instance != "" {
		session = params.sessionTimeout
	}
	return group.SessionConfig{
		Group:     params.group,
		Member:    id,
		Topics:    params.topics,
		Client:    truncateLabel(params.clientID),
		Rack:      truncateLabel(params.rack),
		Seen:      seen,
		Session:   session,
		Rebalance: params.rebalanceTimeout,
		Instance:  params.instance,
		Assignor:  params.assignor,
	}
}

// run drives the coordinator session and expires the client's session, until the member ends.
func (m *memberProxy) run() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	defer m.unregister()
	for {
		select {
		case <-timer.C:
		case <-m.wake:
		case <-m.ctx.Done():
			return
		}
		m.mu.Lock()
		expiry := m.lastSeen.Add(m.sessionTimeout)
		if !time.Now().Before(expiry) {
			m.leaving, m.leavePermanently = true, true
		}
		leaving := m.leaving
		m.mu.Unlock()
		var wake time.Time
		if leaving {
			wake = m.step(group.Quit{})
		} else {
			wake = m.step(group.Tick{})
		}
		if !leaving && (wake.IsZero() || expiry.Before(wake)) {
			wake = expiry
		}
		timer.Reset(max(time.Until(wake), time.Millisecond))
	}
}

// unregister ends the member and removes it from the Manager.
func (m *memberProxy) unregister() {
	m.cancel()
	m.mgr.mu.Lock()
	defer m.mgr.mu.Unlock()
	if m.mgr.members[m.id] == m {
		delete(m.mgr.members, m.id)
	}
}

// leave removes the member from its group permanently, and waits up to timeout for the coordinator
// to confirm.
func (m *memberProxy) leave(timeout time.Duration) {
	m.mu.Lock()
	m.leavePermanently = true
	m.mu.Unlock()
	m.leaveTemporarily(timeout)
}

// leaveTemporarily is like leave, but a static member's partitions stay reserved for its instance.
func (m *memberProxy) leaveTemporarily(timeout time.Duration) {
	m.mu.Lock()
	m.leaving = true
	m.mu.Unlock()
	m.wakeUp()
	select {
	case <-m.ctx.Done():
	case <-time.After(timeout):
	}
}

// awaitsAdoption reports whether the member should stay in its group even if the last listener
// closes. That is so for a static member of the consumer protocol, whose client keeps its
// partitions at the next listener. See adoptMember.
func (m *memberProxy) awaitsAdoption() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.instance != "" && m.consumer.responded && !m.leaving
}

func (m *memberProxy) wakeUp() {
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

// step feeds one input to the coordinator session and applies its output. It returns the time
// at which the session next needs a tick.
func (m *memberProxy) step(input group.SessionInput) time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := m.session.Step(time.Now(), input)
	if out.Fatal == partition.Unsupported && m.fallback != nil {
		m.session, m.fallback = m.fallback, nil
		out = m.session.Step(time.Now(), group.Tick{})
	}
	// A session that falls back to the join epoch has lost its membership, because the coordinator
	// has dropped the member or is unreachable.
	if (m.joinDone || m.adopted) && m.session.Epoch() == group.Join {
		if !m.leaving {
			m.wakeUp() // run must end the member, since the client rejoins as a new one
		}
		m.assigned, m.revoking, m.leaving = nil, nil, true
		if out.Send != nil && out.Send.Epoch == group.Join {
			out.Send = nil
		}
	}
	m.assigned = without(m.assigned, out.Revoke)
	m.revoking = append(m.revoking, out.Revoke...)
	if done, ok := input.(group.Revoked); ok {
		m.revoking = without(m.revoking, done.Partitions)
	}
	if len(out.Assigned) > 0 {
		m.assigned = append(m.assigned, out.Assigned...)
		close(m.assignedGrown)
		m.assignedGrown = make(chan struct{})
	}
	got, isResponse := input.(group.Answered)
	confirmed := m.session.Epoch() > group.Join && got.Response.Code == partition.OK
	if isResponse && !m.joinDone && (confirmed || m.adopted && m.leaving || out.Fatal != partition.OK) {
		m.joinDone, m.joinErr = true, out.Fatal
		close(m.joined)
	}
	if out.Send != nil {
		req := *out.Send
		if req.Epoch == group.LeaveForNow && m.leavePermanently {
			req.Epoch = group.Leave
		}
		m.mgr.spawn(func() { m.sendHeartbeat(req) })
	}
	if out.Left || out.Fatal != partition.OK {
		m.leaving = true
		m.cancel()
	}
	return out.Wake
}

// sendHeartbeat sends one heartbeat to the coordinator and feeds the outcome to the session.
func (m *memberProxy) sendHeartbeat(req group.HeartbeatRequest) {
	ctx, cancel := context.WithTimeout(m.ctx, maxCoordinatorSession)
	defer cancel()
	resp, err := m.mgr.router.Heartbeat(ctx, req)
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

// awaitJoined waits up to joinTimeout for the coordinator to accept the member. It returns an error
// code, or 0 on success.
func (m *memberProxy) awaitJoined(ctx context.Context) int16 {
	timer := time.NewTimer(joinTimeout)
	defer timer.Stop()
	select {
	case <-m.joined:
	case <-timer.C:
		return errcode.CoordinatorNotAvailable
	case <-ctx.Done():
		return errcode.CoordinatorNotAvailable
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return errcode.OfGroup(m.joinErr)
}

// commitIdentity is the member's [CommitIdentity].
func (m *memberProxy) commitIdentity() (id string, epoch group.MemberEpoch, sequence int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.commitSequence++
	return m.id, m.session.Epoch(), m.commitSequence
}

// subscribe passes the client's topics to the coordinator if they have changed.
func (m *memberProxy) subscribe(topics []string) {
	m.mu.Lock()
	same := slices.Equal(m.topics, topics)
	m.topics = topics
	m.mu.Unlock()
	if !same {
		m.step(group.Subscribe{Topics: topics})
		m.wakeUp()
	}
}

// reportOwned takes the partitions that the client currently owns, and confirms the revocation of
// all others that were being revoked.
func (m *memberProxy) reportOwned(owned []partition.ID) {
	m.mu.Lock()
	released := without(m.revoking, owned)
	m.mu.Unlock()
	if len(released) > 0 {
		m.step(group.Revoked{Partitions: released})
		m.wakeUp()
	}
}
