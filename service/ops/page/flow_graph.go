package page

import (
	"maps"
	"slices"

	"github.com/samsalog/samsa/internal/gaps/recordcount"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/ops/page/internal/flowchart"
)

// A flowGraph has the application's topics and groups, with an edge from each topic to the groups that read it, and from
// each group to the topics that it writes.
type flowGraph struct {
	flowchart.Graph
	nodes []flowNode            // the topics by name, then the groups by name
	index map[topics.Parent]int // of the node that shows a topic or a group, even a folded one
}

// A flowNode is a topic, a group, or all groups of a process.
type flowNode struct {
	Name  string
	Topic *topicRow // nil for a group

	IsProcess bool
	Cron      cronInfo
	Badge     badge // the worst state of its groups
	Lag       recordcount.Count
	Reads     []flowInput
	Writes    []string

	DeadLetters     int // may be unknown
	MoreDeadLetters bool
	DeadLetterGroup string // the first of its groups that has some

	rank int // see groupRank
}

type flowInput struct {
	Topic string
	Lag   recordcount.Count
}

func newFlowGraph(s *snapshot) *flowGraph {
	f := &flowGraph{index: make(map[topics.Parent]int)}
	add := func(key topics.Parent, n flowNode) { f.index[key], f.nodes = len(f.nodes), append(f.nodes, n) }
	for i, t := range s.topics {
		if !t.Internal && t.Role == topics.Application {
			add(topics.Parent{Topic: t.Config.Name}, flowNode{Name: t.Config.Name, Topic: &s.topics[i]})
		}
	}
	for _, g := range s.groups { // a process sorts before its other groups
		if _, isScheduler := topics.ParseSchedulerGroup(g.Name); isScheduler {
			continue
		}
		if process := s.processOf(g.Name); process != "" {
			f.index[topics.Parent{Group: g.Name}] = f.index[topics.Parent{Group: process}]
		} else {
			add(topics.Parent{Group: g.Name}, flowNode{Name: g.Name, Cron: g.Cron(), Badge: g.Badge(), rank: groupRank(g)})
		}
		f.addGroup(f.index[topics.Parent{Group: g.Name}], g)
	}
	f.Nodes = len(f.nodes)
	f.addEdges()
	for _, t := range s.topics {
		if node, ok := f.index[t.Parent]; ok {
			f.index[topics.Parent{Topic: t.Config.Name}] = node
		}
	}
	return f
}

func (n flowNode) isFailing() bool { return n.Topic == nil && n.rank == rankFailing }

// failingFirst ranks a node or a diagram by whether it has a failing handler.
func failingFirst(isFailing bool) int {
	if isFailing {
		return 0
	}
	return 1
}

func (f *flowGraph) addGroup(node int, g groupRow) {
	n := &f.nodes[node]
	n.IsProcess, n.rank = n.IsProcess || g.Name != n.Name, min(n.rank, groupRank(g))
	if b := g.Badge(); slices.Index(tonesBySeverity, b.Tone) > slices.Index(tonesBySeverity, n.Badge.Tone) {
		n.Badge = b
	}
	n.Lag, n.MoreDeadLetters = n.Lag.Plus(g.TotalLag), n.MoreDeadLetters || g.MoreDeadLetters
	if n.DeadLetters <= 0 && g.DeadLetters > 0 {
		n.DeadLetterGroup = g.Name
	}
	if n.DeadLetterGroup == "" {
		n.DeadLetters = min(n.DeadLetters, g.DeadLetters)
	} else { // those that are known must stay in sight
		n.DeadLetters = max(n.DeadLetters, 0) + max(g.DeadLetters, 0)
	}
	for _, topic := range slices.Sorted(maps.Keys(g.topicLags)) {
		if _, ok := f.index[topics.Parent{Topic: topic}]; ok {
			n.Reads = append(n.Reads, flowInput{topic, g.topicLags[topic]})
		}
	}
	for _, topic := range g.Outputs {
		if target, isJob := topics.DeliveryTarget(topic); isJob {
			topic = target
		}
		if _, ok := f.index[topics.Parent{Topic: topic}]; ok && !slices.Contains(n.Writes, topic) {
			n.Writes = append(n.Writes, topic)
		}
	}
}

var tonesBySeverity = []tone{toneGood, "", toneWarn, toneBad}

func (f *flowGraph) addEdges() {
	for i, n := range f.nodes {
		for _, input := range n.Reads {
			f.Edges = append(f.Edges, flowchart.Edge{From: f.index[topics.Parent{Topic: input.Topic}], To: i})
		}
		for _, topic := range n.Writes {
			f.Edges = append(f.Edges, flowchart.Edge{From: i, To: f.index[topics.Parent{Topic: topic}]})
		}
	}
}
