package differential

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

// An aclProbe sends every kind of request as a user to whom ACLs apply. The resources are prepared
// beforehand, so that a request can succeed even if the ones before it were denied.
type aclProbe struct {
	user     *client
	orders   string     // a topic with a record
	missing  string     // a topic that does not exist
	idle     testGroup  // has an offset for orders
	active   testGroup  // has a member that consumes orders
	shared   shareGroup // has a member that consumes orders
	producer *producer  // has an open transaction
}

func newACLProbe(c *client) aclProbe {
	admin := c.unrecorded()
	p := aclProbe{user: c.asUser(), orders: c.createTopic("orders", 1), missing: c.name("missing")}
	send(admin, "", 7, createTopics(sizedTopic(c.name("output"), 1, 1), sizedTopic(c.name("by-name"), 1, 1), sizedTopic(c.name("by-id"), 1, 1)))
	admin.appendBatches(p.orders, 0, newBatch(c.timestamp(0), "a"))
	p.idle = testGroup{admin, highestGroupVersions, c.name("idle")}
	p.idle.commit("", offsetOf(p.orders, 0, 1))
	p.idle.withID(c.name("obsolete")).commit("", offsetOf(p.orders, 0, 1))
	p.active = p.idle.withID(c.name("active"))
	p.active.c = p.user.unrecorded() // only the listener that serves a member knows its host
	send(admin, "", 3, createACLs(allow(kmsg.ACLOperationRead, onGroup, "*"), allow(kmsg.ACLOperationRead, onTopic, "*")))
	(&consumerMember{g: p.active, id: "a", topics: []string{p.orders}}).awaitPartitions("", 1)
	p.shared = shareGroup{p.idle.withID(c.name("shared")), 2, p.orders}
	p.shared.alterOffsets("", startAt(p.orders, 0, 0))
	p.shared.named("shared-idle").alterOffsets("", startAt(p.orders, 0, 0))
	p.shared.c = p.active.c
	(&shareMember{g: p.shared, id: "a", topics: []string{p.orders}}).awaitPartitions("", 1)
	send(admin, "", 3, deleteACLs(anyACL))
	p.producer = admin.newProducer("p", firstProtocolVersions).unrecorded().init("")
	p.producer.addPartitions("", c.name("output"), 0)
	p.idle.c, p.active.c, p.shared.c, p.producer.c = p.user, p.user, p.user, p.user
	return p
}

func (p aclProbe) sendAll() {
	p.describeTopics()
	p.operateCluster()
	p.useShareGroups()
	p.useRecords()
	p.useConfigs()
	p.useGroups()
	p.useTransactions()
	p.changeTopics()
}

func (p aclProbe) describeTopics() {
	c := p.user
	send(c, "all topics", 12, &kmsg.MetadataRequest{})
	named := metadataOf(p.orders, p.missing, c.name("a b"))
	named.IncludeClusterAuthorizedOperations, named.IncludeTopicAuthorizedOperations = true, true
	send(c, "by name", 10, named)
	send(c, "by ID", 12, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{TopicID: c.topicID(p.orders)}}})
	send(c, "all topics", 0, &kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 2000})
	send(c, "by name", 0, &kmsg.DescribeTopicPartitionsRequest{
		ResponsePartitionLimit: 2000, Topics: []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: p.orders}, {Topic: p.missing}},
	})
}

