package page

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/samsalog/samsa/service/ops/page/internal/flowchart"
)

// The width of a node depends only on its name, so that changing numbers do not move the diagram.
const (
	flowRuneWidth     = 7.3 // of the monospaced font in page.css
	flowNodePadding   = 20
	maxFlowLabelRunes = 26
	minFlowTopicWidth = 84
	minFlowGroupWidth = 132
	flowMargin        = 8 // around the diagram, for the tags on the nodes' borders
)

// A flowDiagram holds the contents of an SVG element, which shows one connected part of the flow.
type flowDiagram struct {
	Width, Height int
	Nodes         []flowBox
	Edges         []flowEdge
}

// MinWidth returns the width at which the labels are still legible. In a narrower window, the diagram scrolls.
func (d flowDiagram) MinWidth() int { return d.Width * 4 / 5 }

type flowBox struct {
	flowNode
	flowchart.Box
	Label   string
	InFocus bool
	Omitted int    // neighbors that are not drawn
	Paths   string // of its edges, which are highlighted with it
}

type flowEdge struct {
	Path    string
	Returns bool
}

// newFlowDiagrams lays out the selected nodes, with the parts that have a failing handler first, and then the largest.
// degrees has the number of edges of each node.
func newFlowDiagrams(f *flowGraph, selected []bool, inFocus, degrees []int) (all []flowDiagram) {
	var nodes []int
	for i := range f.nodes {
		if selected[i] {
			nodes = append(nodes, i)
		}
	}
	shown := f.Subgraph(nodes)
	for _, component := range shown.Components() {
		var boxes []flowBox
		for _, position := range component {
			i := nodes[position]
			boxes = append(boxes, flowBox{flowNode: f.nodes[i], Label: flowLabel(f.nodes[i].Name), InFocus: slices.Contains(inFocus, i), Omitted: degrees[i]})
		}
		all = append(all, newFlowDiagram(shown.Subgraph(component), boxes))
	}
	slices.SortStableFunc(all, func(a, b flowDiagram) int { return len(b.Nodes) - len(a.Nodes) })
	sortByRank(all, func(d flowDiagram) int { return failingFirst(slices.ContainsFunc(d.Nodes, flowBox.isFailing)) })
	return all
}

func newFlowDiagram(part flowchart.Graph, boxes []flowBox) flowDiagram {
	var widths []int
	for _, box := range boxes {
		minWidth := minFlowGroupWidth
		if box.Topic != nil {
			minWidth = minFlowTopicWidth
		}
		widths = append(widths, max(minWidth, int(float64(utf8.RuneCountInString(box.Label))*flowRuneWidth)+flowNodePadding))
	}
	d, drawing := flowDiagram{Nodes: boxes}, flowchart.Layout(part, widths)
	d.Width, d.Height = drawing.Width+2*flowMargin, drawing.Height+2*flowMargin
	for i, box := range drawing.Boxes {
		d.Nodes[i].Box = box
	}
	for i, route := range drawing.Routes {
		edge := flowEdge{formatRoute(route.Points, drawing.Downwards), route.Returns}
		d.Edges = append(d.Edges, edge)
		for _, node := range []*flowBox{&d.Nodes[part.Edges[i].From], &d.Nodes[part.Edges[i].To]} {
			node.Omitted, node.Paths = node.Omitted-1, node.Paths+edge.Path
		}
	}
	return d
}

// flowLabel shortens a name in the middle, because related names tend to share one of their ends.
func flowLabel(name string) string {
	runes := []rune(escapeLine(name))
	if len(runes) <= maxFlowLabelRunes {
		return string(runes)
	}
	return string(runes[:maxFlowLabelRunes/2]) + "…" + string(runes[len(runes)-maxFlowLabelRunes/2+1:])
}

// formatRoute returns SVG path data. The last curve ends early, so that it enters the arrowhead straight.
func formatRoute(points []flowchart.Point, downwards bool) string {
	const arrowLength = 6
	var b strings.Builder
	fmt.Fprintf(&b, "M%d %d", points[0].X, points[0].Y)
	for i := 0; i < len(points); i += 2 {
		from, to, end := points[i], points[i+1], points[min(i+2, len(points)-1)]
		first, second := from, to // the control points
		start, stop, controls := from.X, &to.X, [2]*int{&first.X, &second.X}
		if downwards {
			start, stop, controls = from.Y, &to.Y, [2]*int{&first.Y, &second.Y}
		}
		if i+2 == len(points) {
			*stop -= arrowLength * cmp.Compare(*stop, start)
		}
		*controls[0], *controls[1] = (start+*stop)/2, (start+*stop)/2
		fmt.Fprintf(&b, "C%d %d %d %d %d %dL%d %d", first.X, first.Y, second.X, second.Y, to.X, to.Y, end.X, end.Y)
	}
	return b.String()
}

// ShortLag returns the lag in at most six characters.
func (n flowNode) ShortLag() string {
	lag, units := n.Lag.N, []string{"", "k", "M", "G", "T", "P"}
	for lag >= 10_000 {
		lag, units = lag/1000, units[1:]
	}
	return formatCount(lag) + units[0]
}
