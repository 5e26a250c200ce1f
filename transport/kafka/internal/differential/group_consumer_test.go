package differential

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

type heartbeatRequest = kmsg.ConsumerGroupHeartbeatRequest

// unchanged removes the fields that a client sends only when they change.
func unchanged(req *heartbeatRequest) {
	req.RebalanceTimeoutMillis, req.SubscribedTopicNames, req.ServerAssignor, req.Topics = -1, nil, nil, nil
}

func TestConsumerRebalance(t *testing.T) {
	runGroupAtBothVersions(t, func(g testGroup) {
		g.v.commit, g.v.fetch = 9, 9 // the lowest versions for this protocol
		orders, fares := g.c.createTopic("orders", 2), g.c.createTopic("fares", 2)
		a, b := g.consumerMember("a", orders), g.consumerMember("b", orders)
		a.heartbeat("join")
		a.heartbeat("acknowledge")
		a.heartbeat("no changes", unchanged)
		g.describeConsumers("one member")
		firstEpoch := a.epoch

		b.heartbeat("join")
		a.awaitPartitions("revoke a partition", 1)
		g.describeConsumers("during the revocation")
		a.commit("the partition that it revokes", offsetOf(orders, 1, 1))
		b.heartbeat("the partition is not free yet", unchanged)
		a.heartbeat("acknowledge")
		b.awaitPartitions("get the partition", 1)
		b.heartbeat("acknowledge")
		g.describeConsumers("two members")

		b.commit("partitions that it does not hold", offsetOf(orders, 0, 2), offsetOf(fares, 0, 3))
		g.commitAs("an old epoch, for a partition that it has kept", a.id, nil, firstEpoch, offsetOf(orders, 0, 4))
		g.commitAs("an old epoch, for a partition that it has lost", a.id, nil, firstEpoch, offsetOf(orders, 1, 5))
		g.commitAs("a future epoch", a.id, nil, a.epoch+1, offsetOf(orders, 0, 6))
		g.commitAs("an unknown member", "nobody", nil, a.epoch, offsetOf(orders, 0, 7))
		g.commit("an admin client", offsetOf(orders, 0, 8))
		old := g
		old.v.commit = 8
		old.commitAs("a version for the classic protocol", a.id, nil, a.epoch, offsetOf(fares, 1, 9))
		g.fetchAs("a member", &a.id, a.epoch, orders, fares)
		g.fetchAs("a future epoch", &a.id, a.epoch+1, orders)
		g.fetchAs("an unknown member", new("nobody"), a.epoch, orders)
		g.delete("a running group")

		a.heartbeat("leave", withEpoch(-1))
		b.awaitPartitions("get all partitions", 2)
		b.heartbeat("leave", withEpoch(-1))
		b.heartbeat("leave again", withEpoch(-1))
		g.describeConsumers("Empty")
		g.commit("an admin client", offsetOf(orders, 0, 10))
		g.delete("an empty group")
		g.describeConsumers("deleted")
	})
}

func TestConsumerSubscriptionChange(t *testing.T) {
	runGroup(t, func(g testGroup) {
		orders, fares := g.c.createTopic("orders", 2), g.c.createTopic("fares", 3)
		a := g.consumerMember("a", orders)
		a.heartbeat("join")
		a.heartbeat("acknowledge")
		a.topics = []string{fares, g.c.name("later")}
		a.heartbeat("other topics")
		a.awaitPartitions("acknowledge the revocation", 3)
		a.heartbeat("acknowledge")
		g.describeConsumers("after the change")

		g.c.createTopic("later", 1)
		a.awaitPartitions("a subscribed topic is created", 4)
		a.heartbeat("acknowledge")
		a.topics = []string{}
		a.heartbeat("no topics")
		a.heartbeat("acknowledge")
		g.describeConsumers("no topics")
	})
}

