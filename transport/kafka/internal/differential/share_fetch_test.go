package differential

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestShareSessionEpochs(t *testing.T) {
	runShareGroupAtBothVersions(t, func(g shareGroup) {
		a := g.fromEarliest().join("a")
		g.produce(3)
		a.fetch("no session", atSessionEpoch(1))
		a.fetch("close no session", atSessionEpoch(-1))
		a.acknowledgeAt("no session", 1)
		a.closeSession("close no session")
		a.acknowledgeAt("epoch 0", 0)
		a.fetch("acknowledge at epoch 0", withAcks(ack(0, 0, ackAccept)))
		a.fetch("open")
		a.fetch("a future epoch", atSessionEpoch(9))
		a.fetch("epoch -2", atSessionEpoch(-2))
		a.acknowledgeAt("a future epoch", 9)
		a.fetch("no records", briefly)
		a.fetch("a repeated epoch", atSessionEpoch(1))
		a.acknowledge("no topics")
		a.fetch("replace the session", briefly, atSessionEpoch(0))
		a.acknowledge("a record of the replaced session", ack(0, 0, ackAccept))
		a.fetch("close", atSessionEpoch(-1), withAcks(ack(1, 1, ackAccept)))
		a.fetch("after closing", atSessionEpoch(3))
		a.fetch("reopen")
		a.fetch("close without acknowledgements", atSessionEpoch(-1))
		a.fetch("open without topics", briefly, withoutTopics)
		a.closeSession("close")
	})
}

func TestShareSessionPartitions(t *testing.T) {
	runShareGroup(t, func(g shareGroup) {
		g.topic = g.c.createShareTopic("wide", 2)
		a, id := g.fromEarliest().member("a"), g.c.topicID(g.topic)
		a.awaitPartitions("join", 2)
		a.fetch("open", briefly)
		a.fetch("add a partition", briefly, fromPartitions(id, 1))
		a.fetch("no records", briefly, withoutTopics)
		g.produce(2)
		a.fetch("records in one partition", withoutTopics)
		g.produce(1)
		a.fetch("forget the partition", briefly, withoutTopics, func(req *shareFetch) {
			req.ForgottenTopicsData = []kmsg.ShareFetchRequestForgottenTopicsData{{TopicID: id, Partitions: []int32{0}}}
		})
		a.acknowledge("a forgotten partition", ack(0, 0, ackAccept))
		a.fetch("still forgotten", briefly, withoutTopics)
		a.fetch("add it again")
		g.produce(1)
		g.c.appendBatches(g.topic, 1, newBatch(g.c.timestamp(0), "x"))
		a.fetch("records in both partitions", withoutTopics)
		wait := start(a.g.c, "wait for records", g.version, a.fetchRequest())
		g.produce(1)
		wait()
	})
}

func TestShareFetchInvalidRequests(t *testing.T) {
	type acknowledgement = kmsg.ShareAcknowledgeRequest
	runShareGroup(t, func(g shareGroup) {
		a := g.fromEarliest().join("a")
		for _, id := range []*string{nil, new("")} {
			kind := map[bool]string{true: "a null", false: "an empty"}[id == nil]
			a.fetch(kind+" group ID", briefly, atSessionEpoch(0), func(req *shareFetch) { req.GroupID = id })
			a.fetch(kind+" member ID", briefly, atSessionEpoch(0), func(req *shareFetch) { req.MemberID = id })
			a.acknowledgeWith(kind+" group ID", func(req *acknowledgement) { req.GroupID = id })
			a.acknowledgeWith(kind+" member ID", func(req *acknowledgement) { req.MemberID = id })
		}
		a.fetch("a member ID of 37 bytes", briefly, atSessionEpoch(0), func(req *shareFetch) { req.MemberID = new(strings.Repeat("m", 37)) })
		a.fetch("an unknown topic ID", briefly, atSessionEpoch(0), fromPartitions(unknownTopicID, 0))
		a.fetch("the unknown topic ID is in the session", briefly, withoutTopics)
		a.fetch("an unknown partition", briefly, atSessionEpoch(0), fromPartitions(g.c.topicID(g.topic), 7))
		a.acknowledgeWith("an unknown topic ID", func(req *acknowledgement) { req.Topics[0].TopicID = unknownTopicID }, ack(0, 0, ackAccept))
		a.acknowledgeWith("an unknown partition", func(req *acknowledgement) { req.Topics[0].Partitions[0].Partition = 7 }, ack(0, 0, ackAccept))
		a.acknowledge("a partition that nobody fetched", ack(0, 0, ackAccept))
		g.produce(1)
		a.fetch("a known and an unknown partition")
		a.fetch("an unknown acquire mode", briefly, atSessionEpoch(0), func(req *shareFetch) { req.ShareAcquireMode = 7 })
	})
}

