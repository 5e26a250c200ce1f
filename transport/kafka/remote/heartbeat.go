package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	defaultRebalanceTimeoutMs = 60_000 // used if a member specifies no rebalance timeout
	// fallbackSessionTimeout is assumed if this client cannot read the group's session timeout.
	fallbackSessionTimeout = 30 * time.Second
	configSessionTimeout   = "consumer.session.timeout.ms"
	sessionTimeoutCacheTTL = 5 * time.Second // how long a group's session timeout is cached
)

// memberState is the state that the clusterConn keeps for one group member. Kafka responds to every
// heartbeat immediately and does not version its assignments. Samsa's members need assignment
// versions, so the clusterConn generates them.
type memberState struct {
	heartbeatLock chan struct{} // cancelable mutex; held while a heartbeat is in flight

	heartbeatSequence  int64 // sequence number of the latest heartbeat
	assignmentVersion  group.Version
	epoch              group.MemberEpoch
	assignedPartitions []partition.ID // sorted by offsets.CompareID
	rebalanceTimeoutMs int32          // rebalance timeout last sent to Kafka
	instanceID         string         // empty unless the member is static

	lastUsed time.Time // guarded by clusterConn.mu
}

// getOrCreateMemberState returns the state stored under key, creating it if necessary.
func (l *clusterConn) getOrCreateMemberState(key string) *memberState {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := l.members[key]
	if m == nil {
		m = &memberState{heartbeatLock: make(chan struct{}, 1)}
		l.members[key] = m
	}
	m.lastUsed = time.Now()
	return m
}

// forwardHeartbeat forwards a member's heartbeat to Kafka. It sends one heartbeat per member at a
// time, and rejects any that a newer one has overtaken.
func (l *clusterConn) forwardHeartbeat(ctx context.Context, r group.HeartbeatRequest) (group.HeartbeatResponse, error) {
	session, err := l.sessionTimeout(ctx, r.Group)
	if err != nil {
		return group.HeartbeatResponse{}, err
	}
	m := l.getOrCreateMemberState(r.Group + "\x00" + r.Member)
	select {
	case m.heartbeatLock <- struct{}{}:
		defer func() { <-m.heartbeatLock }()
	case <-ctx.Done():
		return group.HeartbeatResponse{}, ctx.Err()
	}
	if r.Sequence < m.heartbeatSequence {
		return group.HeartbeatResponse{}, errors.New("a newer heartbeat of this member has been sent")
	}
	m.heartbeatSequence = r.Sequence
	if r.Epoch == group.Join {
		m.instanceID = r.Instance
	}
	if r.Topics != nil {
		if m.rebalanceTimeoutMs = r.RebalanceMs; m.rebalanceTimeoutMs <= 0 {
			m.rebalanceTimeoutMs = defaultRebalanceTimeoutMs
		}
	}
	resp, err := sendToCoordinator(ctx, l, groupKey(r.Group), m.buildHeartbeatRequest(r), func(resp *kmsg.ConsumerGroupHeartbeatResponse) int16 { return resp.ErrorCode })
	if r.Epoch < group.Join {
		l.mu.Lock()
		delete(l.members, r.Group+"\x00"+r.Member)
		l.mu.Unlock()
	}
	if err != nil {
		return group.HeartbeatResponse{}, err
	}
	if r.Epoch == group.Join {
		if err := joinRejection(r, resp); err != nil {
			return group.HeartbeatResponse{}, err
		}
	}
	result := m.handleHeartbeatResponse(r, resp)
	evicting := r.Epoch == group.Leave && r.Sequence == math.MaxInt64 // see GroupClient.Evict
	if evicting && (result.Code == partition.UnknownGroup || result.Code == partition.UnknownMember) {
		return l.evictClassicMember(ctx, r)
	}
	result.SessionMs = int32(session.Milliseconds())
	return result, nil
}

// joinRejection returns an error that matches [partition.Unsupported] if Kafka has rejected a new
// member because of its own settings or the group's. A response code could not carry the reason.
func joinRejection(r group.HeartbeatRequest, resp *kmsg.ConsumerGroupHeartbeatResponse) error {
	var remedy string
	switch resp.ErrorCode {
	case kerr.UnsupportedAssignor.Code:
		remedy = fmt.Sprintf("Kafka has no assignor %q; choose one of its group.consumer.assignors, by default uniform or range", r.Assignor)
	case kerr.GroupIDNotFound.Code:
		remedy = "the group has members that cannot share it with KIP-848 consumers; stop them, or choose another group"
	case kerr.UnsupportedVersion.Code:
		remedy = "enable KIP-848 consumer groups, with Kafka's group.version feature and group.coordinator.rebalance.protocols"
	default:
		return nil
	}
	return &partition.Error{Code: partition.Unsupported, Text: fmt.Sprintf("%s (%s)", remedy, errorText(resp.ErrorCode, resp.ErrorMessage))}
}

