package cluster

import "github.com/samsalog/samsa/transport"

// The kinds of messages between clients and brokers. Package node has those between
// brokers, which are lower. A number is never used again for another message.
const (
	KindMetadata transport.Kind = iota + 32
	KindCreateTopic
	KindProduce
	KindRead
	KindInfo
	KindGroupHeartbeat
	KindCommit
	KindFetchOffsets
	KindDescribeGroup
	KindFindTime
	KindDeleteBefore
	KindDeleteTopic
	KindAddPartitions
	KindAlterTopic
	KindReassign
	KindTransfer
	KindElect
	KindVoter
	KindListGroups
	KindSync
	KindPing
	KindReadSession
	KindCreateHashed // as KindCreateTopic, with a KeyHash, which earlier releases would skip
	KindRemoveBroker
	KindCreateExtended // as KindCreateTopic, with lifecycle settings, which earlier releases would skip
	KindAlterExtended  // as KindAlterTopic, likewise
)