func TestShareFetchWithoutAssignment(t *testing.T) {
	runShareGroup(t, func(g shareGroup) {
		g.produce(2)
		g.named("unknown").fromEarliest().member("x").fetch("a group that nobody joined")
		g.named("unknown").describeShare("after the fetch")
		a, b := g.fromEarliest().join("a"), g.member("b")
		b.fetch("a non-member")
		b.acknowledge("a non-member", ack(0, 1, ackAccept))
		g.member("c").fetch("a topic without subscribers", fromPartitions(g.c.topicID(g.c.createShareTopic("other", 1)), 0))
		g.produce(2)
		a.fetch("a member")
		a.leave("leave")
		b.fetch("the owner has left the group", briefly)
		a.acknowledge("after leaving", ack(2, 3, ackAccept))
	})
}

func TestShareAcknowledgementTypes(t *testing.T) {
	runShareGroupAtBothVersions(t, func(g shareGroup) {
		a := g.fromEarliest().join("a")
		g.produce(2, 2, 2, 2)
		a.fetch("four batches")
		a.acknowledge("a type per batch", ack(0, 1, ackAccept), ack(2, 3, ackRelease), ack(4, 5, ackReject), ack(6, 7, ackGap))
		a.fetch("the released records")
		a.fetch("accept in a fetch", briefly, withAcks(ack(2, 3, ackAccept)))
		g.produce(5)
		a.fetch("one batch")
		a.acknowledge("a type per offset", ack(8, 12, ackRelease, ackAccept, ackGap, ackRelease, ackReject))
		g.produce(2)
		a.fetch("released and new records")
		g.produce(1)
		a.fetch("an invalid acknowledgement in a fetch", withAcks(ack(9, 9, ackAccept)))
		a.fetch("release in a fetch", withAcks(ack(15, 15, ackRelease)))
		g.produce(1)
		a.fetch("a malformed acknowledgement in a fetch", withAcks(ack(15, 15, 9)))
		a.renew("renew", ack(15, 15, ackRenew))
	})
}

func TestShareInvalidAcknowledgements(t *testing.T) {
	runShareGroup(t, func(g shareGroup) {
		a, b := g.fromEarliest().join("a"), g.join("b")
		a.fetch("an empty log", briefly)
		a.acknowledge("nothing was ever acquired", ack(0, 0, ackAccept))
		g.produce(10)
		a.fetch("ten records")
		b.fetch("all are locked", briefly)
		a.acknowledge("a reversed range", ack(2, 1, ackAccept))
		a.acknowledge("no types", ack(0, 1))
		a.acknowledge("too few types", ack(0, 2, ackAccept, ackAccept))
		a.acknowledge("too many types", ack(0, 0, ackAccept, ackAccept))
		a.acknowledge("type 5", ack(0, 0, 5))
		a.acknowledge("type -1", ack(0, 0, -1))
		a.acknowledge("descending batches", ack(3, 4, ackAccept), ack(0, 1, ackAccept))
		a.acknowledge("overlapping batches", ack(0, 2, ackAccept), ack(1, 3, ackAccept))
		a.acknowledge("batches with one common offset", ack(0, 1, ackAccept), ack(1, 2, ackAccept))
		b.acknowledge("another member's record", ack(0, 0, ackAccept))
		a.acknowledge("beyond the acquired records", ack(20, 21, ackAccept))
		a.acknowledge("partly beyond the acquired records", ack(9, 10, ackAccept))
		a.acknowledge("accept", ack(5, 5, ackAccept))
		a.acknowledge("accept twice", ack(5, 5, ackAccept))
		a.acknowledge("release", ack(7, 7, ackRelease))
		a.acknowledge("a released record", ack(7, 7, ackAccept))
		a.acknowledge("a valid and an invalid batch", ack(4, 4, ackAccept), ack(5, 5, ackAccept))
		a.acknowledge("the valid batch alone", ack(4, 4, ackAccept))
		a.acknowledge("advance the start offset", ack(0, 1, ackAccept))
		a.acknowledge("below the start offset", ack(0, 1, ackAccept))
		a.acknowledge("partly below the start offset", ack(1, 2, ackAccept))
		a.closeSession("close")
		for _, r := range b.fetch("the remaining records") {
			b.acknowledge(fmt.Sprint("accept from ", r.FirstOffset), ack(r.FirstOffset, r.LastOffset, ackAccept))
		}
		b.acknowledge("below the start offset, with nothing in flight", ack(9, 9, ackAccept))
		b.acknowledge("at the start offset, with nothing in flight", ack(10, 10, ackAccept))
	})
}

