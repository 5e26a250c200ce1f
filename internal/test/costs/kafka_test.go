package costs

import (
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/internal/kafka/sasl"
	"github.com/samsalog/samsa/log"
)

var firstPartition = []int32{0}

func logIn(f *fixture) {
	f.send(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: sasl.MechanismOAuthBearer})
	f.send(&kmsg.SASLAuthenticateRequest{Version: 2, SASLAuthBytes: []byte("n,,\x01auth=Bearer t\x01\x01")})
}

func describeCluster(f *fixture) {
	f.send(&kmsg.ApiVersionsRequest{})
	f.send(&kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{}})
	f.send(&kmsg.DescribeClusterRequest{Version: 2, EndpointType: 1})
	f.send(&kmsg.FindCoordinatorRequest{Version: 6, CoordinatorKeys: []string{f.classicGroup}})
}

func describeTopic(f *fixture) {
	f.send(&kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: new(topic)}}})
	f.send(&kmsg.DescribeTopicPartitionsRequest{
		ResponsePartitionLimit: 1, Topics: []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: topic}},
	})
	f.send(&kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic},
	}})
	f.expect(f.send(&kmsg.DescribeLogDirsRequest{
		Version: 4, Topics: []kmsg.DescribeLogDirsRequestTopic{{Topic: topic, Partitions: firstPartition}},
	}).(*kmsg.DescribeLogDirsResponse).Dirs[0].Topics)
	f.send(&kmsg.ListPartitionReassignmentsRequest{
		TimeoutMillis: timeoutMs,
		Topics:        []kmsg.ListPartitionReassignmentsRequestTopic{{Topic: topic, Partitions: firstPartition}},
	})
}

func (f *fixture) sendBatch(transactionalID *string, batch log.Batch) {
	f.send(&kmsg.ProduceRequest{
		Version: 11, TransactionID: transactionalID, Acks: -1, TimeoutMillis: timeoutMs,
		Topics: []kmsg.ProduceRequestTopic{
			{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}},
		},
	})
}

func kafkaProduce(f *fixture) {
	producer := f.send(&kmsg.InitProducerIDRequest{Version: 2}).(*kmsg.InitProducerIDResponse)
	f.sendBatch(nil, idempotentBatchOf(producer.ProducerID))
}

// fetchRequest reads the committed records of n partitions, and those of the first from an offset.
func fetchRequest(n int, from log.Offset) *kmsg.FetchRequest {
	all := make([]kmsg.FetchRequestTopicPartition, n)
	for p := range all {
		all[p].Default()
		all[p].Partition = int32(p)
		all[p].PartitionMaxBytes = 1 << 20
	}
	all[0].FetchOffset = int64(from)
	return &kmsg.FetchRequest{
		Version: 11, ReplicaID: -1, MinBytes: 1, MaxBytes: 1 << 20, MaxWaitMillis: 10, IsolationLevel: 1,
		SessionEpoch: -1, Topics: []kmsg.FetchRequestTopic{{Topic: topic, Partitions: all}},
	}
}

func (f *fixture) fetchRecord(req *kmsg.FetchRequest) {
	f.expect(f.send(req).(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches)
}

func kafkaFetch(f *fixture) { f.fetchRecord(fetchRequest(1, f.produce(f.id))) }

func kafkaSessionFetch(f *fixture) {
	req := fetchRequest(f.count(partitions), f.produce(f.id)+1)
	req.SessionEpoch = 0
	session := f.send(req).(*kmsg.FetchResponse).SessionID
	for epoch := range int32(3) {
		req = fetchRequest(1, f.produce(f.id))
		req.SessionID = session
		req.SessionEpoch = epoch + 1
		f.fetchRecord(req)
	}
}

func listOffsets(f *fixture) {
	f.send(&kmsg.ListOffsetsRequest{Version: 8, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{
		Topic:      topic,
		Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: -1}},
	}}})
	f.send(&kmsg.OffsetForLeaderEpochRequest{
		Version: 4, ReplicaID: -1, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{
			Topic:      topic,
			Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{CurrentLeaderEpoch: -1}},
		}},
	})
}

func deleteRecords(f *fixture) {
	f.send(&kmsg.DeleteRecordsRequest{Version: 2, TimeoutMillis: timeoutMs, Topics: []kmsg.DeleteRecordsRequestTopic{{
		Topic:      topic,
		Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: int64(f.produce(f.id))}},
	}}})
}

