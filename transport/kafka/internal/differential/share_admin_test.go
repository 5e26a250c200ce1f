package differential

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestShareGroupListAndDelete(t *testing.T) {
	runShareGroup(t, func(g shareGroup) {
		g.describeShare("unknown")
		send(g.c, "no group ID", 1, &kmsg.ShareGroupDescribeRequest{GroupIDs: []string{""}})
		g.named("plain").unrecorded().commit("", offsetOf(g.topic, 0, 1))
		g.produce(2)
		a := g.fromEarliest().join("a")
		send(g.c, "with operations", 1, &kmsg.ShareGroupDescribeRequest{GroupIDs: []string{g.id}, IncludeAuthorizedOperations: true})
		send(g.c, "all", 0, &kmsg.ListGroupsRequest{})
		for _, kind := range []string{"share", "Share", "classic"} {
			send(g.c, kind, 5, &kmsg.ListGroupsRequest{TypesFilter: []string{kind}})
		}
		send(g.c, "stable", 5, &kmsg.ListGroupsRequest{StatesFilter: []string{"Stable"}})
		g.delete("active")
		a.fetch("before the deletion")
		a.closeSession("close", ack(0, 1, ackAccept))
		a.shutDown()
		g.list("empty")
		g.delete("empty")
		g.delete("deleted")
		g.list("deleted")
		g.describeShare("deleted")
		g.describeOffsets("deleted")
		g.describeConfigs("deleted", "share.auto.offset.reset")
		g.join("b").fetch("after the deletion")
	})
}

func TestShareDescribeOffsets(t *testing.T) {
	runShareGroupAtBothVersions(t, func(g shareGroup) {
		g.produce(3, 3, 4)
		g.describeOffsets("an unknown group")
		g.describeOffsets("an unknown group, by name", partitionsOf(g.topic, 0))
		a := g.fromEarliest().join("a")
		g.describeOffsets("before the first fetch")
		a.fetch("two batches", withLimits(6, 3))
		g.describeOffsets("before the first acknowledgement")
		a.acknowledge("the second batch", ack(3, 5, ackAccept, ackReject, ackRelease))
		g.describeOffsets("completed records above the start offset")
		a.acknowledge("the first batch", ack(0, 2, ackAccept))
		g.describeOffsets("the start offset has advanced") // Kafka reports the one from before the acknowledgement
		a.fetch("the rest")
		a.acknowledge("the rest", ack(5, 9, ackAccept))
		g.describeOffsets("the start offset has advanced to the end")
		g.describeOffsets("an unknown partition", partitionsOf(g.topic, 7))
		g.describeOffsets("a missing and an unused topic", partitionsOf(g.c.name("missing"), 0), partitionsOf(g.c.createShareTopic("unused", 1), 0))
		g.describeOffsets("an empty list", []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{}...)
		g.id = ""
		g.describeOffsets("no group ID")
	})
}

func TestShareAlterOffsets(t *testing.T) {
	runShareGroup(t, func(g shareGroup) {
		g.produce(3, 3)
		g.alterOffsets("an unknown group", startAt(g.topic, 0, 3))
		g.describeShare("created by the request")
		g.describeOffsets("created by the request")
		a := g.join("a")
		a.fetch("from the new offset")
		g.alterOffsets("an active group", startAt(g.topic, 0, 0))
		a.closeSession("close", ack(3, 5, ackAccept, ackRelease, ackReject))
		a.shutDown()
		g.alterOffsets("rewind, with a missing topic", startAt(g.topic, 0, 1), startAt(g.c.name("missing"), 0, 0))
		g.describeOffsets("rewound")
		b := g.join("b")
		b.fetch("rewound")
		b.closeSession("close")
		b.shutDown()
		g.alterOffsets("an unknown partition", startAt(g.topic, 7, 0))
		g.alterOffsets("no topics")
		g.alterOffsets("beyond the end", startAt(g.topic, 0, 99))
		g.describeOffsets("beyond the end")
		g.alterOffsets("offset -1", startAt(g.topic, 0, -1))
		g.describeOffsets("offset -1")
		g.id = ""
		g.alterOffsets("no group ID", startAt(g.topic, 0, 0))
	})
}