func TestShareRenewal(t *testing.T) {
	renewal := func(req *shareFetch) { req.IsRenewAck = true }
	zeroLimits := func(req *shareFetch) { req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.MaxRecords = 0, 0, 0, 0 }
	runShareGroup(t, func(g shareGroup) {
		a := g.fromEarliest().join("a")
		g.produce(3)
		a.fetch("open")
		a.acknowledge("without the flag", ack(0, 2, ackRenew))
		a.renew("with other types", ack(0, 2, ackRenew, ackAccept, ackRenew))
		a.renew("an accepted record", ack(1, 1, ackRenew))
		a.renew("only the flag", ack(2, 2, ackAccept))
		g.produce(1)
		a.fetch("renew", renewal, zeroLimits, withAcks(ack(0, 0, ackRenew)))
		g.configure("share.renew.acknowledge.enable=false")
		a.renew("disabled", ack(0, 0, ackRenew))
		a.fetch("renew with limits", renewal, withAcks(ack(0, 0, ackRenew)))
		a.acknowledge("the epoch of the rejected fetch")
	})
}

func TestShareRedelivery(t *testing.T) {
	runShareGroup(t, func(g shareGroup) {
		a, b := g.fromEarliest("share.delivery.count.limit=10").join("a"), g.join("b")
		g.produce(2)
		a.fetch("first delivery")
		a.acknowledge("release", ack(0, 1, ackRelease))
		b.fetch("after a release")
		b.closeSession("close")
		a.fetch("after a close")
		a.g.c.disconnect()
		awaitRelease()
		b.fetch("after a disconnect")
		a.fetch("the session of a closed connection", briefly)
		wait := start(a.g.c, "wait for a release", g.version, a.fetchRequest(atSessionEpoch(0)))
		b.closeSession("accept one and close", ack(0, 0, ackAccept))
		wait()
	})
}

func TestShareDeliveryLimit(t *testing.T) {
	for _, limit := range []int{2, 3, 5, 10} {
		t.Run(fmt.Sprint(limit), func(t *testing.T) {
			runShareGroup(t, func(g shareGroup) {
				g.produce(8)
				g.fromEarliest(fmt.Sprint("share.delivery.count.limit=", limit)).join("a").fetchAndRelease(60)
			})
		})
	}
	t.Run("with_new_records", func(t *testing.T) {
		runShareGroup(t, func(g shareGroup) {
			a := g.fromEarliest().join("a")
			g.produce(4, 4)
			a.fetchAndRelease(3)
			g.produce(4)
			for i := range 4 {
				a.fetch(fmt.Sprint("hold ", i+1), briefly)
			}
		})
	})
	t.Run("by_closing", func(t *testing.T) {
		runShareGroup(t, func(g shareGroup) {
			a := g.fromEarliest("share.delivery.count.limit=2").join("a")
			g.produce(1)
			for i := range 3 {
				a.fetch(fmt.Sprint("session ", i+1))
				a.closeSession("close")
			}
		})
	})
}

func TestShareFetchLimits(t *testing.T) {
	runShareGroup(t, func(g shareGroup) {
		g.produce(3, 3, 3, 3)
		try := func(name string, changes ...func(*shareFetch)) *shareMember {
			m := g.named(name).fromEarliest().join(name)
			m.fetch("first", changes...)
			m.fetch("second", append(changes, briefly)...)
			return m
		}
		for _, limits := range [][2]int32{{1, 500}, {3, 500}, {4, 500}, {500, 1}, {500, 4}, {7, 6}} {
			try(fmt.Sprintf("max-%d-size-%d", limits[0], limits[1]), withLimits(limits[0], limits[1]))
		}
		try("max-0", withLimits(0, 500), briefly)
		try("one-byte", func(req *shareFetch) { req.MaxBytes = 1 })
		try("zero-bytes", func(req *shareFetch) { req.MaxBytes = 0 })
		try("min-bytes", func(req *shareFetch) { req.MinBytes, req.MaxWaitMillis = 1<<19, 2000 })
		try("strict-1", strictly, withLimits(1, 500))
		try("strict-7-size-2", strictly, withLimits(7, 2))
		m := try("released", withLimits(500, 500))
		m.acknowledge("release", ack(0, 11, ackRelease))
		m.fetch("strictly two of the released records", strictly, withLimits(2, 500))
		m = try("released-whole", withLimits(500, 500))
		m.acknowledge("release", ack(0, 11, ackRelease))
		m.fetch("one of the released records", withLimits(1, 500))
	})
}