func (f *fixture) commitOffset(group, member string, epoch int32) {
	f.send(&kmsg.OffsetCommitRequest{
		Version: 9, Group: group, MemberID: member, Generation: epoch,
		Topics: []kmsg.OffsetCommitRequestTopic{
			{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 1, LeaderEpoch: -1}}},
		},
	})
}

func (f *fixture) fetchOffset(group string, member *string, epoch int32) {
	resp := f.send(&kmsg.OffsetFetchRequest{Version: 9, RequireStable: true, Groups: []kmsg.OffsetFetchRequestGroup{{
		Group: group, MemberID: member, MemberEpoch: epoch,
		Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: topic, Partitions: firstPartition}},
	}}}).(*kmsg.OffsetFetchResponse)
	f.expect(resp.Groups[0].Topics[0].Partitions[0].Offset == 1)
}

func commitAndFetchOffset(f *fixture) {
	f.commitOffset(f.idleGroup, "", -1)
	f.fetchOffset(f.idleGroup, nil, -1)
}

func classicMember(f *fixture) {
	f.send(&kmsg.JoinGroupRequest{
		Version: 9, Group: f.classicGroup, MemberID: self, InstanceID: new(self), ProtocolType: "consumer",
		SessionTimeoutMillis: timeoutMs, RebalanceTimeoutMillis: timeoutMs,
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscriptionTo(topic)}},
	})
	f.send(&kmsg.SyncGroupRequest{Version: 4, Group: f.classicGroup, MemberID: self, Generation: f.generation})
	f.send(&kmsg.HeartbeatRequest{
		Version: 4, Group: f.classicGroup, MemberID: self, InstanceID: new(self), Generation: f.generation,
	})
	f.commitOffset(f.classicGroup, self, f.generation)
}

// leaveClassicGroup starts a rebalance that never ends, so its row must follow those of classicMember.
func leaveClassicGroup(f *fixture) {
	var wg sync.WaitGroup
	f.startClassicJoin(&wg, "guest", "queue")
	f.send(&kmsg.LeaveGroupRequest{
		Version: 5, Group: f.classicGroup, Members: []kmsg.LeaveGroupRequestMember{{MemberID: "guest"}},
	})
	wg.Wait()
}

func consumerMember(f *fixture) {
	f.consumerEpoch = f.send(&kmsg.ConsumerGroupHeartbeatRequest{
		Version: 1, Group: f.consumerGroup, MemberID: self, MemberEpoch: f.consumerEpoch,
		RebalanceTimeoutMillis: -1,
	}).(*kmsg.ConsumerGroupHeartbeatResponse).MemberEpoch
	f.commitOffset(f.consumerGroup, self, f.consumerEpoch)
	f.fetchOffset(f.consumerGroup, new(self), f.consumerEpoch)
}

func patternMember(f *fixture) {
	req := &kmsg.ConsumerGroupHeartbeatRequest{
		Version: 1, Group: f.newName(), MemberID: f.newName(), SubscribedTopicRegex: new("queue.*"),
		RebalanceTimeoutMillis: timeoutMs,
	}
	req.MemberEpoch = f.send(req).(*kmsg.ConsumerGroupHeartbeatResponse).MemberEpoch
	req.SubscribedTopicRegex = nil
	f.send(req)
}

func listGroups(f *fixture) {
	f.expect(f.send(&kmsg.ListGroupsRequest{Version: 5}).(*kmsg.ListGroupsResponse).Groups)
}

func describeGroups(f *fixture) {
	f.send(&kmsg.DescribeGroupsRequest{Version: 6, Groups: []string{f.classicGroup}})
	f.send(&kmsg.ConsumerGroupDescribeRequest{Version: 1, Groups: []string{f.consumerGroup}})
	f.send(&kmsg.ShareGroupDescribeRequest{Version: 1, GroupIDs: []string{f.shareGroup}})
}

func deleteOffsets(f *fixture) {
	f.commit(f.idleGroup, commitOf(f.id))
	f.send(&kmsg.OffsetDeleteRequest{Group: f.idleGroup, Topics: []kmsg.OffsetDeleteRequestTopic{
		{Topic: topic, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{}}},
	}})
	f.send(&kmsg.DeleteGroupsRequest{Version: 2, Groups: []string{f.newGroup(commitOf(f.id))}})
}