func TestShareDeleteOffsets(t *testing.T) {
	runShareGroup(t, func(g shareGroup) {
		g.produce(2)
		g.deleteShareOffsets("an unknown group", g.topic)
		a := g.fromEarliest().join("a")
		a.fetch("before the deletion")
		a.closeSession("close", ack(0, 1, ackAccept))
		g.deleteShareOffsets("an active group", g.topic)
		a.shutDown()
		g.deleteShareOffsets("no topics")
		g.deleteShareOffsets("a used, an unused and a missing topic", g.topic, g.c.createShareTopic("unused", 1), g.c.name("missing"))
		g.deleteShareOffsets("again", g.topic)
		g.describeOffsets("deleted")
		g.describeShare("without offsets")
		g.join("b").fetch("after the deletion")
		g.id = ""
		g.deleteShareOffsets("no group ID", g.topic)
	})
}

func (g shareGroup) describeConfigs(label string, names ...string) {
	send(g.c, label, 4, describeConfigsRequest(groupResource, g.id, names...))
}

// shareConfigValues has the name of each config of a share group, and values on both sides of its bounds.
var shareConfigValues = [][]string{
	{"share.auto.offset.reset", "earliest", "latest", "EARLIEST", "none", "", "by_duration", "by_duration:", "by_duration:1h", "by_duration:-PT1H", "by_duration:P1M", "by_duration:PT0S", "by_duration:pt1h", "by_duration:P1DT2H3M4.5S"},
	{"share.isolation.level", "read_committed", "read_uncommitted", "READ_COMMITTED"},
	{"share.record.lock.duration.ms", "14999", "15000", "60000", "60001", "soon"},
	{"share.delivery.count.limit", "1", "2", "10", "11"},
	{"share.partition.max.record.locks", "99", "100", "4000", "4001"},
	{"share.renew.acknowledge.enable", "false", "TRUE", "1"},
	{"share.session.timeout.ms", "44999", "45000", "60000", "60001"},
	{"share.heartbeat.interval.ms", "4999", "5000", "15000", "15001"},
	{"share.assignment.interval.ms", "-1", "0", "15000", "15001"},
	{"share.assignor.offload.enable", "true", "1"},
	{"errors.deadletterqueue.topic.name", "dlq.orders", "orders", "__orders", "a b", ""},
	{"errors.deadletterqueue.copy.record.enable", "true", "1"},
}

func TestShareConfigValues(t *testing.T) {
	runShareGroup(t, func(g shareGroup) {
		var names []string
		for _, row := range shareConfigValues {
			names = append(names, row[0])
		}
		g.describeConfigs("share defaults", names...)
		for _, row := range shareConfigValues {
			for _, value := range row[1:] {
				send(g.c, row[0]+"="+value, 1, incrementalAlterRequest(groupResource, g.id, "set "+row[0]+"="+value))
			}
		}
		g.describeConfigs("the last valid values", names...)
		g.list("a group with only configs")
		a := g.named("slow").configure("share.heartbeat.interval.ms=15000").join("a")
		g.c.note("heartbeat interval", deref(a.heartbeat("configured")).HeartbeatIntervalMillis)
	})
}

func TestShareAlterConfigs(t *testing.T) {
	const reset, limit = "share.auto.offset.reset", "share.delivery.count.limit"
	runShareGroup(t, func(g shareGroup) {
		alter := func(ops ...string) {
			send(g.c, strings.Join(ops, ", "), 1, incrementalAlterRequest(groupResource, g.id, ops...))
		}
		alter("set "+reset+"=earliest", "set "+limit+"=3")
		alter("set "+reset+"=latest", "set "+limit+"=0")
		alter("set "+limit+"=4", "set "+limit+"=6")
		alter("set " + reset)
		alter("append " + reset + "=latest")
		alter("set share.unknown=1")
		alter("delete share.unknown")
		alter("delete " + limit)
		dryRun := incrementalAlterRequest(groupResource, g.id, "set "+limit+"=7")
		dryRun.ValidateOnly = true
		send(g.c, "validate only", 1, dryRun)
		g.describeConfigs("after incremental changes", reset, limit)
		send(g.c, "replace", 2, alterConfigsRequest(groupResource, g.id, limit+"=4"))
		send(g.c, "an invalid value", 2, alterConfigsRequest(groupResource, g.id, limit+"=0"))
		g.describeConfigs("replaced", reset, limit)
		send(g.c, "clear", 2, alterConfigsRequest(groupResource, g.id))
		g.describeConfigs("cleared", reset, limit)
		g.id = ""
		send(g.c, "no group ID", 1, incrementalAlterRequest(groupResource, g.id, "set "+limit+"=3"))
		g.describeConfigs("no group ID", reset)
	})
}