// Kafka resolves a pattern in the background, so only the outcome is compared.
func TestConsumerPatternSubscription(t *testing.T) {
	runGroup(t, func(g testGroup) {
		g.c.createTopic("orders", 2)
		g.c.createTopic("orders-old", 1)
		a := g.unrecorded().consumerMember("a")
		subscribe := func(pattern string, partitions int) {
			poll(func() bool {
				a.heartbeat("", func(req *heartbeatRequest) { req.SubscribedTopicRegex = new(g.c.name(pattern)) })
				return a.partitionCount() == partitions
			})
			g.c.note("partitions for the pattern "+pattern, a.partitionCount())
		}
		subscribe("ord.*", 3)
		subscribe("orders", 2)
		a.heartbeat("")
		member := send(g.c.unrecorded(), "", g.v.consumerDescribe, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{g.id}}).Groups[0].Members[0]
		g.c.note("described pattern", deref(member.SubscribedTopicRegex))
		g.c.note("described topics", member.SubscribedTopics)
		g.consumerMember("b").heartbeat("an invalid pattern", func(req *heartbeatRequest) { req.SubscribedTopicRegex = new("(") })
	})
}

func TestConsumerInvalidHeartbeat(t *testing.T) {
	runGroupAtBothVersions(t, func(g testGroup) {
		orders := g.c.createTopic("orders", 2)
		g.consumerMember("a", orders).heartbeat("an epoch in an unknown group", withEpoch(1))
		g.consumerMember("a", orders).heartbeat("leave an unknown group", withEpoch(-1))
		a := g.consumerMember("a", orders)
		a.heartbeat("join")
		a.heartbeat("acknowledge")
		for _, c := range []struct {
			label  string
			change func(*heartbeatRequest)
		}{
			{"join without a subscription", func(req *heartbeatRequest) { req.SubscribedTopicNames = nil }},
			{"an unknown assignor", func(req *heartbeatRequest) { req.ServerAssignor = new("unknown") }},
			{"an epoch without a member ID", func(req *heartbeatRequest) { req.MemberID, req.MemberEpoch = "", 1 }},
			{"an unknown member", withEpoch(1)},
			{"an unknown member leaves", withEpoch(-1)},
			{"epoch -2 without an instance ID", withEpoch(-2)},
			{"epoch -3", withEpoch(-3)},
		} {
			g.consumerMember("b", orders).heartbeat(c.label, c.change)
		}
		a.heartbeat("undisturbed", unchanged)
		a.heartbeat("a future epoch", withEpoch(a.epoch+1))
		a.epoch, a.owned = 0, nil
		a.heartbeat("rejoin with the same ID")

		anonymous := g.withID(g.c.name("other")).consumerMember("c", orders)
		anonymous.id = ""
		anonymous.heartbeat("an incomplete join, without a member ID")

		g = g.withID(g.c.name("incomplete"))
		g.consumerMember("d", orders).heartbeat("an incomplete join, without a rebalance timeout", func(req *heartbeatRequest) { req.RebalanceTimeoutMillis = -1 })
		g.consumerMember("e", orders).heartbeat("an incomplete join, without a list of partitions", func(req *heartbeatRequest) { req.Topics = nil })
		g.consumerMember("f", orders).heartbeat("an incomplete join, with an empty instance ID and rack", func(req *heartbeatRequest) { req.InstanceID, req.RackID = new(""), new("") })
		g.consumerMember("h", orders).heartbeat("an incomplete join, with partitions", func(req *heartbeatRequest) {
			req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{{TopicID: g.c.topicID(orders), Partitions: []int32{0}}}
		})
	})
}

func TestConsumerStaticMembers(t *testing.T) {
	runGroup(t, func(g testGroup) {
		orders := g.c.createTopic("orders", 2)
		a, successor := g.consumerMember("a", orders), g.consumerMember("b", orders)
		a.instance, successor.instance = new("first"), new("first")
		a.heartbeat("join")
		a.heartbeat("acknowledge")
		successor.heartbeat("the instance ID is in use")
		epoch := a.epoch
		a.heartbeat("leave temporarily", withEpoch(-2))
		g.describeConsumers("the partitions are reserved")
		g.delete("a group whose member is away")
		successor.heartbeat("take over")
		successor.heartbeat("acknowledge")
		a.heartbeat("replaced", withEpoch(epoch))
		g.describeConsumers("after the restart")
		send(g.c, "an admin client removes the member", g.v.leave, &kmsg.LeaveGroupRequest{Group: g.id, Members: []kmsg.LeaveGroupRequestMember{{InstanceID: a.instance}}})
		successor.heartbeat("removed")
	})
}
