package differential

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Every request of a member, in every state of its group.
func TestClassicRebalance(t *testing.T) {
	runGroupAtBothVersions(t, func(g testGroup) {
		orders, fares := g.c.createTopic("orders", 2), g.c.createTopic("fares", 2)
		a, b := g.classicMember("a", orders), g.classicMember("b", orders)
		offset := int64(0)
		probe := func(state string) {
			offset++
			g.list(state)
			a.heartbeat(state)
			a.commit(state, offsetOf(orders, 0, offset))
			g.commit("an admin client in "+state, offsetOf(orders, 1, offset))
			g.fetch(state, orders)
			for _, wrong := range []struct {
				label string
				m     *classicMember
			}{
				{"an old generation in " + state, a.withGeneration(a.generation - 1)},
				{"an unknown member in " + state, a.withID("nobody")},
			} {
				wrong.m.heartbeat(wrong.label)
				wrong.m.sync(wrong.label)
				wrong.m.commit(wrong.label, offsetOf(orders, 0, 99))
			}
		}
		formGroup(a)
		g.describe("Stable")
		probe("Stable")
		a.sync("again")
		a.withGeneration(-1).commit("no generation", offsetOf(orders, 0, 99))
		a.withGeneration(a.generation+1).commit("a future generation", offsetOf(orders, 0, 99))

		joined := b.startJoin("join")
		g.awaitState("PreparingRebalance", 2)
		probe("PreparingRebalance")
		a.sync("PreparingRebalance", a)
		a.join("rejoin")
		joined()
		g.describe("CompletingRebalance")
		probe("CompletingRebalance")
		b.join("again in CompletingRebalance")
		synced := b.startSync("before the leader")
		a.sync("assign", a, b)
		synced()
		g.describe("two members")
		b.join("a follower without changes")
		a.heartbeat("no rebalance has started")
		b.commit("partitions that it does not hold", offsetOf(orders, 0, 20), offsetOf(fares, 0, 21))
		g.fetch("those commits are stored", orders, fares)

		a.leave("the leader")
		a.leave("again")
		b.heartbeat("the leader has left")
		rejoin(b)
		syncAll(b)
		b.leave("the last member")
		g.describe("Empty")
		probe("Empty")
		g.classicMember("c", orders).join("the generations continue")
	})
}

func TestClassicSubscriptionChange(t *testing.T) {
	runGroup(t, func(g testGroup) {
		orders, fares := g.c.createTopic("orders", 2), g.c.createTopic("fares", 2)
		a, b := g.classicMember("a", orders), g.classicMember("b", orders)
		formGroup(a, b)
		b.topics = []string{fares, g.c.name("unknown")}
		joined := b.startJoin("other topics")
		g.awaitState("PreparingRebalance", 2)
		rejoin(a)
		joined()
		syncAll(a, b)
		g.describe("after the change")

		joined = a.startJoin("the leader without changes")
		g.awaitState("PreparingRebalance", 2)
		b.topics = nil
		b.join("no topics")
		joined()
		a.sync("omit a member, and name an unknown one", a, b.withID("nobody"))
		b.sync("no assignment")
		g.describe("a member without an assignment")
	})
}

// A member joins while the group waits for the leader's assignment.
func TestClassicInterruptedRebalance(t *testing.T) {
	runGroup(t, func(g testGroup) {
		orders := g.c.createTopic("orders", 2)
		a, b, c := g.classicMember("a", orders), g.classicMember("b", orders), g.classicMember("c", orders)
		a.join("join alone")
		joined := b.startJoin("before the first assignment")
		g.awaitState("PreparingRebalance", 2)
		rejoin(a)
		joined()
		synced := b.startSync("interrupted")
		joined = c.startJoin("join")
		g.awaitState("PreparingRebalance", 3)
		synced()
		a.sync("too late", a, b)
		rejoined := a.startJoin("rejoin")
		b.leave("instead of rejoining")
		rejoined()
		joined()
		syncAll(a, c)
	})
}

func TestClassicProtocolSelection(t *testing.T) {
	runGroup(t, func(g testGroup) {
		orders := g.c.createTopic("orders", 2)
		a, b, c := g.classicMember("a", orders), g.classicMember("b", orders), g.classicMember("c", orders)
		a.protocols, b.protocols, c.protocols = []string{"sticky", "range", "custom"}, []string{"custom"}, []string{"range", "custom"}
		formGroup(a, b, c)
		g.classicMember("d", orders).tryJoin("no common protocol")
		g.classicMember("d", orders).with(func(m *classicMember) { m.protocolType, m.protocols = "connect", b.protocols }).tryJoin("another protocol type")
		b.with(func(m *classicMember) { m.protocols = []string{"other"} }).tryJoin("a member drops the common protocol")
		for _, named := range [][2]string{{"consumer", "custom"}, {"consumer", "range"}, {"connect", "custom"}} {
			req := b.syncRequest()
			req.ProtocolType, req.Protocol = &named[0], &named[1]
			send(g.c, "names "+named[0]+" and "+named[1], g.v.sync, req)
		}
		unnamed := b.syncRequest()
		unnamed.ProtocolType, unnamed.Protocol = nil, nil
		send(g.c, "names no protocol", g.v.sync, unnamed)
		b.leave("the member that lacks range")
		rejoin(a, c)
		syncAll(a, c)
		g.describe("the first common protocol")
		g.classicMember("e", orders).with(func(m *classicMember) { m.protocols, m.g.v.join = []string{"roundrobin"}, 3 }).tryJoin("no common built-in assignor")
	})
}

