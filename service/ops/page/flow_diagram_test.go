package page

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/gaps/recordcount"
	"github.com/samsalog/samsa/service/ops/page/internal/flowchart"
)

func TestFlowDiagramSizesNodesAndConnectsThem(t *testing.T) {
	topic, group := flowBox{Topic: new(topicRow), Label: "t", Omitted: 3}, flowBox{Label: strings.Repeat("g", 20), Omitted: 2}
	d := newFlowDiagram(flowchart.Graph{Nodes: 2, Edges: []flowchart.Edge{{From: 0, To: 1}, {From: 1, To: 0}}}, []flowBox{topic, group})
	const read, write = "M83 40C83 57 83 57 83 74L83 80", "M71 80C71 63 71 63 71 46L71 40"
	topic.Box, topic.Omitted, topic.Paths = flowchart.Box{X: 41, Width: 84, Height: 40}, 1, read+write
	group.Box, group.Omitted, group.Paths = flowchart.Box{Y: 80, Width: 166, Height: 40}, 0, read+write
	require.Equal(t, flowDiagram{182, 136, []flowBox{topic, group}, []flowEdge{{read, false}, {write, true}}}, d)
	require.Equal(t, 145, d.MinWidth())

	lane := []flowchart.Point{{X: 0, Y: 0}, {X: 40, Y: 10}, {X: 100, Y: 10}, {X: 140, Y: 30}}
	require.Equal(t, "M0 0C20 0 20 10 40 10L100 10C117 10 117 30 134 30L140 30", formatRoute(lane, false))
}

func TestFlowTextsFitTheirNodes(t *testing.T) {
	require.Equal(t, "abcdefghijklmnopqrstuvwxyz", flowLabel("abcdefghijklmnopqrstuvwxyz"))
	require.Equal(t, `\u202eabcdefg…opqrstuvwxyz`, flowLabel("\u202eabcdefghijklmnopqrstuvwxyz"))
	for lag, want := range map[int64]string{unknown: "-", 9999: "9,999", 10_000: "10k", 12_345_678: "12M", 1<<63 - 1: "9,223P"} {
		require.Equal(t, want, flowNode{Lag: recordcount.Count{N: lag}}.ShortLag())
	}
}
