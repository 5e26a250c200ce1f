package groups

import (
	"context"
	"testing"
	"time"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestFirstAssignorThatCoordinatorSupportsIsChosen(t *testing.T) {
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
		require.Equal(t, tt.want, chooseAssignor(list), "%v", tt.names)
	}
}

// A coordinator that runs an earlier release rejects the assignor name "range". The member must
// then join without naming one.
func TestMemberJoinsWithoutAssignorOnOlderCoordinator(t *testing.T) {
	mgr, client := newTestManager(t)
	params := joinParams{groupID: "g", topics: []string{"a"}, sessionTimeout: time.Minute, rebalanceTimeout: time.Minute, assignor: "range"}
	m := &memberProxy{
		mgr: mgr, id: mgr.newMemberID(), groupID: "g", sessionTimeout: params.sessionTimeout, lastSeen: time.Now(),
		wakeRunLoop: make(chan struct{}, 1), joinCompleted: make(chan struct{}), partitionsAdded: make(chan struct{}),
		assignmentUpdated: make(chan struct{}),
	}
	m.ctx, m.cancel = context.WithCancel(mgr.ctx)
	m.coordinatorSession = group.NewSession(mgr.sessionConfig(m.id, params))
	m.prepareSessionWithoutAssignor(params)
	first := m.coordinatorSession.Step(time.Now(), group.Tick{}).Send
	require.Equal(t, "range", first.Assignor)

	m.stepCoordinatorSession(group.Answered{Sequence: first.Sequence, Response: group.HeartbeatResponse{Code: partition.Unsupported}})
	mgr.startGoroutine(m.run)
	require.Zero(t, m.awaitJoined(t.Context()))
	info, err := client.Group("g").Info(t.Context())
	require.NoError(t, err)
	require.Len(t, info.Members, 1)
	require.Equal(t, "uniform", info.Assignor)
}