func kafkaTransaction(f *fixture) {
	name := f.newName()
	init := f.send(&kmsg.InitProducerIDRequest{
		Version: 2, TransactionalID: &name, TransactionTimeoutMillis: timeoutMs,
	}).(*kmsg.InitProducerIDResponse)
	p := txn.Identity{ID: init.ProducerID, Epoch: init.ProducerEpoch}
	f.send(&kmsg.AddPartitionsToTxnRequest{
		Version: 3, TransactionalID: name, ProducerID: p.ID, ProducerEpoch: p.Epoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: topic, Partitions: firstPartition}},
	})
	f.sendBatch(&name, batchOf(&p))
	f.send(&kmsg.AddOffsetsToTxnRequest{
		Version: 3, TransactionalID: name, ProducerID: p.ID, ProducerEpoch: p.Epoch, Group: f.classicGroup,
	})
	f.send(&kmsg.TxnOffsetCommitRequest{
		Version: 3, TransactionalID: name, ProducerID: p.ID, ProducerEpoch: p.Epoch,
		Group: f.classicGroup, MemberID: self, InstanceID: new(self), Generation: f.generation,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{
			{Topic: topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{LeaderEpoch: -1}}},
		},
	})
	f.send(&kmsg.EndTxnRequest{
		Version: 3, TransactionalID: name, ProducerID: p.ID, ProducerEpoch: p.Epoch, Commit: true,
	})
}

func inspectAndAbort(f *fixture) {
	tx := f.beginTransaction(f.newName(), f.id)
	f.expect(f.send(&kmsg.ListTransactionsRequest{}).(*kmsg.ListTransactionsResponse).TransactionStates)
	f.send(&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{tx.name}})
	f.send(&kmsg.DescribeProducersRequest{
		Topics: []kmsg.DescribeProducersRequestTopic{{Topic: topic, Partitions: firstPartition}},
	})
	f.send(&kmsg.WriteTxnMarkersRequest{Version: 1, Markers: []kmsg.WriteTxnMarkersRequestMarker{{
		ProducerID: tx.producer.ID, ProducerEpoch: tx.producer.Epoch,
		Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: topic, Partitions: firstPartition}},
	}}})
}

func kafkaShareMember(f *fixture) {
	f.send(&kmsg.ShareGroupHeartbeatRequest{
		Version: 1, GroupID: f.shareGroup, MemberID: self, MemberEpoch: f.shareEpoch,
	})
	// The first round opens the session, and consumes the records of earlier rows.
	for round := range int32(2) {
		f.produce(f.id)
		acquired := f.send(&kmsg.ShareFetchRequest{
			Version: 1, GroupID: &f.shareGroup, MemberID: new(self), ShareSessionEpoch: 2 * round,
			MaxWaitMillis: 100, MaxBytes: 1 << 20, MaxRecords: 10 * many, BatchSize: 10 * many,
			Topics: []kmsg.ShareFetchRequestTopic{
				{TopicID: f.id.Topic, Partitions: []kmsg.ShareFetchRequestTopicPartition{{}}},
			},
		}).(*kmsg.ShareFetchResponse).Topics[0].Partitions[0].AcquiredRecords
		f.expect(acquired)
		acks := make([]kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch, len(acquired))
		for i, r := range acquired {
			acks[i].FirstOffset = r.FirstOffset
			acks[i].LastOffset = r.LastOffset
			acks[i].AcknowledgeTypes = []int8{int8(share.Accept)}
		}
		f.send(&kmsg.ShareAcknowledgeRequest{
			Version: 1, GroupID: &f.shareGroup, MemberID: new(self), ShareSessionEpoch: 2*round + 1,
			Topics: []kmsg.ShareAcknowledgeRequestTopic{{
				TopicID:    f.id.Topic,
				Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{AcknowledgementBatches: acks}},
			}},
		})
	}
}

