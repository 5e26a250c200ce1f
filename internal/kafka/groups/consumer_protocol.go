package groups

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/internal/topics"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// In Kafka's consumer protocol (KIP-848), a member reports its partitions in heartbeats and
// receives its assignment in the responses. Samsa's group protocol works in the same way, so the
// listener only relays between the two.

// The consumer protocol lets the server choose the client's session timeout and heartbeat interval.
const (
	consumerSessionTimeout    = 30 * time.Second
	heartbeatInterval         = time.Second
	revokingHeartbeatInterval = 200 * time.Millisecond // while other members wait for this one to release partitions
)

// consumerProtocolState tracks what a client of the consumer protocol has reported and been told.
// Heartbeats and their responses carry only changes.
type consumerProtocolState struct {
	subscribedTopicNames  []string       // topics subscribed by name
	topicPattern          *regexp.Regexp // nil if the client subscribes only by name
	lastSentAssignment    []partition.ID // the assignment as of the last response
	ownedPartitions       []partition.ID // the client's last report, plus the partitions sent to it since
	heartbeatResponseSent bool           // the client has been sent a successful response
	resendAssignment      bool           // the member was adopted, and this listener has not sent its assignment yet
}

// heartbeatErrorMessages has the messages for errors in the heartbeat of an existing member.
var heartbeatErrorMessages = map[int16]string{
	errcode.FencedInstanceID:        "a later client has the instance id",
	errcode.FencedMemberEpoch:       "the member is not known; join again",
	errcode.CoordinatorNotAvailable: "the coordinator does not answer yet, or the listener closes",
}

// ConsumerGroupHeartbeat handles a ConsumerGroupHeartbeat request. Member epoch 0 joins the group,
// -1 leaves it, -2 leaves it temporarily, and any other epoch continues a membership.
func (mgr *Manager) ConsumerGroupHeartbeat(ctx context.Context, client Client, req *kmsg.ConsumerGroupHeartbeatRequest) *kmsg.ConsumerGroupHeartbeatResponse {
	resp := kmsg.NewPtrConsumerGroupHeartbeatResponse()
	fail := func(code int16, text string) *kmsg.ConsumerGroupHeartbeatResponse {
		resp.ErrorCode, resp.ErrorMessage = errcode.WithMessage(code, text)
		return resp
	}
	switch {
	case len(req.Group) == 0 || len(req.Group) > group.MaxName:
		return fail(errcode.InvalidGroupID, "the group has no name, or one that is too long")
	case !client.Authorized(samsa.OpJoin, "", req.Group):
		return fail(errcode.GroupAuthorizationFailed, "")
	case req.MemberEpoch >= 0 && mgr.findGroupProxy(req.Group) != nil:
		return fail(errcode.GroupIDNotFound, "the clients of this group assign partitions by themselves, in the classic protocol")
	case req.MemberEpoch == 0 && req.SubscribedTopicNames == nil && req.SubscribedTopicRegex == nil:
		return fail(errcode.InvalidRequest, "a member that joins must name its topics")
	case NameTooLong(req.MemberID, emptyIfNil(req.InstanceID)) || NameTooLong(req.SubscribedTopicNames...):
		return fail(errcode.InvalidRequest, fmt.Sprintf("the member id, the instance id or a topic name has more than %d bytes", group.MaxName))
	case req.ServerAssignor != nil && len(*req.ServerAssignor) > group.MaxName:
		return fail(errcode.UnsupportedAssignor, "the name of the assignor is too long")
	}
	if req.MemberID == "" {
		req.MemberID = mgr.newMemberID()
	}
	var pattern *regexp.Regexp
	if req.SubscribedTopicRegex != nil && *req.SubscribedTopicRegex != "" {
		var err error
		if pattern, err = regexp.Compile(topicPatternPrefix + *req.SubscribedTopicRegex + topicPatternSuffix); err != nil {
			return fail(errcode.InvalidRegularExpression, err.Error())
		}
	}
	m := mgr.extendMemberSession(req.MemberID, req.Group)
	switch {
	case req.MemberEpoch < 0:
		switch {
		case m == nil:
			mgr.removeMemberAtCoordinator(ctx, req.Group, req.MemberID, group.MemberEpoch(max(req.MemberEpoch, int32(group.LeaveForNow))))
		case req.MemberEpoch == int32(group.Leave):
			m.leaveGroup(leaveTimeout)
		default:
			m.leaveGroupTemporarily(leaveTimeout)
		}
		resp.MemberID, resp.MemberEpoch = &req.MemberID, req.MemberEpoch
		return resp
	case req.MemberEpoch == 0:
		if m != nil && !m.awaitsFirstHeartbeatResponse() { // an established member rejoins because it has lost its partitions
			m.leaveGroup(leaveTimeout)
			m = nil
		}
		if m == nil {
			mgr.removeMemberAtCoordinator(ctx, req.Group, req.MemberID, group.Leave)
			params := consumerJoinParams(client, req, mgr.expandSubscription(req.SubscribedTopicNames, pattern))
			if code := mgr.takeOverInstanceID(ctx, params, true); code != 0 {
				return fail(code, fmt.Sprintf("another member has the instance id %q", params.instanceID))
			}
			var code int16
			if m, code = mgr.newMember(req.MemberID, params); code != 0 {
				return fail(code, "the listener closes")
			}
		}
		if code := m.awaitJoined(ctx); code != 0 {
			m.leaveGroup(0)
			if reason := m.refusalReason(); reason != "" {
				return fail(errcode.GroupIDNotFound, fmt.Sprintf("group %q refused this consumer: %s", req.Group, reason))
			}
			if code == errcode.UnsupportedVersion && req.ServerAssignor != nil {
				return fail(errcode.UnsupportedAssignor, fmt.Sprintf("the cluster has no assignor %q; use uniform or range", *req.ServerAssignor))
			}
			return fail(code, "the coordinator has not let the member join")
		}
		m.awaitFirstAssignment(ctx)
	default:
		var code int16
		if m == nil {
			m, code = mgr.adoptFailedOverMember(ctx, client, req)
		}
		if code == 0 {
			code = m.awaitJoined(ctx)
		}
		if code != 0 {
			return fail(code, heartbeatErrorMessages[code])
		}
	}
	mgr.updateSubscription(m, req, pattern)
	return mgr.completeHeartbeatResponse(m, req, resp)
}

