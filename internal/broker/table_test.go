package broker

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/replica/node"
	"github.com/samsalog/samsa/transport"
)

func TestEveryRequestKindHasExactlyOneHandler(t *testing.T) {
	rows := make(map[transport.Kind]int)
	for _, r := range NewServer(Config{Node: new(node.Node)}).allRoutes() {
		rows[r.kind()]++
	}
	for _, m := range protocol.Methods() {
		require.Equal(t, 1, rows[m.Kind], "rows for protocol.%s", m.Name)
	}
	require.Len(t, rows, len(protocol.Methods()))
}

func TestHandlerWithoutAuthorizationPolicyPanics(t *testing.T) {
	s := new(Server)
	require.Panics(t, func() { newRoute(protocol.Ping, nil, s.handlePing) })
	require.Panics(t, func() { newRouteWithData(protocol.Produce, nil, s.handleProduce) })
	require.Panics(t, func() { newControllerRoute(s, protocol.DeleteTopic, nil) })
}