func manageShareOffsets(f *fixture) {
	f.send(&kmsg.AlterShareGroupOffsetsRequest{
		GroupID: f.idleShareGroup, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
			{Topic: "table", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: 1}}},
		},
	})
	resp := f.send(&kmsg.DescribeShareGroupOffsetsRequest{
		Version: 1, Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{
			GroupID: f.idleShareGroup,
			Topics:  []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: "table", Partitions: firstPartition}},
		}},
	}).(*kmsg.DescribeShareGroupOffsetsResponse)
	f.expect(resp.Groups[0].Topics[0].Partitions[0].StartOffset == 1)
	f.send(&kmsg.DeleteShareGroupOffsetsRequest{
		GroupID: f.idleShareGroup, Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "table"}},
	})
}

func kafkaTopicLife(f *fixture) {
	name := f.newName()
	f.send(&kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: timeoutMs, Topics: []kmsg.CreateTopicsRequestTopic{
		{Topic: name, NumPartitions: 1, ReplicationFactor: 2},
	}})
	f.send(&kmsg.CreatePartitionsRequest{
		Version: 3, TimeoutMillis: timeoutMs, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: name, Count: 2}},
	})
	f.send(&kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: timeoutMs, TopicNames: []string{name}})
}

func alterConfigs(f *fixture) {
	newValue := func() *string { return new(fmt.Sprint(timeoutMs + f.next())) }
	f.send(&kmsg.AlterConfigsRequest{Version: 2, Resources: []kmsg.AlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "queue",
		Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: newValue()}},
	}}})
	f.send(&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "queue",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: newValue()}},
	}}})
}

func kafkaMoveLeader(f *fixture) {
	for _, replicas := range [][]int32{{2, 1}, {1, 2}} {
		f.send(&kmsg.AlterPartitionAssignmentsRequest{
			TimeoutMillis: timeoutMs, Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{
				Topic:      topic,
				Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: replicas}},
			}},
		})
	}
	f.must(f.admin.TransferLeader(f.t.Context(), topic, 0, 2))
	f.send(&kmsg.ElectLeadersRequest{
		Version: 2, TimeoutMillis: timeoutMs,
		Topics: []kmsg.ElectLeadersRequestTopic{{Topic: topic, Partitions: firstPartition}},
	})
}

func kafkaACLs(f *fixture) {
	const (
		resource = kmsg.ACLResourceTypeTopic
		literal  = kmsg.ACLResourcePatternTypeLiteral
		read     = kmsg.ACLOperationRead
		allow    = kmsg.ACLPermissionTypeAllow
	)
	f.send(&kmsg.CreateACLsRequest{Version: 3, Creations: []kmsg.CreateACLsRequestCreation{{
		ResourceType: resource, ResourcePatternType: literal, Operation: read, PermissionType: allow,
		ResourceName: topic, Principal: "User:user", Host: "*",
	}}})
	f.expect(f.send(&kmsg.DescribeACLsRequest{
		Version: 3, ResourceType: resource, ResourcePatternType: literal, Operation: read, PermissionType: allow,
	}).(*kmsg.DescribeACLsResponse).Resources)
	f.expect(f.send(&kmsg.DeleteACLsRequest{Version: 3, Filters: []kmsg.DeleteACLsRequestFilter{
		{ResourceType: resource, ResourcePatternType: literal, Operation: read, PermissionType: allow},
	}}).(*kmsg.DeleteACLsResponse).Results[0].MatchingACLs)
}

// fixedSettings sends the requests about settings that Samsa does not let clients change.
func fixedSettings(f *fixture) {
	f.send(&kmsg.AlterReplicaLogDirsRequest{Version: 2, Dirs: []kmsg.AlterReplicaLogDirsRequestDir{{
		Dir:    "broker-1",
		Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: topic, Partitions: firstPartition}},
	}}})
	f.send(&kmsg.UpdateFeaturesRequest{
		FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: "group.version", MaxVersionLevel: 1}},
	})
	f.send(&kmsg.DescribeClientQuotasRequest{})
	f.send(&kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{
		{Ops: []kmsg.AlterClientQuotasRequestEntryOp{{Key: "consumer_byte_rate", Remove: true}}},
	}})
	f.send(&kmsg.DescribeUserSCRAMCredentialsRequest{})
	// The listener refuses every change of credentials.
	f.send(&kmsg.AlterUserSCRAMCredentialsRequest{
		Deletions: []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: "user"}},
	}, int64(errcode.InvalidRequest))
}
