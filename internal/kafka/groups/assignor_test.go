package kafka

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestAssignorOf(t *testing.T) {
	for _, tt := range []struct {
		names []string
		want  string
	}{
		{[]string{"range", "roundrobin"}, "range"}, // librdkafka
		{[]string{"range", "cooperative-sticky"}, "range"},
		{[]string{"roundrobin", "range"}, "roundrobin"},
		{[]string{"sticky", "range"}, ""},
		{[]string{"cooperative-sticky", "range"}, "cooperative-sticky"},
		{[]string{"mine", "range"}, "range"},
		{[]string{"RoundRobinAssigner"}, ""}, // kafkajs
	} {
		var list []kmsg.JoinGroupRequestProtocol
		for _, name := range tt.names {
			list = append(list, kmsg.JoinGroupRequestProtocol{Name: name})
		}
		require.Equal(t, tt.want, assignorOf(list), "%v", tt.names)
	}
}

// A coordinator of an earlier release refuses the name "range". The client joins all the same, as it did before.
func TestEarlierReleaseKnowsNoAssignor(t *testing.T) {
	cluster := samsatest.Start(t, 1)
	require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "a"}))
	port, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	l, err := Listen(Config{Client: cluster.Client(), Listener: port})
	require.NoError(t, err)
	defer l.Close()
	w := wish{group: "g", topics: []string{"a"}, session: time.Minute, rebalance: time.Minute, assignor: "range"}
	m := &member{
		l: l, id: l.newID(), group: "g", patience: w.session, heard: time.Now(),
		kick: make(chan struct{}, 1), joined: make(chan struct{}), news: make(chan struct{}),
	}
	m.ctx, m.end = context.WithCancel(l.ctx)
	m.session = group.NewSession(l.sessionOf(m.id, w))
	m.withoutChoice(w)
	first := m.session.Step(time.Now(), group.Tick{}).Send
	require.Equal(t, "range", first.Assignor)

	m.step(group.Answered{Sequence: first.Sequence, Response: group.HeartbeatResponse{Code: partition.Unsupported}})
	l.ended.Go(m.run)
	require.Zero(t, m.awaitJoined(t.Context()))
	info, err := cluster.Client().Group("g").Info(t.Context())
	require.NoError(t, err)
	require.Len(t, info.Members, 1)
	require.Equal(t, "uniform", info.Assignor)
}
