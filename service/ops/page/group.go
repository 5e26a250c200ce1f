package page

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/internal/cli/triage"
	"github.com/samsalog/samsa/internal/gaps/recordcount"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/health"
)

// groupPageData is the data of the "group" template.
type groupPageData struct {
	groupRow
	Problems      problemList
	Chart         chart
	PartitionRows []groupPartitionRow
	Process       string // to which the group belongs, if any
	Cron          cronInfo
	HandlerStats  []handle.TopicStats // statistics of this process's handlers
}

// NewTopics returns the topics that a reset covers although the group has no committed offset in them.
func (g groupPageData) NewTopics() []string {
	committed := make(map[string]bool)
	for _, p := range g.Partitions {
		committed[p.Topic] = committed[p.Topic] || p.Committed >= 0
	}
	maps.DeleteFunc(committed, func(topic string, has bool) bool { return has || group.IsRequeueTopic(g.Name, topic) })
	return slices.Sorted(maps.Keys(committed))
}

// A groupPartitionRow shows a group's progress in one partition.
type groupPartitionRow struct {
	samsa.GroupPartition
	Count  recordcount.Count // of the lag
	Member memberDisplayName // zero if the partition is unassigned
	Paused bool              // paused by this process's handlers
	Down   bool              // the member's broker is down
}

// A memberDisplayName identifies a group member. Name is the member's instance ID, client name or host,
// followed by the first 8 bytes of its ID.
type memberDisplayName struct{ Name, ID string }

func newMemberDisplayName(m samsa.MemberInfo) memberDisplayName {
	start := string(truncateUTF8([]byte(m.ID), 8))
	return memberDisplayName{strings.TrimSpace(cmp.Or(m.InstanceID, m.Client, m.Host) + " " + start), m.ID}
}

func (p *server) groupView(ctx context.Context, s *snapshot, r request) (view, error) {
	name := r.Get("group")
	row, ok := s.group(name)
	if !ok { // the group is newer than the snapshot, or the error says why it is missing
		var err error
		if row, err = p.describeGroup(ctx, s, name); err != nil {
			return view{}, err
		}
	}
	g := groupPageData{groupRow: row, Process: s.processOf(name), Chart: newChart("Lag in records", row.lag)}
	g.Problems = newProblemList(s, func(p health.Problem) bool {
		return concernsGroup(p, name) || row.Support.isAffectedBy(p) || row.hasLostMemberTo(p)
	})
	g.Cron = p.withStoredSchedule(ctx, name, row.Cron())
	tabs := ""
	if s.hasHandlers(name) {
		tabs, g.Jobs = name, p.countJobs(ctx, name, r.isRefresh)
	}
	members := make(map[samsa.TopicPartition]memberDisplayName)
	down := make(map[samsa.TopicPartition]bool)
	for _, m := range g.Members {
		member := newMemberDisplayName(m)
		if g.Assignor == share.AssignorName {
			member = memberDisplayName{Name: "shared", ID: "all members that subscribe to the topic"}
		}
		for _, part := range m.Assigned {
			members[part] = member
			down[part] = triage.IsDown(m)
		}
	}
	stats, paused := p.handlerStats(name)
	g.HandlerStats = stats
	for i, part := range g.Partitions {
		tp := part.TopicPartition
		g.PartitionRows = append(g.PartitionRows, groupPartitionRow{part, row.partitionLags[i], members[tp], paused[tp], down[tp]})
	}
	slices.SortFunc(g.PartitionRows, func(a, b groupPartitionRow) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return view{TemplateName: "group", Title: "Group " + name, Group: tabs, AutoRefresh: true, Data: g}, nil
}

// HasDownMember reports whether a member went down with its broker.
func (g groupRow) HasDownMember() bool { return triage.HasDownMember(g.GroupInfo) }

// Takeover says when the partitions of such members will have moved, or is empty.
func (g groupRow) Takeover() string { return triage.Takeover(g.GroupInfo) }

// hasLostMemberTo reports whether p is the failure of a member's broker.
func (g groupRow) hasLostMemberTo(p health.Problem) bool {
	return p.Kind == health.BrokerDown && slices.ContainsFunc(g.Members, func(m samsa.MemberInfo) bool { return m.DownBroker == p.Broker })
}

// describeGroup requests a group from its coordinator. A timeout is not an error: the view shows
// it, and keeps refreshing.
func (p *server) describeGroup(ctx context.Context, s *snapshot, name string) (groupRow, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout/4)
	defer cancel()
	info, err := p.Client.Group(name).Info(ctx)
	info.Name = name
	g := health.Group{GroupInfo: info, DeadLetters: unknown}
	for _, part := range info.Partitions {
		_, records := window.Lag(part)
		scheduled, _ := window.Scheduled(part)
		g.Lag, g.Scheduled = g.Lag+records, g.Scheduled+scheduled
	}
	if err != nil || slices.ContainsFunc(info.Partitions, func(p samsa.GroupPartition) bool { return p.End < 0 }) {
		g.Lag = unknown
	}
	if errors.Is(err, context.DeadlineExceeded) {
		g.Error, err = err.Error(), nil
	}
	return newGroupRow(ctx, recordcount.New(p.Client, s.Report, nil), &g), err
}

// handlerStats returns the statistics of this process's handlers for a group, and the partitions
// that they have paused.
func (p *server) handlerStats(group string) (topics []handle.TopicStats, paused map[samsa.TopicPartition]bool) {
	if p.Handlers == nil {
		return nil, nil
	}
	paused = make(map[samsa.TopicPartition]bool)
	for _, t := range p.Handlers.Topics() {
		if t.Group != group {
			continue
		}
		topics = append(topics, t)
		for _, id := range t.Paused {
			paused[samsa.TopicPartition{Topic: t.Topic, Partition: id}] = true
		}
	}
	return topics, paused
}
