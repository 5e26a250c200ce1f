package page

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/ops/page/internal/flowchart"
)

// These limits keep the diagram readable, and its layout quick.
const (
	maxFlowNodes       = 150
	maxFlowEdges       = 300
	flowFocusDepth     = 2 // from a topic to the next topics, or from a group to the next groups
	maxUnconnectedRows = 100
)

// flowPageData is the data of the "flow" template.
type flowPageData struct {
	Filter       string
	Focused      bool // on a topic, a group or the matches of Filter
	Incomplete   bool // the limits have cut the selection
	Drawn, Total int  // of the nodes
	IsKafka      bool
	GroupsErr    string

	Diagrams         []flowDiagram
	Groups           []flowNode
	Unconnected      []string // topics
	UnconnectedCount int
}

func (p *server) flowView(_ context.Context, s *snapshot, r request) (view, error) {
	f := newFlowGraph(s)
	d := flowPageData{Filter: strings.TrimSpace(r.Get("find")), Total: f.Nodes, IsKafka: unexported.Router(p.Client).IsKafka(), GroupsErr: s.GroupsError}
	v := view{TemplateName: "flow", Title: "Flow", AutoRefresh: true}
	focus := topics.Parent{Topic: r.Get("topic")}
	if focus.Topic != "" {
		v.Title, v.Topic = "Topic "+focus.Topic, focus.Topic
	} else if focus.Group = r.Get("group"); focus.Group != "" {
		if v.Title = "Group " + focus.Group; s.hasHandlers(focus.Group) {
			v.Group = focus.Group
		}
	}
	seeds, err := f.seeds(s, focus, d.Filter)
	if err != nil {
		return view{}, err
	}
	limits := flowchart.Limits{Depth: 1, Nodes: maxFlowNodes, Edges: maxFlowEdges}
	if d.Focused = focus != (topics.Parent{}) || d.Filter != ""; d.Focused {
		limits.Depth = flowFocusDepth
	}
	selected, complete := f.Select(seeds, limits)
	degrees := make([]int, f.Nodes)
	for _, e := range f.Edges {
		degrees[e.From]++
		degrees[e.To]++
	}
	for i, n := range f.nodes {
		switch {
		case n.Topic == nil && selected[i]:
			d.Groups = append(d.Groups, n)
		case n.Topic != nil && degrees[i] == 0 && (selected[i] || !d.Focused):
			selected[i], d.Unconnected = false, append(d.Unconnected, n.Name)
		}
	}
	sortByRank(d.Groups, func(n flowNode) int { return failingFirst(n.isFailing()) })
	d.UnconnectedCount, d.Unconnected = len(d.Unconnected), d.Unconnected[:min(len(d.Unconnected), maxUnconnectedRows)]
	if !d.Focused {
		seeds = nil
	}
	d.Diagrams, d.Incomplete = newFlowDiagrams(f, selected, seeds, degrees), !complete
	for _, diagram := range d.Diagrams {
		d.Drawn += len(diagram.Nodes)
	}
	v.Data = d
	return v, nil
}

// seeds returns the nodes to draw with their neighbors: the one in focus, or those that match the filter, or else all
// groups, beginning with those that need attention.
func (f *flowGraph) seeds(s *snapshot, focus topics.Parent, filter string) (seeds []int, _ error) {
	_, topicExists := s.topic(focus.Topic)
	_, groupExists := s.group(focus.Group)
	switch node, ok := f.index[focus]; {
	case ok:
		return []int{node}, nil
	case topicExists, groupExists, focus.Group != "" && s.GroupsError != "":
		return nil, nil
	case focus.Topic != "":
		return nil, fmt.Errorf("topic %.249q: %w", focus.Topic, samsa.ErrUnknownTopic)
	case focus.Group != "":
		return nil, fmt.Errorf("group %.249q: %w", focus.Group, samsa.ErrUnknownGroup)
	}
	for i, n := range f.nodes {
		if filter == "" && n.Topic == nil || filter != "" && strings.Contains(strings.ToLower(n.Name), strings.ToLower(filter)) {
			seeds = append(seeds, i)
		}
	}
	slices.SortStableFunc(seeds, func(a, b int) int { return cmp.Compare(f.nodes[a].rank, f.nodes[b].rank) })
	return seeds, nil
}
