package differential

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestShareMembership(t *testing.T) {
	runShareGroup(t, func(g shareGroup) {
		a, b := g.member("a"), g.member("b")
		a.heartbeat("an unknown group", atMemberEpoch(1))
		a.leave("leave an unknown group")
		a.awaitPartitions("join", 1, func(req *shareHeartbeat) { req.RackID = new("east") })
		a.heartbeat("without the subscription", sameSubscription)
		a.heartbeat("with the subscription")
		g.describeShare("one member")
		b.heartbeat("an unknown member", atMemberEpoch(1))
		b.leave("an unknown member leaves")
		a.heartbeat("a future epoch", atMemberEpoch(99))
		a.heartbeat("after being fenced", sameSubscription)
		first := a.epoch
		b.awaitPartitions("join", 1)
		a.heartbeat("after b joined", sameSubscription)
		a.heartbeat("the previous epoch", sameSubscription, atMemberEpoch(first))
		g.describeShare("two members")
		b.leave("leave")
		b.leave("leave again")
		a.heartbeat("after b left", sameSubscription)
		a.heartbeat("an older epoch", sameSubscription, atMemberEpoch(first))
		a.heartbeat("rejoin", atMemberEpoch(0))
		a.leave("leave")
		g.describeShare("empty")
	})
}

func TestShareInvalidHeartbeats(t *testing.T) {
	runShareGroup(t, func(g shareGroup) {
		a := g.member("a")
		a.heartbeat("no group ID", func(req *shareHeartbeat) { req.GroupID = "" })
		a.heartbeat("a blank group ID", func(req *shareHeartbeat) { req.GroupID = " " })
		a.heartbeat("no member ID", func(req *shareHeartbeat) { req.MemberID = "" })
		a.heartbeat("a member ID of 37 bytes", func(req *shareHeartbeat) { req.MemberID = strings.Repeat("m", 37) })
		a.heartbeat("an empty rack", func(req *shareHeartbeat) { req.RackID = new("") })
		a.heartbeat("a null subscription", sameSubscription)
		a.heartbeat("an empty subscription", func(req *shareHeartbeat) { req.SubscribedTopicNames = []string{} })
		a.heartbeat("epoch -2", atMemberEpoch(-2))
		g.describeShare("after invalid heartbeats")
		a.awaitPartitions("a member ID of 36 bytes", 1, func(req *shareHeartbeat) { req.MemberID = strings.Repeat("m", 36) })
	})
}

func TestShareSubscription(t *testing.T) {
	runShareGroup(t, func(g shareGroup) {
		a, later := g.member("a"), g.c.name("later")
		a.topics = []string{later, g.c.name("a b")}
		a.heartbeat("a missing and an invalid topic")
		g.describeShare("nothing assigned")
		g.c.createShareTopic("later", 2)
		a.awaitPartitions("the topic is created", 2, sameSubscription)
		send(g.c.unrecorded(), "", 3, createPartitions(partitionGrowth{Topic: later, Count: 3}))
		a.awaitPartitions("the topic grows", 3, sameSubscription)
		a.topics = []string{later, g.topic, g.topic}
		a.awaitPartitions("add a topic twice", 4)
		g.describeShare("two topics")
		a.topics = []string{later}
		a.awaitPartitions("remove a topic", 3)
		g.describeOffsets("after removing a topic")
		send(g.c.unrecorded(), "", 1, &kmsg.DeleteTopicsRequest{TopicNames: []string{later}, TimeoutMillis: adminTimeoutMillis})
		a.awaitPartitions("the topic is deleted", 0, sameSubscription)
		g.describeOffsets("after deleting a topic")
		a.topics = []string{}
		a.heartbeat("an empty subscription")
		g.describeShare("no subscription")
	})
}

func TestShareMemberExpiry(t *testing.T) {
	const sessionTimeout = 45 * time.Second
	runShareGroup(t, func(g shareGroup) {
		a, b := g.join("a"), g.join("b")
		g.c.elapse(1, period{sessionTimeout, sessionTimeout})
		a.heartbeat("in time")
		g.describeShare("before the timeout")
		g.c.elapse(1, period{sessionTimeout, sessionTimeout})
		a.heartbeat("in time again")
		g.describeShare("after the timeout")
		b.heartbeat("too late")
		b.heartbeat("rejoin", atMemberEpoch(0))
	})
}

func TestShareGroupRejectsOtherProtocols(t *testing.T) {
	runShareGroup(t, func(g shareGroup) {
		probe := func(label string) {
			g.describe(label)
			send(g.c, label, 6, &kmsg.DescribeGroupsRequest{Groups: []string{g.id}})
			g.describeConsumers(label)
			g.commit(label, offsetOf(g.topic, 0, 1))
			g.commitAs(label+", as a member", "a", nil, 1, offsetOf(g.topic, 0, 1))
			g.fetch(label)
			g.fetch(label+", by name", g.topic)
			g.deleteOffsets(label, 0, g.topic)
			g.consumerMember("consumer", g.topic).heartbeat(label)
			classic := g.classicMember("classic", g.topic)
			classic.tryJoin(label)
			classic.withID("a").heartbeat(label)
			classic.withID("a").sync(label)
			classic.withID("a").leave(label)
			g.list(label)
		}
		a := g.join("a")
		probe("an active share group")
		a.leave("leave")
		probe("an empty share group")
		g.delete("an empty share group")
		g.commit("a deleted share group", offsetOf(g.topic, 0, 1))
	})
}

func TestShareRequestsForOtherGroups(t *testing.T) {
	runShareGroup(t, func(g shareGroup) {
		probe := func(label string) {
			g.describeShare(label)
			g.describeOffsets(label)
			g.describeOffsets(label+", by name", partitionsOf(g.topic, 0))
			g.alterOffsets(label, startAt(g.topic, 0, 0))
			g.deleteShareOffsets(label, g.topic)
			g.member("a").heartbeat(label)
		}
		g.unrecorded().commit("", offsetOf(g.topic, 0, 1))
		probe("only offsets")
		classic := g.unrecorded().classicMember("classic", g.topic)
		formGroup(classic)
		probe("an active classic group")
		classic.leave("")
		probe("an empty classic group")
		consumer := g.unrecorded().consumerMember("consumer", g.topic)
		consumer.awaitPartitions("", 1)
		probe("an active consumer group")
		consumer.heartbeat("", withEpoch(-1))
		probe("an empty consumer group")
		g.delete("an empty consumer group")
		g.member("a").awaitPartitions("a deleted consumer group", 1)
	})
}