// expandSubscription returns the subscription to send to the coordinator: names and, if there is a
// pattern, the topics that match it and the pattern's own text (see topicPatternPrefix).
func (mgr *Manager) expandSubscription(names []string, pattern *regexp.Regexp) []string {
	all := append([]string{}, names...)
	if pattern == nil {
		return all
	}
	for _, t := range mgr.router.View.Topics() {
		if name := t.Config.Name; !topics.IsInternal(name) && pattern.MatchString(name) && !slices.Contains(names, name) {
			all = append(all, name)
		}
	}
	return append(all, encodeTopicPattern(pattern)...)
}

// updateSubscription applies a heartbeat's subscription changes. It evaluates the pattern every
// time, because topics may have been created since the last heartbeat.
func (mgr *Manager) updateSubscription(m *memberProxy, req *kmsg.ConsumerGroupHeartbeatRequest, pattern *regexp.Regexp) {
	m.mu.Lock()
	if req.SubscribedTopicNames != nil {
		m.consumer.subscribedTopicNames = req.SubscribedTopicNames
	}
	if req.SubscribedTopicRegex != nil {
		m.consumer.topicPattern = pattern
	}
	names := m.consumer.subscribedTopicNames
	pattern = m.consumer.topicPattern
	m.mu.Unlock()
	m.subscribe(mgr.expandSubscription(names, pattern))
}

func consumerJoinParams(client Client, req *kmsg.ConsumerGroupHeartbeatRequest, topics []string) joinParams {
	params := joinParams{
		groupID:        req.Group,
		clientID:       client.ID(),
		clientHost:     client.Host(),
		topics:         topics,
		sessionTimeout: consumerSessionTimeout,
	}
	params.rebalanceTimeout = time.Duration(max(req.RebalanceTimeoutMillis, 1000)) * time.Millisecond
	if req.InstanceID != nil {
		params.instanceID = *req.InstanceID
	}
	if req.RackID != nil {
		params.rack = *req.RackID
	}
	if req.ServerAssignor != nil {
		params.assignor = *req.ServerAssignor
	}
	return params
}

// awaitsFirstHeartbeatResponse reports whether the client has never received a successful
// ConsumerGroupHeartbeat response. That is the case for a classic member, and for one that is still
// joining.
func (m *memberProxy) awaitsFirstHeartbeatResponse() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return !m.consumer.heartbeatResponseSent
}

// completeHeartbeatResponse records the partitions that the client reports, and fills in the
// response. The assignment is included only if the client may not know it.
func (mgr *Manager) completeHeartbeatResponse(m *memberProxy, req *kmsg.ConsumerGroupHeartbeatRequest, resp *kmsg.ConsumerGroupHeartbeatResponse) *kmsg.ConsumerGroupHeartbeatResponse {
	m.mu.Lock()
	if req.Topics != nil {
		m.consumer.ownedPartitions = nil
		for _, t := range req.Topics {
			for _, p := range t.Partitions {
				m.consumer.ownedPartitions = append(m.consumer.ownedPartitions, partition.ID{Topic: t.TopicID, Partition: partition.PartitionID(p)})
			}
		}
	}
	owned := m.consumer.ownedPartitions
	m.mu.Unlock()
	m.reportOwnedPartitions(owned) // even without a report, since a client never reports a partition that it was not told about
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.leavingGroup {
		resp.ErrorCode, resp.ErrorMessage = errcode.WithMessage(errcode.FencedMemberEpoch, "the member has lost its partitions; join again")
		return resp
	}
	resp.MemberID, resp.MemberEpoch = &m.id, int32(m.coordinatorSession.Epoch())
	resp.HeartbeatIntervalMillis = int32(min(heartbeatInterval, m.sessionTimeout/3) / time.Millisecond)
	if len(m.partitionsToRevoke) > 0 {
		resp.HeartbeatIntervalMillis = int32(revokingHeartbeatInterval / time.Millisecond)
	}
	assignment := m.clientAssignment()
	changed := !samePartitions(assignment, m.consumer.lastSentAssignment)
	// A client that sends all fields again is recovering from an error, and needs the assignment.
	if changed || req.Topics != nil && req.SubscribedTopicNames != nil || !m.consumer.heartbeatResponseSent || m.consumer.resendAssignment {
		resp.Assignment = new(kmsg.ConsumerGroupHeartbeatResponseAssignment)
		for _, t := range mgr.groupByTopic(assignment) {
			topic := kmsg.NewConsumerGroupHeartbeatResponseAssignmentTopic()
			topic.TopicID, topic.Partitions = t.id, t.partitions
			resp.Assignment.Topics = append(resp.Assignment.Topics, topic)
		}
	}
	m.consumer.lastSentAssignment, m.consumer.heartbeatResponseSent, m.consumer.resendAssignment = assignment, true, false
	m.consumer.ownedPartitions = slices.Concat(m.consumer.ownedPartitions, subtractPartitions(assignment, m.consumer.ownedPartitions))
	return resp
}
