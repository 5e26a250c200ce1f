package differential

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A group migrates to the consumer protocol and back while it runs. The number of requests that this
// takes is not part of either protocol, so only the outcomes are compared.
func TestMixedGroup(t *testing.T) {
	runGroup(t, func(g testGroup) {
		orders, fares := g.c.createTopic("orders", 2), g.c.createTopic("fares", 2)
		classic, consumer := g.unrecorded().classicMember("a", orders), g.unrecorded().consumerMember("b", orders)
		var assignment kmsg.ConsumerMemberAssignment
		classicPartitions := func() []int32 { return slices.Concat(allFields[[]int32](&assignment, "Partitions")...) }
		rebalance := func() {
			classic.join("")
			assignment = kmsg.ConsumerMemberAssignment{}
			_ = assignment.ReadFrom(classic.sync("", classic).MemberAssignment) // stays empty after an error
		}
		converge := func(stage string, classicCount, consumerCount int) {
			overlapped := false
			converged := poll(func() bool {
				stable := classic.heartbeat("").ErrorCode == 0
				if !stable {
					rebalance()
				}
				if consumerCount > 0 {
					consumer.heartbeat("")
					overlapped = overlapped || slices.ContainsFunc(assignment.Topics, func(t kmsg.ConsumerMemberAssignmentTopic) bool {
						return slices.ContainsFunc(consumer.owned[g.c.topicID(t.Topic)], func(p int32) bool { return slices.Contains(t.Partitions, p) })
					})
				}
				return stable && len(classicPartitions()) == classicCount && (consumerCount == 0 || consumer.partitionCount() == consumerCount)
			})
			g.c.note(stage+": the members have their shares", converged)
			g.c.note(stage+": a partition had two owners", overlapped)
			await(g.c, stage, g.v.list, &kmsg.ListGroupsRequest{}, func(resp *kmsg.ListGroupsResponse) bool {
				return slices.ContainsFunc(resp.Groups, func(l kmsg.ListGroupsResponseGroup) bool { return l.Group == g.id && l.GroupState == "Stable" })
			})
			g.commitAs(stage+": the classic member", classic.id, nil, classic.generation, offsetOf(orders, 0, 1), offsetOf(fares, 0, 1))
		}
		converge("classic", 2, 0)
		converge("mixed", 1, 1)
		g.commitAs("a future generation", classic.id, nil, classic.generation+1, offsetOf(orders, 0, 2))
		worker := g.classicMember("c")
		worker.protocolType = "connect"
		worker.g.v.join = 3
		worker.tryJoin("not a consumer")

		classic.topics = []string{fares}
		rebalance()
		converge("another topic", 2, 2)
		g.c.note("topics of the classic member", allFields[string](&assignment, "Topic"))

		consumer.heartbeat("", withEpoch(-1))
		converge("classic again", 2, 0)
	})
}
