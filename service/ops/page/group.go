package page

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/handle/window"
)

// groupPageData is the data of the "group" template.
type groupPageData struct {
	samsa.GroupInfo
	Lag            samsa.Offset // sum over all partitions
	LagAge         string       // age of the oldest unconsumed record
	LagGraph       lagGraph
	Partitions     []groupPartitionRow
	HasDeadLetters bool                // the group has a dead-letter topic
	HandlerStats   []handle.TopicStats // statistics of this process's handlers
}

// A groupPartitionRow shows a group's progress in one partition.
type groupPartitionRow struct {
	samsa.GroupPartition
	Member memberDisplayName // zero if the partition is unassigned
	Paused bool              // paused by this process's handlers
}

// A memberDisplayName identifies a group member. Name is the member's instance ID or client name,
// followed by the first 8 bytes of its ID.
type memberDisplayName struct{ Name, ID string }

func newMemberDisplayName(m samsa.MemberInfo) memberDisplayName {
	start := string(truncateUTF8([]byte(m.ID), 8))
	return memberDisplayName{strings.TrimSpace(cmp.Or(m.InstanceID, m.Client) + " " + start), m.ID}
}

func (p *server) groupView(ctx context.Context, name string) (view, error) {
	info, err := p.Client.Group(name).Info(ctx)
	if err != nil {
		return view{}, err
	}
	members := make(map[samsa.TopicPartition]memberDisplayName)
	for _, m := range info.Members {
		for _, part := range m.Assigned {
			members[part] = newMemberDisplayName(m)
		}
	}
	g := groupPageData{GroupInfo: info, Lag: totalLag(info)}
	if past := p.history.samplesFor(name, g.Lag); len(past) > 1 {
		g.LagGraph = newLagGraph(past)
	}
	g.LagAge = p.lagAge(ctx, info)
	topics, paused := p.handlerStats(name)
	g.HandlerStats = topics
	slices.SortFunc(info.Partitions, func(a, b samsa.GroupPartition) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	for _, part := range info.Partitions {
		_, part.Lag = window.Lag(part)
		g.Partitions = append(g.Partitions, groupPartitionRow{part, members[part.TopicPartition], paused[part.TopicPartition]})
	}
	g.HasDeadLetters = len(p.Client.Topic(name+".dead").Partitions()) > 0
	return view{TemplateName: "group", Title: "Group " + name, AutoRefresh: true, Data: g}, nil
}
