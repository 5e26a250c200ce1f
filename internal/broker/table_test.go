package broker

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/replica/node"
	"github.com/samsalog/samsa/transport"
)

func TestEveryMethodHasExactlyOneRow(t *testing.T) {
	rows := make(map[transport.Kind]int)
	for _, r := range NewServer(Config{Node: new(node.Node)}).rows() {
		rows[r.kind()]++
	}
	for _, m := range protocol.Methods() {
		require.Equal(t, 1, rows[m.Kind], "rows for protocol.%s", m.Name)
	}
	require.Len(t, rows, len(protocol.Methods()))
}

func TestRowRequiresPolicy(t *testing.T) {
	s := new(Server)
	require.Panics(t, func() { newRow(protocol.Ping, nil, s.ping) })
	require.Panics(t, func() { newDataRow(protocol.Produce, nil, s.produce) })
	require.Panics(t, func() { newControllerRow(s, protocol.DeleteTopic, nil) })
}