func TestShareRecordLockLimit(t *testing.T) {
	runShareGroup(t, func(g shareGroup) {
		g.produce(40, 40, 40, 40, 40, 40)
		a := g.fromEarliest("share.partition.max.record.locks=100").join("a")
		a.fetch("up to the limit")
		a.fetch("at the limit", briefly)
		a.acknowledge("all but the first batch", ack(40, 119, ackAccept))
		a.fetch("the start offset has not moved", briefly)
		a.acknowledge("release one", ack(0, 0, ackRelease))
		a.fetch("a released record at the limit")
		a.acknowledge("the first batch", ack(0, 39, ackAccept))
		a.fetch("the start offset has moved")
		b := g.named("strict").fromEarliest("share.partition.max.record.locks=100").join("b")
		b.fetch("up to the limit", strictly)
		b.fetch("at the limit", strictly, briefly)
	})
}

// The scenario sleeps instead of calling elapse, which would close the share sessions.
func TestShareLockTimeout(t *testing.T) {
	runShareGroup(t, func(g shareGroup) {
		a, b := g.fromEarliest("share.record.lock.duration.ms=15000").join("a"), g.join("b")
		g.produce(2)
		a.fetch("acquire")
		time.Sleep(10 * time.Second)
		b.fetch("before the timeout", briefly)
		a.renew("renew one", ack(1, 1, ackRenew))
		time.Sleep(10 * time.Second)
		a.acknowledge("too late", ack(0, 0, ackAccept))
		b.fetch("after the timeout")
		time.Sleep(10 * time.Second)
		b.fetch("after the timeout of the renewed lock")
	})
}

func TestShareAutoOffsetReset(t *testing.T) {
	runShareGroup(t, func(g shareGroup) {
		g.produce(2)
		g.c.appendBatches(g.topic, 0, batchWithTimestamps(g.c.timestamp(10*time.Minute), g.c.timestamp(40*time.Minute)))
		patiently := func(req *shareFetch) { req.MaxWaitMillis = 2000 }
		for i, reset := range []string{"earliest", "latest", "by_duration:P1D", "by_duration:PT55M", "by_duration:PT30M", "by_duration:PT1M"} {
			g.named(fmt.Sprint("g", i)).configure("share.auto.offset.reset="+reset).join("a").fetch(reset, patiently)
		}
		a := g.join("a")
		g.produce(1)
		a.fetch("by default, a record between the join and the first fetch", patiently)
		g.describeOffsets("after the first fetch")
		g.fromEarliest().produce(1)
		a.fetch("after changing the config")
	})
}

func TestShareIsolationLevel(t *testing.T) {
	for _, level := range []string{"read_uncommitted", "read_committed"} {
		t.Run(level, func(t *testing.T) {
			runShareGroup(t, func(g shareGroup) {
				p := g.c.newProducer("p", firstProtocolVersions).unrecorded().init("")
				p.write("", g.topic, 0, "committed", "committed")
				p.commit("")
				p.write("", g.topic, 0, "aborted", "aborted")
				p.abort("")
				g.produce(1)
				p.write("", g.topic, 0, "open")
				g.produce(1)
				a := g.fromEarliest("share.isolation.level=" + level).join("a")
				a.fetch("with an open transaction")
				a.acknowledge("the committed records", ack(0, 1, ackAccept))
				a.acknowledge("the commit marker", ack(2, 2, ackGap))
				p.commit("")
				a.fetch("after the commit")
			})
		})
	}
}

func TestShareFetchAfterDeleteRecords(t *testing.T) {
	runShareGroup(t, func(g shareGroup) {
		g.produce(2, 2, 2, 2, 2)
		a := g.fromEarliest().join("a")
		a.fetch("two batches", withLimits(4, 2))
		a.acknowledge("release the second", ack(2, 3, ackRelease))
		send(g.c, "beyond the acquired records", 2, deleteRecordsBefore(g.topic, 6))
		a.awaitRecords("after the deletion")
		a.acknowledge("deleted records", ack(0, 1, ackAccept))
		send(g.c, "within a batch", 2, deleteRecordsBefore(g.topic, 7))
		g.named("new").fromEarliest().join("b").fetch("a new group")
	})
}
