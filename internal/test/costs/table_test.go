package costs

// These requests ask for all the objects.
const (
	listsAll     = "the response lists them"
	listsOwned   = "the response lists the members' partitions"
	searchesAll  = "the request is a search of all of them"
	reassignsAll = "the request asks for a new assignment of all of them"
)

// These requests do more work than they ask for.
const (
	describesGroup  = "not fixed: it uses DescribeGroup, which always has all members and offsets"
	rebalanceStep   = "not fixed: each step of a rebalance compares all members with their records"
	fullStep        = "not fixed: the coordinator has no index of its members' deadlines and tokens"
	ownAssignment   = "not fixed: the listener compares the member's own assignment with the last one"
	matchesPattern  = "not fixed: the listener matches the pattern in each heartbeat"
	findsProducer   = "not fixed: no request finds a transactional ID by its producer ID"
	savesProducers  = "not fixed: the log writes a snapshot of the partition's producers"
	findsDamage     = "not fixed: the broker asks each replica whether it awaits a patch"
	changesMetadata = "not fixed: the controller, the brokers and the coordinators review their state"
)

// A new topic or leader costs these steps for each unrelated object, on two brokers.
const (
	rewritesList = "remains, up to 20 steps: each broker encodes its file of replicas, and the test's disk " +
		"lists the directory; share groups review their offsets; after a deletion, the controller sums the load"
	reviewsState    = "remains, up to 12 steps: as for a new topic, without the file"
	asksEachGroup   = "remains, 2 steps: the coordinator asks each group whether the topic concerns it"
	copiesStates    = "remains, 3 steps: the table copies the list of this topic's partitions"
	checksEachOwner = "remains, 8 steps: the coordinator compares each owner with the brokers"
)

var (
	topicCreation = exemptions{
		topics: rewritesList, partitions: rewritesList, groups: asksEachGroup, transactions: checksEachOwner,
	}
	unreadTopicChange = exemptions{
		topics: reviewsState, partitions: reviewsState, groups: asksEachGroup, transactions: checksEachOwner,
	}
	leaderChange = exemptions{partitions: copiesStates, transactions: checksEachOwner}
	aclChange    = exemptions{transactions: checksEachOwner}
)

var metadataChange = exemptions{
	topics: changesMetadata, partitions: changesMetadata, groups: changesMetadata,
	members: changesMetadata, transactions: changesMetadata,
}