func (p aclProbe) operateCluster() {
	c, first, beyond := p.user, []int32{0}, []int32{7}
	send(c, "operations", 1, &kmsg.DescribeClusterRequest{EndpointType: 1, IncludeClusterAuthorizedOperations: true})
	send(c, "no topics", 4, &kmsg.DescribeLogDirsRequest{Topics: []kmsg.DescribeLogDirsRequestTopic{}})
	send(c, "orders", 2, &kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{
		{Dir: "/unknown", Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: p.orders, Partitions: first}}},
	}})
	send(c, "orders", 2, &kmsg.ElectLeadersRequest{TimeoutMillis: adminTimeoutMillis, Topics: []kmsg.ElectLeadersRequestTopic{{Topic: p.orders, Partitions: first}}})
	send(c, "all", 2, &kmsg.ElectLeadersRequest{TimeoutMillis: adminTimeoutMillis})
	send(c, "cancel", 0, &kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: adminTimeoutMillis, Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{
		{Topic: p.orders, Partitions: make([]kmsg.AlterPartitionAssignmentsRequestTopicPartition, 1)},
	}})
	send(c, "all", 0, &kmsg.ListPartitionReassignmentsRequest{TimeoutMillis: adminTimeoutMillis})
	send(c, "no updates", 2, &kmsg.UpdateFeaturesRequest{TimeoutMillis: adminTimeoutMillis})
	send(c, "abort", 1, &kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{
		{ProducerID: p.producer.id, Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: p.orders, Partitions: beyond}}},
	}})
	unused := anyACL.named("unused", kmsg.ACLResourcePatternTypeLiteral)
	send(c, "no match", 3, describeACLs(unused))
	send(c, "no match", 3, deleteACLs(unused))
	send(c, "for another user", 3, createACLs(allow(kmsg.ACLOperationRead, onTopic, p.orders).to("User:bob")))
	send(c, "missing", 1, &kmsg.DescribeClientQuotasRequest{Components: []kmsg.DescribeClientQuotasRequestComponent{{EntityType: "user", Match: &p.missing}}})
	send(c, "missing", 1, &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user", Name: &p.missing}},
		Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "consumer_byte_rate", Remove: true}},
	}}})
	send(c, "on a listener with logins", 0, &kmsg.DescribeUserSCRAMCredentialsRequest{Users: []kmsg.DescribeUserSCRAMCredentialsRequestUser{{Name: p.missing}}})
	send(c, "set a password", 0, &kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
		{Name: "user", Mechanism: 1, Iterations: 4096, Salt: []byte("salt"), SaltedPassword: []byte("salted password")},
	}})
}

func (p aclProbe) useRecords() {
	c := p.user
	send(c, "by ID", 17, c.fetchFrom(p.orders, 0))
	send(c, "idempotent", 5, &kmsg.InitProducerIDRequest{ProducerID: -1, ProducerEpoch: -1})
	for _, label := range []string{"orders", "missing"} {
		topic := c.name(label)
		send(c, label, 12, c.fetchFrom(topic, 0))
		send(c, label, 11, listOffsetsAt(topic, -1))
		send(c, label, 4, endOfEpoch(topic, 0, 0))
		send(c, label, 0, &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: topic, Partitions: []int32{0}}}})
		send(c, label, 12, produceBatch(topic, newBatch(c.timestamp(0), "b")))
		send(c, label, 2, deleteRecordsBefore(topic, 1))
	}
}

func (p aclProbe) useConfigs() {
	c := p.user
	for _, label := range []string{"orders", "missing"} {
		send(c, label, 4, describeConfigsRequest(kmsg.ConfigResourceTypeTopic, c.name(label), "cleanup.policy"))
		send(c, label, 2, alterConfigsRequest(kmsg.ConfigResourceTypeTopic, c.name(label)))
		send(c, label, 1, incrementalAlterRequest(kmsg.ConfigResourceTypeTopic, c.name(label)))
	}
	send(c, "a broker", 4, describeConfigsRequest(kmsg.ConfigResourceTypeBroker, "1", "unknown"))
	send(c, "a broker", 1, incrementalAlterRequest(kmsg.ConfigResourceTypeBroker, "1"))
	send(c, "a group", 4, describeConfigsRequest(kmsg.ConfigResourceTypeGroupConfig, p.idle.id, "unknown"))
	send(c, "not a topic: a group", 1, incrementalAlterRequest(kmsg.ConfigResourceTypeGroupConfig, p.idle.id))
}

