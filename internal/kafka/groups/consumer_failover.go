package kafka

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// If a listener ends, its clients go to another one. In the new protocol, a client then goes on with its heartbeats, and
// expects that its member is known. The coordinator knows it. So the new listener speaks for the member from now on, and the
// client keeps its partitions.

// adopt returns the member of a client that comes from another listener, or Kafka's number of the error.
func (c *conn) adopt(ctx context.Context, r *kmsg.ConsumerGroupHeartbeatRequest) (*member, int16) {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	in, err := c.l.router.DescribeGroup(ctx, r.Group)
	if err != nil && !errors.Is(err, partition.UnknownGroup) {
		return nil, coordinatorMissing
	}
	i := slices.IndexFunc(in.Members, func(m group.MemberInfo) bool { return m.ID == r.MemberID })
	if i < 0 || in.Members[i].Away || group.MemberEpoch(r.MemberEpoch) > in.Members[i].Epoch {
		if code := c.l.stranger(ctx, r.Group, r.MemberID, r.InstanceID); code == fencedInstance {
			return nil, code
		}
		return nil, fencedMember
	}
	was := in.Members[i]
	w := c.wishes(r, was.Topics)
	w.instance, w.rack = was.Instance, was.Rack
	if r.RebalanceTimeoutMillis < 0 { // as before, and the coordinator knows it
		w.rebalance = -time.Millisecond
	}
	return c.l.addMember(r.MemberID, w, &was)
}

// adopted notes what the coordinator says of a member that another listener has spoken for.
func (m *member) adopted(now time.Time, w wish, was *group.MemberInfo) {
	m.session = group.ResumeSession(now, m.l.sessionOf(m.id, w), *was)
	m.sequence = now.UnixMilli() // above those of the other listener's commits
	m.held = m.session.Held()
	m.resumed = true
	m.modern = modern{has: m.held, answered: true, moved: true}
	m.modern.names, m.modern.pattern = subscribed(was.Topics)
}

// A member with a pattern subscribes to the pattern too, as if that were the name of a topic. No topic has such a name. So
// another listener finds the pattern, which clients do not repeat in each heartbeat.
const (
	patternBegin = "^(?:"
	patternEnd   = ")$"
	longestKept  = 1000 // bytes of a pattern
)

func isPattern(name string) bool { return strings.HasPrefix(name, patternBegin) }

// subscribed returns the names that a client has given, and its pattern, if there is one.
func subscribed(topics []string) (names []string, pattern *regexp.Regexp) {
	for _, name := range topics {
		if isPattern(name) {
			pattern, _ = regexp.Compile(name)
		}
	}
	return slices.DeleteFunc(slices.Clone(topics), func(name string) bool {
		return isPattern(name) || pattern != nil && pattern.MatchString(name)
	}), pattern
}