var kafkaRows = []row{
	{"kafka.Produce", kafkaProduce, nil},
	{"kafka.Produce in a transaction", kafkaTransaction, nil},
	{"kafka.Fetch", kafkaFetch, nil},
	{"kafka.Fetch in a session of all partitions", kafkaSessionFetch, nil},
	{"kafka.ListOffsets", listOffsets, nil},
	{"kafka.Metadata of one topic", describeTopic, exemptions{partitions: listsAll}},
	{"kafka.Metadata of no topic", describeCluster, nil},
	{"kafka.OffsetCommit without a member", commitAndFetchOffset, nil},
	{"kafka.OffsetCommit of a classic member", classicMember, nil},
	{"kafka.OffsetCommit of a consumer", consumerMember, nil},
	{"kafka.OffsetFetch without a member", commitAndFetchOffset, nil},
	{"kafka.OffsetFetch of a consumer", consumerMember, nil},
	{"kafka.FindCoordinator", describeCluster, nil},
	{"kafka.JoinGroup of a follower", classicMember, exemptions{members: rebalanceStep}},
	{"kafka.Heartbeat", classicMember, nil},
	{"kafka.SyncGroup of a follower", classicMember, exemptions{
		partitions: listsOwned, members: rebalanceStep,
	}},
	{"kafka.ConsumerGroupHeartbeat", consumerMember, exemptions{partitions: ownAssignment}},
	{"kafka.ConsumerGroupHeartbeat with a pattern", patternMember, exemptions{
		topics: matchesPattern,
	}},
	{"kafka.ApiVersions", describeCluster, nil},
	{"kafka.InitProducerID of an idempotent producer", kafkaProduce, nil},
	{"kafka.SASLHandshake", logIn, nil},
	{"kafka.SASLAuthenticate", logIn, nil},

	{"kafka.InitProducerID", kafkaTransaction, nil},
	{"kafka.AddPartitionsToTxn", kafkaTransaction, nil},
	{"kafka.AddOffsetsToTxn", kafkaTransaction, nil},
	{"kafka.TxnOffsetCommit", kafkaTransaction, nil},
	{"kafka.EndTxn", kafkaTransaction, nil},
	{"kafka.ListTransactions", inspectAndAbort, exemptions{transactions: listsAll}},
	{"kafka.DescribeTransactions", inspectAndAbort, nil},
	{"kafka.DescribeProducers", inspectAndAbort, exemptions{transactions: listsAll}},
	{"kafka.WriteTxnMarkers", inspectAndAbort, exemptions{transactions: findsProducer}},

	{"kafka.ShareGroupHeartbeat", kafkaShareMember, nil},
	{"kafka.ShareFetch", kafkaShareMember, nil},
	{"kafka.ShareAcknowledge", kafkaShareMember, nil},
	{"kafka.ShareGroupDescribe", describeGroups, exemptions{
		topics: describesGroup, partitions: listsOwned, members: listsAll,
	}},
	{"kafka.DescribeShareGroupOffsets", manageShareOffsets, exemptions{
		topics: describesGroup, partitions: describesGroup,
	}},
	{"kafka.AlterShareGroupOffsets", manageShareOffsets, nil},
	{"kafka.DeleteShareGroupOffsets", manageShareOffsets, exemptions{
		topics: describesGroup, partitions: describesGroup,
	}},

	{"kafka.CreateTopics", kafkaTopicLife, topicCreation},
	{"kafka.CreatePartitions", kafkaTopicLife, topicCreation},
	{"kafka.DeleteTopics", kafkaTopicLife, metadataChange},
	{"kafka.DeleteRecords", deleteRecords, exemptions{transactions: savesProducers}},
	{"kafka.OffsetForLeaderEpoch", listOffsets, nil},
	{"kafka.DescribeConfigs", describeTopic, nil},
	{"kafka.AlterConfigs", alterConfigs, metadataChange},
	{"kafka.IncrementalAlterConfigs", alterConfigs, metadataChange},
	{"kafka.DescribeCluster", describeCluster, nil},
	{"kafka.DescribeLogDirs", describeTopic, nil},
	{"kafka.ListGroups", listGroups, exemptions{
		topics: describesGroup, partitions: describesGroup, groups: listsAll, members: describesGroup,
	}},
	{"kafka.DescribeGroups", describeGroups, exemptions{
		topics: describesGroup, partitions: listsOwned, members: listsAll,
	}},
	{"kafka.ConsumerGroupDescribe", describeGroups, exemptions{
		topics: describesGroup, partitions: listsOwned, members: listsAll,
	}},
	{"kafka.DeleteGroups", deleteOffsets, nil},
	{"kafka.OffsetDelete", deleteOffsets, exemptions{
		topics: describesGroup, partitions: describesGroup,
	}},
	{"kafka.DescribeTopicPartitions", describeTopic, nil},

	{"kafka.ElectLeaders", kafkaMoveLeader, leaderChange},
	{"kafka.AlterPartitionAssignments", kafkaMoveLeader, leaderChange},
	{"kafka.ListPartitionReassignments", describeTopic, nil},
	{"kafka.AlterReplicaLogDirs", fixedSettings, nil},
	{"kafka.UpdateFeatures", fixedSettings, nil},
	{"kafka.DescribeACLs", kafkaACLs, nil},
	{"kafka.CreateACLs", kafkaACLs, aclChange},
	{"kafka.DeleteACLs", kafkaACLs, aclChange},
	{"kafka.DescribeClientQuotas", fixedSettings, nil},
	{"kafka.AlterClientQuotas", fixedSettings, nil},
	{"kafka.DescribeUserSCRAMCredentials", fixedSettings, nil},
	{"kafka.AlterUserSCRAMCredentials", fixedSettings, nil},

	{"kafka.LeaveGroup", leaveClassicGroup, exemptions{
		partitions: rebalanceStep, members: rebalanceStep,
	}},
}

