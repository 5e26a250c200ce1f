package groups

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// When a listener stops, its clients fail over to another one. A client of the consumer protocol
// simply continues its heartbeats there, and expects its member to be known. The coordinator does
// know the member, so the new listener adopts it: it resumes the member's session, and the client
// keeps its partitions.

// adoptFailedOverMember creates a proxy for a member that another listener has served until now. It
// returns an error code if the coordinator no longer has that member.
func (mgr *Manager) adoptFailedOverMember(ctx context.Context, client Client, req *kmsg.ConsumerGroupHeartbeatRequest) (*memberProxy, int16) {
	existing, code := mgr.fetchConsumerMember(ctx, req)
	switch {
	case code != 0:
		return nil, code
	case existing.Away || group.MemberEpoch(req.MemberEpoch) > existing.Epoch:
		return nil, errcode.FencedMemberEpoch
	}
	params := consumerJoinParams(client, req, existing.Topics)
	params.instanceID, params.rack = existing.Instance, existing.Rack
	if req.RebalanceTimeoutMillis < 0 { // unchanged, and the coordinator knows the value
		params.rebalanceTimeout = -time.Millisecond
	}
	return mgr.addMember(req.MemberID, params, &existing)
}

// fetchConsumerMember returns the coordinator's description of the sender of a heartbeat, or an
// error code.
func (mgr *Manager) fetchConsumerMember(ctx context.Context, req *kmsg.ConsumerGroupHeartbeatRequest) (group.MemberInfo, int16) {
	ctx, cancel := context.WithTimeout(ctx, coordinatorTimeout)
	defer cancel()
	info, err := mgr.router.Groups().Describe(ctx, req.Group)
	switch {
	case errors.Is(err, partition.UnknownGroup):
		return group.MemberInfo{}, errcode.GroupIDNotFound
	case err != nil:
		return group.MemberInfo{}, errcode.CoordinatorNotAvailable
	}
	code := errcode.UnknownMemberID
	for _, m := range info.Members {
		switch {
		case m.ID == req.MemberID && classicClient(info, m.ID) == nil:
			return m, 0
		case req.InstanceID != nil && m.Instance == *req.InstanceID:
			code = errcode.FencedInstanceID
		}
	}
	return group.MemberInfo{}, code
}

// resumeMembership initializes an adopted member from the coordinator's description of it.
func (m *memberProxy) resumeMembership(now time.Time, params joinParams, existing *group.MemberInfo) {
	m.coordinatorSession = group.ResumeSession(now, m.mgr.sessionConfig(m.id, params), *existing)
	m.commitSequence = now.UnixMilli() // above the sequence numbers of the previous listener
	m.assignedPartitions = m.coordinatorSession.Held()
	m.adoptedAfterFailover = true
	m.consumer = consumerProtocolState{ownedPartitions: m.assignedPartitions, heartbeatResponseSent: true, resendAssignment: true}
	m.consumer.subscribedTopicNames, m.consumer.topicPattern = splitSubscription(existing.Topics)
}

// A member that subscribes to a pattern also stores the pattern in its subscription, under names
// that no topic can have. That lets a listener that adopts the member recover the pattern, which
// clients do not repeat in every heartbeat. A short pattern is one name, its own text, as in earlier
// releases. One that is too long for a name is split into numbered parts.
const (
	topicPatternPrefix = "^(?:"
	topicPatternSuffix = ")$"
	patternPartFormat  = "^%06d:" // sorts in the order of the parts
	patternPartBytes   = group.MaxName - len("^000000:")
)

func isTopicPattern(name string) bool { return strings.HasPrefix(name, "^") }

// encodeTopicPattern returns the names that store a pattern.
func encodeTopicPattern(pattern *regexp.Regexp) (names []string) {
	text := pattern.String()
	if !NameTooLong(text) {
		return []string{text}
	}
	for part := range slices.Chunk([]byte(text), patternPartBytes) {
		names = append(names, fmt.Sprintf(patternPartFormat, len(names))+string(part))
	}
	return names
}

// splitSubscription is the inverse of expandSubscription for a sorted subscription. It returns the
// topic names that do not match the stored pattern, and that pattern or nil.
func splitSubscription(topics []string) (names []string, pattern *regexp.Regexp) {
	var text strings.Builder
	parts := 0
	for _, name := range topics {
		if part, ok := strings.CutPrefix(name, fmt.Sprintf(patternPartFormat, parts)); ok {
			text.WriteString(part)
			parts++
		} else if strings.HasPrefix(name, topicPatternPrefix) {
			text.WriteString(name)
		}
	}
	if text.Len() > 0 {
		pattern, _ = regexp.Compile(text.String())
	}
	return slices.DeleteFunc(slices.Clone(topics), func(name string) bool {
		return isTopicPattern(name) || pattern != nil && pattern.MatchString(name)
	}), pattern
}