func TestClassicGroupOfWorkers(t *testing.T) {
	runGroupAtBothVersions(t, func(g testGroup) {
		orders := g.c.createTopic("orders", 2)
		a, b := g.classicMember("a"), g.classicMember("b")
		a.protocolType, b.protocolType = "connect", "connect"
		formGroup(a, b)
		g.describe("opaque metadata")
		b.commit("an offset", offsetOf(orders, 0, 1))
		b.commit("offset -1", offsetOf(orders, 1, -1))
		g.classicMember("c", orders).tryJoin("a consumer")
		g.consumerMember("d", orders).heartbeat("a consumer")
		a.heartbeat("undisturbed")
		b.leave("leave")
		a.leave("leave")
		g.describe("Empty")
		g.list("Empty")
		g.classicMember("e", orders).join("an empty group accepts another protocol type")
	})
}

func TestClassicInvalidJoin(t *testing.T) {
	runGroupAtBothVersions(t, func(g testGroup) {
		orders := g.c.createTopic("orders", 2)
		for _, c := range []struct {
			label  string
			change func(*classicMember)
		}{
			{"a negative session timeout", func(m *classicMember) { m.sessionMillis = -1 }},
			{"a session timeout of 999 ms", func(m *classicMember) { m.sessionMillis = 999 }},
			{"a session timeout above 30 minutes", func(m *classicMember) { m.sessionMillis = 1_800_001 }},
			{"no protocol type", func(m *classicMember) { m.protocolType = "" }},
			{"no protocols", func(m *classicMember) { m.protocols = nil }},
		} {
			g.classicMember("a", orders).with(c.change).tryJoin(c.label)
		}
		m := g.classicMember("b", orders, "in valid")
		m.sessionMillis = 1_800_000
		m.join("an invalid topic name, and the longest session timeout")
		m.withID("nobody").tryJoin("an unknown member")

		garbled := g.withID(g.c.name("garbled")).classicMember("c")
		garbled.requestID()
		req := garbled.joinRequest()
		req.Protocols[0].Metadata = []byte{1}
		send(garbled.g.c, "a subscription that cannot be decoded", g.v.join, req)
	})
}

func TestClassicShortSessionTimeout(t *testing.T) {
	runGroup(t, func(g testGroup) {
		m := g.classicMember("a")
		m.sessionMillis = 5999
		m.tryJoin("a session timeout below 6 s")
	})
}

func TestClassicTimeouts(t *testing.T) {
	runGroup(t, func(g testGroup) {
		orders := g.c.createTopic("orders", 2)
		a, b := g.classicMember("a", orders), g.classicMember("b", orders)
		a.rebalanceMillis, b.rebalanceMillis = 5000, 5000
		formGroup(a)
		b.sessionMillis = 6000
		b.join("the leader does not rejoin")
		b.sync("assign", b)
		a.heartbeat("after the rebalance timeout")
		b.commit("an offset", offsetOf(orders, 0, 1))
		g.awaitState("Empty", 0)
		b.heartbeat("after the session timeout")
	})
}

// A client that has a member ID from MEMBER_ID_REQUIRED, and has not joined with it.
func TestClassicPendingMember(t *testing.T) {
	runGroup(t, func(g testGroup) {
		orders := g.c.createTopic("orders", 2)
		a, b := g.classicMember("a", orders), g.classicMember("b", orders)
		formGroup(a)
		b.requestID()
		g.describe("a pending member is not listed")
		b.withGeneration(a.generation).heartbeat("pending")
		a.heartbeat("no rebalance has started")
		b.leave("pending")
		a.heartbeat("still no rebalance")
		b.tryJoin("with the ID that it gave up")
	})
}

func TestClassicStaticMembers(t *testing.T) {
	runGroup(t, func(g testGroup) {
		orders, fares := g.c.createTopic("orders", 2), g.c.createTopic("fares", 2)
		static := func(clientID, instance string, topics ...string) *classicMember {
			m := g.classicMember(clientID, topics...)
			m.instance = &instance
			return m
		}
		a, b := static("a", "first", orders), static("b", "second", orders)
		formGroup(a, b)

		b2 := static("b", "second", orders)
		b2.join("a follower restarts")
		b2.sync("the old assignment")
		a.heartbeat("no rebalance has started")
		b.heartbeat("replaced")
		b.sync("replaced")
		b.commit("replaced", offsetOf(orders, 1, 1))
		b.tryJoin("replaced")
		b.leave("replaced")
		b2.commit("the successor", offsetOf(orders, 1, 2))
		stranger := b2.with(func(m *classicMember) { m.instance = new("unknown") })
		stranger.heartbeat("an unknown instance")
		stranger.commit("an unknown instance", offsetOf(orders, 1, 3))
		stranger.tryJoin("an unknown instance")

		a2 := static("a", "first", orders)
		a2.join("the leader restarts")
		a2.sync("the old assignment")
		a3 := static("a", "first", orders)
		a3.g.v.join = 5
		a3.join("the leader restarts, and cannot skip the assignment")
		a3.sync("the old assignment")
		b3 := static("b", "second", fares)
		b3.join("a follower restarts with another topic")
		a3.heartbeat("after that restart")
		g.describe("after the restarts")

		send(g.c, "an admin client removes members", g.v.leave, &kmsg.LeaveGroupRequest{Group: g.id, Members: []kmsg.LeaveGroupRequestMember{
			{InstanceID: new("second"), Reason: new("retired")}, {InstanceID: new("unknown")}, {MemberID: "nobody"}, {MemberID: "somebody", InstanceID: new("first")},
		}})
		send(g.c, "no members", g.v.leave, &kmsg.LeaveGroupRequest{Group: g.id})
		a3.heartbeat("a member was removed")
		rejoin(a3)
		syncAll(a3)
	})
}