var samsaRows = []row{
	{"samsa.Metadata of a new client", fetchMetadata, exemptions{topics: listsAll, partitions: listsAll}},
	{"samsa.Metadata that is unchanged", pollMetadata, nil},
	{"samsa.Metadata after a new topic", pollAfterNewTopic, exemptions{topics: copiesTopicIndex}},
	{"samsa.Metadata after a change of leader", pollAfterLeaderChange, exemptions{topics: copiesTopicIndex, partitions: copiesStateList}},
	{"samsa.SyncMetadata", queryBroker, nil},
	{"samsa.Ping", queryBroker, nil},
	{"samsa.BrokerStatus", queryBroker, exemptions{topics: listsAll, partitions: listsAll}},
	{"samsa.ReportBackup", queryBroker, exemptions{topics: findsDamage, partitions: findsDamage}},
	{"samsa.Envelope", queryBroker, nil},

	{"samsa.Produce", writeAndRead, nil},
	{"samsa.ProduceIf", writeAndRead, nil},
	{"samsa.ProduceMany", produceMany, nil},
	{"samsa.AwaitProduce", produceMany, nil},
	{"samsa.Read", writeAndRead, nil},
	{"samsa.ReadSession of all partitions", readSession, nil},
	{"samsa.PartitionInfo", queryLeader, nil},
	{"samsa.FindTime", queryLeader, nil},
	{"samsa.FindMaxTime", queryLeader, nil},
	{"samsa.LookUpKeys", queryLeader, nil},
	{"samsa.ReadKeyHistory", queryLeader, nil},
	{"samsa.FindCommittedEnd", abortTransaction, nil},
	{"samsa.Repair that lists damage", queryLeader, nil},
	{"samsa.CountHeld without expired records", queryLeader, nil},
	{"samsa.DeleteBefore", deleteBefore, exemptions{transactions: savesProducers}},

	{"samsa.GroupHeartbeat", samsaMember, nil},
	{"samsa.GroupHeartbeat that is canceled", cancelHeartbeat, exemptions{members: fullStep}},
	{"samsa.Commit", samsaMember, nil},
	{"samsa.FetchOffsets", samsaMember, nil},
	{"samsa.ClassicGroup", classicCommit, nil},
	{"samsa.ShareGroup", samsaShareMember, nil},
	{"samsa.ShareFetch", samsaShareMember, nil},
	{"samsa.DescribeGroup", queryGroups, exemptions{
		topics: listsAll, partitions: listsAll, members: listsAll,
	}},
	{"samsa.ListGroups", queryGroups, exemptions{groups: listsAll}},
	{"samsa.FindOtherReaders", queryGroups, exemptions{
		topics: describesGroup, partitions: describesGroup, groups: searchesAll, members: describesGroup,
	}},
	{"samsa.GroupHeartbeat that joins", joinGroup, exemptions{
		partitions: reassignsAll, members: reassignsAll,
	}},
	{"samsa.GroupHeartbeat until its delay ends", awaitHeartbeat, exemptions{members: fullStep}},

	{"samsa.InitTransactions", commitTransaction, nil},
	{"samsa.JoinTransaction", commitTransaction, nil},
	{"samsa.Produce in a transaction", commitTransaction, nil},
	{"samsa.CommitInTransaction", commitTransaction, nil},
	{"samsa.EndTransaction", commitTransaction, nil},
	{"samsa.ListTransactions of one ID", abortTransaction, nil},
	// Not fixed: without a name, it searches all IDs. That has no row, because their order is random.
	{"samsa.ResolveTransaction with a name", abortTransaction, nil},
	{"samsa.CheckVerdict", abortTransaction, nil},
	{"samsa.MarkTransaction", abortTransaction, nil},
	{"samsa.AbortTransaction", abortTransaction, nil},
	{"samsa.HoldCommits", holdCommits, nil},
	{"samsa.FinalizeUpgrade at the latest level", raiseLevel, nil},

	{"samsa.CreateTopic", topicLife, topicCreation},
	{"samsa.AddPartitions", topicLife, topicCreation},
	{"samsa.DeleteTopic", topicLife, metadataChange},
	{"samsa.AlterTopic", alterTopic, metadataChange},
	{"samsa.ReplaceTopicConfig", replaceTopicConfig, unreadTopicChange},
	{"samsa.DescribeACLs", samsaACLs, nil},
	{"samsa.ChangeACLs", samsaACLs, aclChange},

	{"samsa.RestoreTopic", restore, topicCreation},
	{"samsa.Load", restore, nil},
	{"samsa.CommitRestored", restore, nil},
	{"samsa.FinishRestore", restore, unreadTopicChange},

	{"samsa.Reassign", moveLeader, leaderChange},
	{"samsa.TransferLeader", moveLeader, leaderChange},
	{"samsa.ElectUnclean of a partition with a leader", moveLeader, nil},
	{"samsa.Resize that only plans", planResize, exemptions{topics: reassignsAll}},
	{"samsa.ChangeVoters", changeVoters, nil},
	{"samsa.RemoveBroker", removeBroker, metadataChange},
}
