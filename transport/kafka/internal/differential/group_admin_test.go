package differential

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestFindCoordinator(t *testing.T) {
	run(t, func(c *client) {
		c.coordinator(groupCoordinator, c.name("g")) // waits until Kafka has created its offsets topic
		send(c, "a group", 0, &kmsg.FindCoordinatorRequest{CoordinatorKey: c.name("g")})
		send(c, "a group", 3, &kmsg.FindCoordinatorRequest{CoordinatorKey: c.name("g")})
		send(c, "several groups", 4, &kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{c.name("g"), c.name("h"), "", strings.Repeat("x", 300)}})
		send(c, "no group", 4, &kmsg.FindCoordinatorRequest{})
		send(c, "a share group", 4, &kmsg.FindCoordinatorRequest{CoordinatorType: 2, CoordinatorKeys: []string{c.name("g")}})
		send(c, "an unknown key type", 3, &kmsg.FindCoordinatorRequest{CoordinatorType: 9, CoordinatorKey: c.name("g")})
	})
}

func TestUnknownGroup(t *testing.T) {
	runGroupAtBothVersions(t, func(g testGroup) {
		orders := g.c.createTopic("orders", 2)
		g.describe("unknown")
		g.describeConsumers("unknown")
		g.delete("unknown")
		g.deleteOffsets("unknown", 0, orders)
		g.fetch("unknown", orders)
		g.commitAs("a member of an unknown group", "nobody", nil, 1, offsetOf(orders, 0, 1))
		g.commitAs("a generation of an unknown group", "", nil, 0, offsetOf(orders, 0, 1))
		m := g.classicMember("a", orders).withID("nobody").withGeneration(1)
		m.tryJoin("unknown group")
		m.sync("unknown group")
		m.heartbeat("unknown group")
		m.leave("unknown group")
		g.list("none of this has created the group")
	})
}

func TestGroupIDs(t *testing.T) {
	runGroup(t, func(g testGroup) {
		orders, fares := g.c.createTopic("orders", 2), g.c.createTopic("fares", 2)
		for _, c := range []struct{ label, id string }{
			{"unusual characters", g.c.name("a b/ü\x00\"")},
			{"249 bytes", g.id + strings.Repeat("x", 249-len(g.id))},
			{"250 bytes", g.id + strings.Repeat("x", 250-len(g.id))},
			{"empty ID", ""},
		} {
			g := g.withID(c.id)
			g.commit(c.label, offsetOf(orders, 0, 1), offsetOf(fares, 1, 1))
			g.fetch(c.label, orders)
			g.describe(c.label)
			g.deleteOffsets(c.label, 0, orders)
			g.delete(c.label)
		}
		g = g.withID("")
		g.describeConsumers("no group ID")
		m := g.classicMember("a", orders)
		m.tryJoin("no group ID")
		m = m.withID("nobody")
		m.sync("no group ID")
		m.heartbeat("no group ID")
		m.leave("no group ID")
		g.consumerMember("b", orders).heartbeat("no group ID")
	})
}

func TestListGroups(t *testing.T) {
	runGroup(t, func(g testGroup) {
		c, orders := g.c, g.c.createTopic("orders", 2)
		quiet := func(name string) testGroup { return g.withID(c.name(name)).unrecorded() }
		quiet("offsets-only").commit("", offsetOf(orders, 0, 1))
		formGroup(quiet("classic").classicMember("a", orders))
		quiet("completing").classicMember("b", orders).join("")
		worker := quiet("connect").classicMember("c")
		worker.protocolType, worker.protocols = "connect", []string{"sessioned"}
		formGroup(worker)
		consumer := quiet("consumer").consumerMember("d", orders)
		consumer.heartbeat("")
		consumer.heartbeat("")
		gone := quiet("classic-empty").classicMember("e", orders)
		formGroup(gone)
		gone.commit("", offsetOf(orders, 0, 1))
		gone.leave("")
		goneConsumer := quiet("consumer-empty").consumerMember("f", orders)
		goneConsumer.heartbeat("")
		goneConsumer.commit("", offsetOf(orders, 0, 1))
		goneConsumer.heartbeat("", withEpoch(-1))

		send(c, "all", 0, &kmsg.ListGroupsRequest{})
		send(c, "all", 5, &kmsg.ListGroupsRequest{})
		send(c, "one state", 4, &kmsg.ListGroupsRequest{StatesFilter: []string{"Empty"}})
		send(c, "states in another spelling", 5, &kmsg.ListGroupsRequest{StatesFilter: []string{" stable ", "COMPLETINGREBALANCE"}})
		send(c, "an unknown state", 5, &kmsg.ListGroupsRequest{StatesFilter: []string{"Asleep"}})
		send(c, "one type", 5, &kmsg.ListGroupsRequest{TypesFilter: []string{"Consumer"}})
		send(c, "a type and a state", 5, &kmsg.ListGroupsRequest{TypesFilter: []string{"classic"}, StatesFilter: []string{"Stable"}})
		send(c, "other types", 5, &kmsg.ListGroupsRequest{TypesFilter: []string{"share", "streams", "nonsense"}})
		described := send(c.unrecorded(), "", g.v.describe, &kmsg.DescribeGroupsRequest{Groups: []string{c.name("classic")}})
		c.note("a member's host", described.Groups[0].Members[0].ClientHost)
		for _, name := range []string{"offsets-only", "classic", "connect", "classic-empty", "consumer", "consumer-empty"} {
			g.withID(c.name(name)).describe(name)
			g.withID(c.name(name)).describeConsumers(name)
		}
	})
}

func TestDeleteGroups(t *testing.T) {
	runGroupAtBothVersions(t, func(g testGroup) {
		orders := g.c.createTopic("orders", 2)
		m := g.classicMember("a", orders)
		formGroup(m)
		m.commit("an offset", offsetOf(orders, 0, 1))
		g.delete("a running group")
		m.leave("leave")
		other := g.withID(g.c.name("other"))
		other.commit("an offset", offsetOf(orders, 0, 2))
		send(g.c, "several groups", g.v.deleteGroups, &kmsg.DeleteGroupsRequest{Groups: []string{g.id, other.id, g.c.name("unknown"), g.id}})
		send(g.c, "no group", g.v.deleteGroups, &kmsg.DeleteGroupsRequest{})
		g.delete("a deleted group")
		g.describe("a deleted group")
		g.fetch("a deleted group", orders)
		g.list("deleted groups")

		m = g.classicMember("b", orders)
		formGroup(m)
		m.leave("leave without a commit")
		g.describe("a group without offsets")
		g.list("a group without offsets")
		g.delete("after members that committed nothing")
		g.describe("deleted again")
	})
}

func TestAuthorizedOperationsOfGroups(t *testing.T) {
	runGroup(t, func(g testGroup) {
		orders := g.c.createTopic("orders", 2)
		g.unrecorded().commit("", offsetOf(orders, 0, 1))
		send(g.c, "requested", g.v.describe, &kmsg.DescribeGroupsRequest{Groups: []string{g.id, g.c.name("unknown")}, IncludeAuthorizedOperations: true})
		g.unrecorded().consumerMember("a", orders).heartbeat("")
		resp := send(g.c.unrecorded(), "", g.v.consumerDescribe, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{g.id}, IncludeAuthorizedOperations: true})
		g.c.note("authorized operations in ConsumerGroupDescribe", resp.Groups[0].AuthorizedOperations)
	})
}
