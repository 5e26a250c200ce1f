package kafka

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// states has Kafka's name for each status of a group.
var states = map[group.Status]string{
	group.Empty: "Empty", group.Assigning: "PreparingRebalance", group.Reconciling: "CompletingRebalance", group.Settled: "Stable",
}

// listGroups names the groups that have members or commits.
func (c *conn) listGroups(ctx context.Context, r *kmsg.ListGroupsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	a := kmsg.NewPtrListGroupsResponse()
	if !c.allowed(samsa.OpDescribe, "", "") {
		a.ErrorCode = clusterDenied
		return a
	}
	names, err := c.l.router.GroupNames(ctx)
	if err != nil {
		a.ErrorCode = coordinatorMissing
		return a
	}
	if !chosen("classic", r.TypesFilter) {
		return a
	}
	all := make([]kmsg.ListGroupsResponseGroup, len(names))
	each(len(names), func(i int) {
		x := &all[i]
		x.Default()
		x.Group, x.ProtocolType, x.GroupType = names[i], consumers, "classic"
		if in, err := c.l.router.DescribeGroup(ctx, names[i]); err == nil {
			x.GroupState = states[in.Status]
			if kind := ledKind(in); kind != "" {
				x.ProtocolType = kind
			}
		}
	})
	for _, x := range all {
		if chosen(x.GroupState, r.StatesFilter) {
			a.Groups = append(a.Groups, x)
		}
	}
	return a
}

// groupFor returns a group that the client may see, or Kafka's number of the error.
func (c *conn) groupFor(ctx context.Context, name string) (group.Info, int16) {
	if !c.allowed(samsa.OpDescribe, "", name) {
		return group.Info{}, groupDenied
	}
	in, err := c.l.router.DescribeGroup(ctx, name)
	if err != nil {
		return in, inGroup(failed(err))
	}
	return in, 0
}

// chosen reports whether a filter lets a name pass. Clients write names in upper and lower case.
func chosen(name string, filter []string) bool {
	return len(filter) == 0 || slices.ContainsFunc(filter, func(f string) bool { return strings.EqualFold(f, name) })
}

// describeGroups shows the members of groups, and what they read.
func (c *conn) describeGroups(ctx context.Context, r *kmsg.DescribeGroupsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	a := kmsg.NewPtrDescribeGroupsResponse()
	r.Groups = distinct(r.Groups, itself)
	a.Groups = make([]kmsg.DescribeGroupsResponseGroup, len(r.Groups))
	each(len(r.Groups), func(i int) {
		x := &a.Groups[i]
		x.Default()
		x.Group = r.Groups[i]
		in, code := c.groupFor(ctx, x.Group)
		switch code {
		case 0:
		case groupNotFound:
			x.State = "Dead" // as Kafka calls a group that does not exist
			return
		default:
			x.ErrorCode = code
			return
		}
		if s := c.l.stewardOf(x.Group); s != nil {
			s.describe(x)
			return
		} else if ledKind(in) != "" {
			x.ErrorCode = notCoordinator
			return
		}
		x.State, x.ProtocolType, x.Protocol = states[in.Status], consumers, cmp.Or(in.Assignor, "uniform")
		for _, m := range in.Members {
			x.Members = append(x.Members, c.l.describeMember(m))
		}
	})
	return a
}

func (l *Listener) describeMember(m group.MemberInfo) kmsg.DescribeGroupsResponseGroupMember {
	y := kmsg.NewDescribeGroupsResponseGroupMember()
	y.MemberID, y.ClientID, y.InstanceID, y.ClientHost = m.ID, m.Client, unlessEmpty(m.Instance), l.hostOf(m.ID)
	sub := kmsg.NewConsumerMemberMetadata()
	sub.Topics = slices.DeleteFunc(slices.Clone(m.Topics), isPattern)
	y.ProtocolMetadata, y.MemberAssignment = sub.AppendTo(nil), l.assignment(m.Assigned, 0)
	return y
}

// hostOf returns the address of a member's client, if the client is connected to this listener.
func (l *Listener) hostOf(id string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if own := l.members[id]; own != nil {
		return own.host
	}
	return ""
}

// unlessEmpty returns nil for an empty text.
func unlessEmpty(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

// deleteGroups deletes groups without members.
func (c *conn) deleteGroups(ctx context.Context, r *kmsg.DeleteGroupsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	a := kmsg.NewPtrDeleteGroupsResponse()
	for _, name := range r.Groups {
		x := kmsg.NewDeleteGroupsResponseGroup()
		if x.Group, x.ErrorCode = name, groupDenied; c.allowed(samsa.OpJoin, "", name) {
			x.ErrorCode, _ = explain(c.l.router.DeleteGroup(ctx, name))
		}
		a.Groups = append(a.Groups, x)
	}
	return a
}

// deleteOffsets deletes commits of a group without members.
func (c *conn) deleteOffsets(ctx context.Context, r *kmsg.OffsetDeleteRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	a := kmsg.NewPtrOffsetDeleteResponse()
	var ps []offsets.PartitionCommit
	for _, q := range r.Topics {
		x := kmsg.NewOffsetDeleteResponseTopic()
		x.Topic = q.Topic
		t, code := c.l.find(ctx, q.Topic)
		for _, p := range q.Partitions {
			y := kmsg.NewOffsetDeleteResponseTopicPartition()
			y.Partition, y.ErrorCode = p.Partition, code
			x.Partitions = append(x.Partitions, y)
			if code == 0 {
				ps = append(ps, offsets.PartitionCommit{ID: partition.ID{Topic: t.ID, Partition: partition.PartitionID(p.Partition)}, Offset: -1})
			}
		}
		a.Topics = append(a.Topics, x)
	}
	if a.ErrorCode = groupDenied; c.allowed(samsa.OpJoin, "", r.Group) {
		a.ErrorCode, _ = explain(c.l.router.CommitFor(ctx, r.Group, ps))
	}
	return a
}
