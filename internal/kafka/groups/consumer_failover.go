package groups

import (
	"context"
	"errors"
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
	ctx, cancel := context.WithTimeout(ctx, coordinatorTimeout)
	defer cancel()
	info, err := mgr.router.DescribeGroup(ctx, req.Group)
	if err != nil && !errors.Is(err, partition.UnknownGroup) {
		return nil, errcode.CoordinatorNotAvailable
	}
	i := slices.IndexFunc(info.Members, func(m group.MemberInfo) bool { return m.ID == req.MemberID })
	if i < 0 || info.Members[i].Away || group.MemberEpoch(req.MemberEpoch) > info.Members[i].Epoch {
		if code := mgr.unknownMemberError(ctx, req.Group, req.MemberID, req.InstanceID); code == errcode.FencedInstanceID {
			return nil, code
		}
		return nil, errcode.FencedMemberEpoch
	}
	existing := info.Members[i]
	params := consumerJoinParams(client, req, existing.Topics)
	params.instanceID, params.rack = existing.Instance, existing.Rack
	if req.RebalanceTimeoutMillis < 0 { // unchanged, and the coordinator knows the value
		params.rebalanceTimeout = -time.Millisecond
	}
	return mgr.addMember(req.MemberID, params, &existing)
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

// A member that subscribes to a pattern also subscribes to the pattern's text as if it were a topic
// name, which no real topic can have. That lets a listener that adopts the member recover the
// pattern, which clients do not repeat in every heartbeat.
const (
	topicPatternPrefix   = "^(?:"
	topicPatternSuffix   = ")$"
	maxTopicPatternBytes = 1000 // in bytes; a longer pattern is not stored
)

func isTopicPattern(name string) bool { return strings.HasPrefix(name, topicPatternPrefix) }

// splitSubscription is the inverse of expandSubscription. It returns the topic names that do not
// match the stored pattern, and that pattern or nil.
func splitSubscription(topics []string) (names []string, pattern *regexp.Regexp) {
	for _, name := range topics {
		if isTopicPattern(name) {
			pattern, _ = regexp.Compile(name)
		}
	}
	return slices.DeleteFunc(slices.Clone(topics), func(name string) bool {
		return isTopicPattern(name) || pattern != nil && pattern.MatchString(name)
	}), pattern
}
