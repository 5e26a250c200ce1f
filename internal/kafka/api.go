package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// apis lists every request that the listener serves, in the order of the ApiVersions response.
// Clients do not send requests that are missing here, such as those for transactions. Each version
// range includes the lowest version that Kafka 4 supports, and those that older clients need.
//
// To add a request, write its handler in a file api_<request>.go, state at the top of that file which
// versions and behavior it implements, and add a row here. The handler must check the client's
// permissions itself.
var apis = []api{
	// Producers, consumers and connection setup.
	newAPI(0, 11, (*conn).handleProduce), // see minProduceVersion
	newAPI(4, 17, (*conn).handleFetch),
	newAPI(1, 6, (*conn).handleListOffsets),
	newAPI(0, 12, (*conn).handleMetadata),
	newAPI(2, 9, (*conn).handleOffsetCommit),
	newAPI(1, 9, (*conn).handleOffsetFetch),
	newAPI(0, 4, (*conn).handleFindCoordinator),
	newAPI(2, 7, (*conn).handleJoinGroup),
	newAPI(0, 4, (*conn).handleHeartbeat),
	newAPI(0, 4, (*conn).handleLeaveGroup),
	newAPI(0, 5, (*conn).handleSyncGroup),
	newAPI(0, 1, (*conn).handleConsumerGroupHeartbeat),
	newAPI(0, maxAPIVersionsVersion, (*conn).handleAPIVersions),
	newAPI(2, 7, (*conn).handleCreateTopics),
	newAPI(0, 4, (*conn).handleInitProducerID),
	newAPI(1, 1, (*conn).handleSASLHandshake),
	newAPI(0, 2, (*conn).handleSASLAuthenticate),

	// Admin clients and tools.
	newAPI(1, 6, (*conn).handleDeleteTopics),
	newAPI(0, 2, (*conn).handleDeleteRecords),
	newAPI(0, 3, (*conn).handleCreatePartitions),
	newAPI(2, 4, (*conn).handleOffsetForLeaderEpoch),
	newAPI(1, 4, (*conn).handleDescribeConfigs),
	newAPI(0, 2, (*conn).handleAlterConfigs),
	newAPI(0, 1, (*conn).handleIncrementalAlterConfigs),
	newAPI(0, 1, (*conn).handleDescribeCluster),
	newAPI(0, 4, (*conn).handleDescribeLogDirs),
	newAPI(0, 5, (*conn).handleListGroups),
	newAPI(0, 5, (*conn).handleDescribeGroups),
	newAPI(0, 2, (*conn).handleDeleteGroups),
	newAPI(0, 0, (*conn).handleOffsetDelete),
	newAPI(0, 1, (*conn).handleConsumerGroupDescribe),
	newAPI(0, 0, (*conn).handleDescribeTopicPartitions),

	// Cluster operations.
	newAPI(0, 2, (*conn).handleElectLeaders),
	newAPI(0, 1, (*conn).handleAlterPartitionAssignments),
	newAPI(0, 0, (*conn).handleListPartitionReassignments),
	newAPI(1, 2, (*conn).handleAlterReplicaLogDirs),
	newAPI(1, 3, (*conn).handleDescribeACLs),
	newAPI(1, 3, (*conn).handleCreateACLs),
	newAPI(1, 3, (*conn).handleDeleteACLs),
	newAPI(0, 1, (*conn).handleDescribeClientQuotas),
	newAPI(0, 1, (*conn).handleAlterClientQuotas),
	newAPI(0, 0, (*conn).handleDescribeUserSCRAMCredentials),
	newAPI(0, 0, (*conn).handleAlterUserSCRAMCredentials),
}

// An api describes one Kafka request: its key, its supported versions and its handler.
type api struct {
	key                    int16
	minVersion, maxVersion int16

	// handle returns the response, or nil if the client expects none. It reports failures as error
	// codes in the response, and need not set the response's version.
	handle func(*conn, context.Context, kmsg.Request) kmsg.Response
}

// newAPI returns a row of apis. The API key follows from the handler's request type.
func newAPI[Req kmsg.Request](minVersion, maxVersion int16, handle func(*conn, context.Context, Req) kmsg.Response) api {
	var zero Req // a nil pointer, on which kmsg's Key methods work
	return api{
		key:        zero.Key(),
		minVersion: minVersion,
		maxVersion: maxVersion,
		handle: func(c *conn, ctx context.Context, req kmsg.Request) kmsg.Response {
			return handle(c, ctx, req.(Req))
		},
	}
}

// findAPI returns the row of apis with the given key, or nil.
func findAPI(key int16) *api {
	for i := range apis {
		if apis[i].key == key {
			return &apis[i]
		}
	}
	return nil
}

// isSupported reports whether the listener serves that version of a request.
func isSupported(key, version int16) bool {
	if key == int16(kmsg.Produce) && version < minProduceVersion {
		return false
	}
	a := findAPI(key)
	return a != nil && version >= a.minVersion && version <= a.maxVersion
}

// advertisedAPIs returns the version ranges for the ApiVersions response. The listener computes them
// once, because a handler that referred to apis would cause an initialization cycle.
func advertisedAPIs(withSASL bool) []kmsg.ApiVersionsResponseApiKey {
	var keys []kmsg.ApiVersionsResponseApiKey
	for _, a := range apis {
		if !withSASL && (a.key == int16(kmsg.SASLHandshake) || a.key == int16(kmsg.SASLAuthenticate)) {
			continue
		}
		k := kmsg.NewApiVersionsResponseApiKey()
		k.ApiKey, k.MinVersion, k.MaxVersion = a.key, a.minVersion, a.maxVersion
		keys = append(keys, k)
	}
	return keys
}
