package cluster

import "github.com/samsalog/samsa/transport"

// Released versions of transport/kafka/remote refer to requests by these constants. The list is
// frozen: new code uses the methods of package protocol, and new requests get no constant.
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
	KindCreateHashed
	KindRemoveBroker
	KindCreateExtended
	KindAlterExtended
)
