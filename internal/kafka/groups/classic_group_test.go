package kafka

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func ledClient(id, instance string, protocols ...string) *ledMember {
	m := &ledMember{id: id, instance: instance, session: 10 * time.Second, rebalance: 60 * time.Second}
	for _, name := range protocols {
		m.says = append(m.says, kmsg.JoinGroupRequestProtocol{Name: name, Metadata: []byte(id + name)})
	}
	return m
}

// got returns an answer that has come, or nil.
func got(c <-chan ledAnswer) *ledAnswer {
	select {
	case a := <-c:
		return &a
	default:
		return nil
	}
}

// stable returns a group in which a leads, and each member has its own name as its share.
func stable(t *testing.T, now time.Time, members ...*ledMember) *led {
	t.Helper()
	g, answers := &led{}, []<-chan ledAnswer{}
	for _, m := range members {
		answers = append(answers, g.join(now, "x", m, gather))
	}
	require.Nil(t, got(answers[0]), "the first generation waits for members")
	g.tick(now.Add(gather))
	var shares []kmsg.SyncGroupRequestGroupAssignment
	for i, c := range answers {
		a := got(c)
		require.NotNil(t, a)
		require.Equal(t, members[0].id, a.leader)
		require.Len(t, a.members, map[bool]int{true: len(members)}[i == 0], "only the leader learns of the members")
		shares = append(shares, kmsg.SyncGroupRequestGroupAssignment{MemberID: members[i].id, MemberAssignment: []byte(members[i].id)})
	}
	for i := len(members) - 1; i >= 0; i-- { // the leader comes last
		c := g.sync(now, members[i].id, shares)
		if i == 0 {
			require.Equal(t, members[0].id, string(got(c).share))
		}
	}
	require.Equal(t, ledStable, g.state)
	return g
}

func TestLedRules(t *testing.T) {
	now := time.Now()
	t.Run("a static member that restarts keeps its share", func(t *testing.T) {
		g := stable(t, now, ledClient("a", "one", "p"), ledClient("b", "two", "p"))
		again := ledClient("c", "one", "p")
		again.says[0].Metadata = []byte("ap")
		a := got(g.join(now, "x", again, gather))
		require.NotNil(t, a)
		require.EqualValues(t, 1, a.generation)
		require.NotEqual(t, "c", a.leader, "it must not assign again")
		require.Equal(t, "a", string(got(g.sync(now, "c", nil)).share))
		require.Equal(t, fencedInstance, g.check("a", "one", 1))
		require.Equal(t, unknownMember, g.check("a", "", 1))
	})
	t.Run("a silent leader loses its place", func(t *testing.T) {
		g := stable(t, now, ledClient("a", "", "p"), ledClient("b", "", "p"))
		g.member("b").heard = now.Add(9 * time.Second)
		g.tick(now.Add(11 * time.Second))
		require.Equal(t, ledJoining, g.state)
		require.Nil(t, g.member("a"))
		require.Equal(t, "b", got(g.join(now.Add(11*time.Second), "x", ledClient("b", "", "p"), 0)).leader)
	})
	t.Run("a member that does not join again is out", func(t *testing.T) {
		g := stable(t, now, ledClient("a", "", "p"), ledClient("b", "", "p"))
		c := g.join(now, "x", ledClient("c", "", "p"), 0)
		d := g.join(now, "x", ledClient("a", "", "p"), 0)
		for at := now; at.Before(now.Add(59 * time.Second)); at = at.Add(5 * time.Second) {
			g.member("b").heard = at // it lives
			g.tick(at)
			require.Nil(t, got(c))
		}
		g.member("b").heard = now.Add(time.Minute)
		g.tick(now.Add(time.Minute))
		require.EqualValues(t, 2, got(c).generation)
		require.Len(t, got(d).members, 2)
	})
	t.Run("most votes choose the protocol, of those that all know", func(t *testing.T) {
		g := stable(t, now, ledClient("a", "", "p", "q", "r"), ledClient("b", "", "r", "q"), ledClient("c", "", "s", "q", "r"))
		require.Equal(t, "q", g.protocol)
		require.Equal(t, inconsistentProtocol, got(g.join(now, "x", ledClient("d", "", "p"), 0)).code)
		require.Equal(t, inconsistentProtocol, got(g.join(now, "y", ledClient("d", "", "q"), 0)).code)
	})
	t.Run("a follower that waits for its share hears of a new member", func(t *testing.T) {
		g := stable(t, now, ledClient("a", "", "p"), ledClient("b", "", "p"))
		g.join(now, "x", ledClient("a", "", "p"), 0)
		g.join(now, "x", ledClient("b", "", "p"), 0)
		require.Equal(t, ledSyncing, g.state)
		share := g.sync(now, "b", nil)
		g.join(now, "x", ledClient("c", "", "p"), 0)
		require.Equal(t, rebalanceInProgress, got(share).code)
	})
	t.Run("what members say is bounded", func(t *testing.T) {
		g := stable(t, now, ledClient("a", "", "p"))
		loud := ledClient("b", "", "p")
		loud.says[0].Metadata = make([]byte, maxSaid)
		require.Equal(t, groupTooLarge, got(g.join(now, "x", loud, 0)).code)
	})
}