func (p aclProbe) useGroups() {
	c := p.user
	send(c, "a group", 3, &kmsg.FindCoordinatorRequest{CoordinatorKey: p.idle.id})
	p.idle.list("all")
	send(c, "idle", 6, &kmsg.DescribeGroupsRequest{Groups: []string{p.idle.id}, IncludeAuthorizedOperations: true})
	send(c, "active", 1, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{p.active.id}, IncludeAuthorizedOperations: true})
	p.idle.fetch("all")
	p.idle.fetch("by name", p.orders, p.missing)
	testGroup{c, lowestGroupVersions, p.idle.id}.fetch("by name", p.orders)
	p.idle.commit("idle", offsetOf(p.orders, 0, 0), offsetOf(p.missing, 0, 0))
	p.idle.deleteOffsets("idle", 0, p.orders, p.missing)
	p.idle.withID(c.name("obsolete")).delete("obsolete")

	classic := p.idle.withID(c.name("classic")).classicMember("", p.orders)
	classic.g.c = c
	classic.join("join")
	classic.sync("assign", classic)
	classic.heartbeat("stay")
	classic.leave("leave")
	consumer := consumerMember{g: p.idle.withID(c.name("consumer")), id: "b", topics: []string{p.orders}}
	consumer.awaitPartitions("join", 1)
}

func (p aclProbe) useShareGroups() {
	send(p.user, "shared", 1, &kmsg.ShareGroupDescribeRequest{GroupIDs: []string{p.shared.id}, IncludeAuthorizedOperations: true})
	m := shareMember{g: p.shared, id: "b", topics: []string{p.orders}}
	m.awaitPartitions("join", 1)
	m.fetch("open a session")
	m.acknowledge("accept", ack(0, 0, ackAccept))
	m.fetch("accept again", briefly, withAcks(ack(0, 0, ackAccept)))
	m.closeSession("close")
	m.leave("leave")

	idle := p.shared.named("shared-idle")
	idle.describeOffsets("all")
	idle.describeOffsets("by name", partitionsOf(p.orders, 0), partitionsOf(p.missing, 0))
	idle.alterOffsets("idle", startAt(p.orders, 0, 1), startAt(p.missing, 0, 1))
	idle.deleteShareOffsets("idle", p.orders, p.missing)
}

func (p aclProbe) useTransactions() {
	c, output := p.user, p.user.name("output")
	send(c, "a transaction", 4, &kmsg.FindCoordinatorRequest{CoordinatorType: transactionCoordinator, CoordinatorKeys: []string{p.producer.name}})
	send(c, "all", 0, &kmsg.ListTransactionsRequest{})
	p.producer.describe("open")
	send(c, "as a broker", 5, &kmsg.AddPartitionsToTxnRequest{Transactions: []kmsg.AddPartitionsToTxnRequestTransaction{{
		TransactionalID: p.producer.name, ProducerID: p.producer.id, ProducerEpoch: p.producer.epoch, VerifyOnly: true,
		Topics: []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: output, Partitions: []int32{0}}},
	}}})
	p.producer.addPartitions("missing", p.missing, 0)
	p.producer.write("in a transaction", output, 0, "c")
	p.producer.commitOffsets("in a transaction", c.name("committer"), noMember, offsetOf(p.orders, 0, 1), offsetOf(p.missing, 0, 1))
	p.producer.commit("commit")
	p.producer.successor().init("transactional")
}

func (p aclProbe) changeTopics() {
	c := p.user
	send(c, "grow", 3, createPartitions(partitionGrowth{Topic: p.orders, Count: 2}, partitionGrowth{Topic: p.missing, Count: 2}))
	send(c, "new and existing", 7, createTopics(sizedTopic(c.name("new"), 1, 1), sizedTopic(p.orders, 1, 1)))
	send(c, "chosen replicas", 4, createTopics(placedTopic(c.name("placed"), []int32{1})))
	automatic := metadataOf(c.name("automatic"))
	automatic.AllowAutoTopicCreation = true
	c.note("automatic creation is denied", isDenial(send(c.unrecorded(), "", 12, automatic)))
	send(c, "by name", 6, &kmsg.DeleteTopicsRequest{TimeoutMillis: adminTimeoutMillis, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: new(c.name("by-name"))}, {Topic: &p.missing}}})
	send(c, "by ID", 6, &kmsg.DeleteTopicsRequest{TimeoutMillis: adminTimeoutMillis, Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: c.topicID(c.name("by-id"))}}})
}
