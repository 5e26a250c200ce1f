package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// supportedAPIs lists every request that the listener serves, in the order of the ApiVersions
// response. Clients do not send requests that are missing here.
// Each version range includes all versions of Kafka 4.0, because a client that is configured with
// that release does not negotiate, and those that older clients need.
//
// To add a request, write its handler in a file api_<request>.go, state at the top of that file which
// versions and behavior it implements, and add a row here. The handler must check the client's
// permissions itself (see authorize.go), which TestEveryAdvertisedAPIHasAnACLRule verifies.
var supportedAPIs = []apiHandler{
	// Producers, consumers and connection setup.
	newAPIHandler(0, 12, (*conn).handleProduce), // see minProduceVersion
	newAPIHandler(4, 17, (*conn).handleFetch),
	newAPIHandler(1, 11, (*conn).handleListOffsets),
	newAPIHandler(0, 13, (*conn).handleMetadata),
	newAPIHandler(2, 9, (*conn).handleOffsetCommit),
	newAPIHandler(1, 9, (*conn).handleOffsetFetch),
	newAPIHandler(0, 6, (*conn).handleFindCoordinator),
	newAPIHandler(0, 9, (*conn).handleJoinGroup),
	newAPIHandler(0, 4, (*conn).handleHeartbeat),
	newAPIHandler(0, 5, (*conn).handleLeaveGroup),
	newAPIHandler(0, 5, (*conn).handleSyncGroup),
	newAPIHandler(0, 1, (*conn).handleConsumerGroupHeartbeat),
	newAPIHandler(0, maxAPIVersionsVersion, (*conn).handleAPIVersions),
	newAPIHandler(2, 7, (*conn).handleCreateTopics),
	newAPIHandler(0, 5, (*conn).handleInitProducerID),
	newAPIHandler(0, 1, (*conn).handleSASLHandshake),
	newAPIHandler(0, 2, (*conn).handleSASLAuthenticate),

	// Transactions.
	newAPIHandler(0, 5, (*conn).handleAddPartitionsToTxn),
	newAPIHandler(0, 4, (*conn).handleAddOffsetsToTxn),
	newAPIHandler(0, 5, (*conn).handleTxnOffsetCommit),
	newAPIHandler(0, 5, (*conn).handleEndTxn),
	newAPIHandler(0, 2, (*conn).handleListTransactions),
	newAPIHandler(0, 0, (*conn).handleDescribeTransactions),
	newAPIHandler(0, 0, (*conn).handleDescribeProducers),
	newAPIHandler(1, 2, (*conn).handleWriteTxnMarkers),

	// Share groups.
	newAPIHandler(1, 1, (*conn).handleShareGroupHeartbeat),
	newAPIHandler(1, 2, (*conn).handleShareFetch),
	newAPIHandler(1, 2, (*conn).handleShareAcknowledge),
	newAPIHandler(1, 1, (*conn).handleShareGroupDescribe),
	newAPIHandler(0, 1, (*conn).handleDescribeShareGroupOffsets),
	newAPIHandler(0, 0, (*conn).handleAlterShareGroupOffsets),
	newAPIHandler(0, 0, (*conn).handleDeleteShareGroupOffsets),

	// Admin clients and tools.
	newAPIHandler(1, 6, (*conn).handleDeleteTopics),
	newAPIHandler(0, 2, (*conn).handleDeleteRecords),
	newAPIHandler(0, 3, (*conn).handleCreatePartitions),
	newAPIHandler(2, 4, (*conn).handleOffsetForLeaderEpoch),
	newAPIHandler(1, 4, (*conn).handleDescribeConfigs),
	newAPIHandler(0, 2, (*conn).handleAlterConfigs),
	newAPIHandler(0, 1, (*conn).handleIncrementalAlterConfigs),
	newAPIHandler(0, 2, (*conn).handleDescribeCluster),
	newAPIHandler(0, 4, (*conn).handleDescribeLogDirs),
	newAPIHandler(0, 5, (*conn).handleListGroups),
	newAPIHandler(0, 6, (*conn).handleDescribeGroups),
	newAPIHandler(0, 2, (*conn).handleDeleteGroups),
	newAPIHandler(0, 0, (*conn).handleOffsetDelete),
	newAPIHandler(0, 1, (*conn).handleConsumerGroupDescribe),
	newAPIHandler(0, 0, (*conn).handleDescribeTopicPartitions),

	// Cluster operations.
	newAPIHandler(0, 2, (*conn).handleElectLeaders),
	newAPIHandler(0, 2, (*conn).handleUpdateFeatures),
	newAPIHandler(0, 1, (*conn).handleAlterPartitionAssignments),
	newAPIHandler(0, 0, (*conn).handleListPartitionReassignments),
	newAPIHandler(1, 2, (*conn).handleAlterReplicaLogDirs),
	newAPIHandler(1, 3, (*conn).handleDescribeACLs),
	newAPIHandler(1, 3, (*conn).handleCreateACLs),
	newAPIHandler(1, 3, (*conn).handleDeleteACLs),
	newAPIHandler(0, 1, (*conn).handleDescribeClientQuotas),
	newAPIHandler(0, 1, (*conn).handleAlterClientQuotas),
	newAPIHandler(0, 0, (*conn).handleDescribeUserSCRAMCredentials),
	newAPIHandler(0, 0, (*conn).handleAlterUserSCRAMCredentials),
}

// An apiHandler describes one Kafka request: its key, its supported versions and its handler.
type apiHandler struct {
	key                    int16
	minVersion, maxVersion int16

	// handle returns the response, or nil if the client expects none. It reports failures as error
	// codes in the response, and need not set the response's version.
	handle func(*conn, context.Context, kmsg.Request) kmsg.Response
}

// newAPIHandler returns a row of supportedAPIs. The API key follows from the handler's request type.
func newAPIHandler[Req kmsg.Request](minVersion, maxVersion int16, handle func(*conn, context.Context, Req) kmsg.Response) apiHandler {
	var zero Req // a nil pointer, on which kmsg's Key methods work
	return apiHandler{
		key:        zero.Key(),
		minVersion: minVersion,
		maxVersion: maxVersion,
		handle: func(c *conn, ctx context.Context, req kmsg.Request) kmsg.Response {
			return handle(c, ctx, req.(Req))
		},
	}
}

// findAPIHandler returns the row of supportedAPIs with the given key, or nil.
func findAPIHandler(key int16) *apiHandler {
	for i := range supportedAPIs {
		if supportedAPIs[i].key == key {
			return &supportedAPIs[i]
		}
	}
	return nil
}

// isVersionSupported reports whether the listener serves that version of a request.
func isVersionSupported(key, version int16) bool {
	if key == int16(kmsg.Produce) && version < minProduceVersion {
		return false
	}
	a := findAPIHandler(key)
	return a != nil && version >= a.minVersion && version <= a.maxVersion
}

// advertisedAPIs returns the version ranges for the ApiVersions response. The listener computes them
// once, because a handler that referred to supportedAPIs would cause an initialization cycle.
func advertisedAPIs() []kmsg.ApiVersionsResponseApiKey {
	var keys []kmsg.ApiVersionsResponseApiKey
	for _, a := range supportedAPIs {
		k := kmsg.NewApiVersionsResponseApiKey()
		k.ApiKey, k.MinVersion, k.MaxVersion = a.key, a.minVersion, a.maxVersion
		keys = append(keys, k)
	}
	return keys
}
