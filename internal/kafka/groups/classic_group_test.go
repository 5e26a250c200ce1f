package groups

import (
	"testing"
	"time"

	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func newClassicMember(id, instance string, protocols ...string) *classicMember {
	m := &classicMember{id: id, instanceID: instance, sessionTimeout: 10 * time.Second, rebalanceTimeout: 60 * time.Second}
	for _, name := range protocols {
		m.protocols = append(m.protocols, kmsg.JoinGroupRequestProtocol{Name: name, Metadata: []byte(id + name)})
	}
	return m
}

// tryReceive returns the result if it has been delivered, or nil.
func tryReceive(c <-chan rebalanceResult) *rebalanceResult {
	select {
	case a := <-c:
		return &a
	default:
		return nil
	}
}

// newStableGroup returns a stable group whose leader is the first member. Each member's assignment
// is its own ID.
func newStableGroup(t *testing.T, now time.Time, members ...*classicMember) *classicGroup {
	t.Helper()
	g, results := &classicGroup{}, []<-chan rebalanceResult{}
	for _, m := range members {
		results = append(results, g.handleJoinGroup(now, "x", m, initialRebalanceDelay))
	}
	require.Nil(t, tryReceive(results[0]), "the first generation waits for members")
	g.processTimeouts(now.Add(initialRebalanceDelay))
	var assignments []kmsg.SyncGroupRequestGroupAssignment
	for i, c := range results {
		a := tryReceive(c)
		require.NotNil(t, a)
		require.Equal(t, members[0].id, a.leaderID)
		require.Len(t, a.members, map[bool]int{true: len(members)}[i == 0], "only the leader learns of the members")
		assignments = append(assignments, kmsg.SyncGroupRequestGroupAssignment{MemberID: members[i].id, MemberAssignment: []byte(members[i].id)})
	}
	for i := len(members) - 1; i >= 0; i-- { // the leader syncs last
		c := g.handleSyncGroup(now, members[i].id, assignments)
		if i == 0 {
			require.Equal(t, members[0].id, string(tryReceive(c).assignment))
		}
	}
	require.Equal(t, stateStable, g.state)
	return g
}

func TestClassicGroupRebalancesByKafkaRules(t *testing.T) {
	now := time.Now()
	t.Run("a static member that restarts keeps its assignment", func(t *testing.T) {
		g := newStableGroup(t, now, newClassicMember("a", "one", "p"), newClassicMember("b", "two", "p"))
		restarted := newClassicMember("c", "one", "p")
		restarted.protocols[0].Metadata = []byte("ap")
		a := tryReceive(g.handleJoinGroup(now, "x", restarted, initialRebalanceDelay))
		require.NotNil(t, a)
		require.EqualValues(t, 1, a.generation)
		require.NotEqual(t, "c", a.leaderID, "the restarted leader must not reassign")
		require.Equal(t, "a", string(tryReceive(g.handleSyncGroup(now, "c", nil)).assignment))
		require.Equal(t, errcode.FencedInstanceID, g.validateMember("a", "one", 1))
		require.Equal(t, errcode.UnknownMemberID, g.validateMember("a", "", 1))
	})
	t.Run("a leader whose session expires is replaced", func(t *testing.T) {
		g := newStableGroup(t, now, newClassicMember("a", "", "p"), newClassicMember("b", "", "p"))
		g.memberByID("b").lastSeen = now.Add(9 * time.Second)
		g.processTimeouts(now.Add(11 * time.Second))
		require.Equal(t, statePreparingRebalance, g.state)
		require.Nil(t, g.memberByID("a"))
		require.Equal(t, "b", tryReceive(g.handleJoinGroup(now.Add(11*time.Second), "x", newClassicMember("b", "", "p"), 0)).leaderID)
	})
	t.Run("a member that does not rejoin is removed", func(t *testing.T) {
		g := newStableGroup(t, now, newClassicMember("a", "", "p"), newClassicMember("b", "", "p"))
		c := g.handleJoinGroup(now, "x", newClassicMember("c", "", "p"), 0)
		d := g.handleJoinGroup(now, "x", newClassicMember("a", "", "p"), 0)
		for at := now; at.Before(now.Add(59 * time.Second)); at = at.Add(5 * time.Second) {
			g.memberByID("b").lastSeen = at // b keeps sending heartbeats
			g.processTimeouts(at)
			require.Nil(t, tryReceive(c))
		}
		g.memberByID("b").lastSeen = now.Add(time.Minute)
		g.processTimeouts(now.Add(time.Minute))
		require.EqualValues(t, 2, tryReceive(c).generation)
		require.Len(t, tryReceive(d).members, 2)
	})
	t.Run("the common protocol with the most votes is selected", func(t *testing.T) {
		g := newStableGroup(t, now, newClassicMember("a", "", "p", "q", "r"), newClassicMember("b", "", "r", "q"), newClassicMember("c", "", "s", "q", "r"))
		require.Equal(t, "q", g.protocol)
		require.Equal(t, errcode.InconsistentGroupProtocol, tryReceive(g.handleJoinGroup(now, "x", newClassicMember("d", "", "p"), 0)).errorCode)
		require.Equal(t, errcode.InconsistentGroupProtocol, tryReceive(g.handleJoinGroup(now, "y", newClassicMember("d", "", "q"), 0)).errorCode)
	})
	t.Run("a new member fails the waiting SyncGroup of a follower", func(t *testing.T) {
		g := newStableGroup(t, now, newClassicMember("a", "", "p"), newClassicMember("b", "", "p"))
		g.handleJoinGroup(now, "x", newClassicMember("a", "", "p"), 0)
		g.handleJoinGroup(now, "x", newClassicMember("b", "", "p"), 0)
		require.Equal(t, stateCompletingRebalance, g.state)
		pending := g.handleSyncGroup(now, "b", nil)
		g.handleJoinGroup(now, "x", newClassicMember("c", "", "p"), 0)
		require.Equal(t, errcode.RebalanceInProgress, tryReceive(pending).errorCode)
	})
	t.Run("member metadata is limited", func(t *testing.T) {
		g := newStableGroup(t, now, newClassicMember("a", "", "p"))
		oversized := newClassicMember("b", "", "p")
		oversized.protocols[0].Metadata = make([]byte, maxGroupMetadataBytes)
		require.Equal(t, errcode.GroupMaxSizeReached, tryReceive(g.handleJoinGroup(now, "x", oversized, 0)).errorCode)
	})
}