// evictClassicMember removes a member from a group that uses the classic protocol.
func (l *clusterConn) evictClassicMember(ctx context.Context, r group.HeartbeatRequest) (group.HeartbeatResponse, error) {
	member := kmsg.NewLeaveGroupRequestMember()
	member.MemberID = r.Member
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group, req.Members = r.Group, append(req.Members, member)
	resp, err := req.RequestWith(ctx, l.client)
	if err != nil {
		return group.HeartbeatResponse{}, err
	}
	errorCode := resp.ErrorCode
	for _, m := range resp.Members {
		errorCode = cmp.Or(errorCode, m.ErrorCode)
	}
	return group.HeartbeatResponse{Code: toSamsaErrorCode(errorCode), Epoch: r.Epoch}, nil
}

// buildHeartbeatRequest converts a heartbeat to a Kafka request. Kafka treats a request that sets
// all fields as a full heartbeat, and responds with the complete assignment.
func (m *memberState) buildHeartbeatRequest(r group.HeartbeatRequest) *kmsg.ConsumerGroupHeartbeatRequest {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch = r.Group, r.Member, int32(r.Epoch)
	req.RebalanceTimeoutMillis = -1 // unchanged
	if m.instanceID != "" {
		req.InstanceID = &m.instanceID
	}
	if r.Topics != nil {
		req.SubscribedTopicNames, req.RebalanceTimeoutMillis = r.Topics, m.rebalanceTimeoutMs
		if r.Rack != "" {
			req.RackID = &r.Rack
		}
		if r.Assignor != "" {
			req.ServerAssignor = &r.Assignor
		}
	}
	if r.Owned == nil {
		return req
	}
	req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	for id, partitions := range partitionsByTopic(r.Owned) {
		t := kmsg.NewConsumerGroupHeartbeatRequestTopic()
		t.TopicID, t.Partitions = id, partitions
		req.Topics = append(req.Topics, t)
	}
	return req
}

// handleHeartbeatResponse updates the member's state from Kafka's response, and converts the
// response for the Samsa client. The result includes the assignment unless the client already has
// its current version.
func (m *memberState) handleHeartbeatResponse(r group.HeartbeatRequest, resp *kmsg.ConsumerGroupHeartbeatResponse) group.HeartbeatResponse {
	result := group.HeartbeatResponse{Code: toSamsaErrorCode(resp.ErrorCode), Epoch: group.MemberEpoch(resp.MemberEpoch), IntervalMs: resp.HeartbeatIntervalMillis}
	if result.Code != partition.OK || r.Epoch < group.Join {
		return result
	}
	assigned := m.assignedPartitions
	if r.Epoch == group.Join {
		assigned = nil
	}
	if resp.Assignment != nil {
		assigned = nil
		for _, t := range resp.Assignment.Topics {
			for _, p := range t.Partitions {
				assigned = append(assigned, partition.ID{Topic: t.TopicID, Partition: partition.PartitionID(p)})
			}
		}
		slices.SortFunc(assigned, offsets.CompareID)
	}
	if r.Epoch == group.Join || result.Epoch != m.epoch || !slices.Equal(assigned, m.assignedPartitions) {
		m.assignmentVersion++ // a new epoch also counts as a new assignment
	}
	m.epoch, m.assignedPartitions = result.Epoch, assigned
	if m.assignmentVersion != r.Version {
		result.Assignment = &group.Assignment{Version: m.assignmentVersion, Partitions: assigned}
	}
	if slices.ContainsFunc(r.Owned, func(id partition.ID) bool { return !slices.Contains(assigned, id) }) {
		result.RebalanceMs = m.rebalanceTimeoutMs // Kafka waits this long for the revocation
	}
	return result
}

// partitionsByTopic groups partition numbers by topic ID.
func partitionsByTopic(ids []partition.ID) map[partition.UUID][]int32 {
	all := make(map[partition.UUID][]int32)
	for _, id := range ids {
		all[id.Topic] = append(all[id.Topic], int32(id.Partition))
	}
	return all
}

// sessionTimeout returns a group's session timeout. It reads the group's config, because heartbeat
// responses do not include the timeout. A member that assumed a longer timeout could keep consuming
// partitions that Kafka had already reassigned.
func (l *clusterConn) sessionTimeout(ctx context.Context, groupName string) (time.Duration, error) {
	l.mu.Lock()
	g := l.coordinatorStateFor(groupKey(groupName))
	cached := *g
	l.mu.Unlock()
	if time.Since(cached.sessionTimeoutFetchedAt) < sessionTimeoutCacheTTL {
		return cached.sessionTimeout, nil
	}
	fetchedAt := time.Now()
	req := kmsg.NewPtrDescribeConfigsRequest()
	r := kmsg.NewDescribeConfigsRequestResource()
	r.ResourceType, r.ResourceName, r.ConfigNames = kmsg.ConfigResourceTypeGroupConfig, groupName, []string{configSessionTimeout}
	req.Resources = append(req.Resources, r)
	resp, err := req.RequestWith(ctx, l.client)
	if err != nil {
		return 0, err
	}
	timeout := fallbackSessionTimeout
	if len(resp.Resources) == 1 {
		if ms, err := strconv.Atoi(configValues(resp.Resources[0])[configSessionTimeout]); err == nil && ms > 0 {
			timeout = time.Duration(ms) * time.Millisecond
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	g.sessionTimeout, g.sessionTimeoutFetchedAt = timeout, fetchedAt
	return timeout, nil
}
