package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// An offer is the range of versions of one request that a client may use.
type offer struct{ key, low, high int16 }

// offers are all requests that are served. Each range has the lowest version of Kafka 4, and those that
// older clients need. Clients do not ask for what is missing here, such as transactions.
var offers = []offer{
	{int16(kmsg.Produce), 0, 11}, // librdkafka compresses only if the range begins at 0 (KAFKA-18659)
	{int16(kmsg.Fetch), 4, 17},
	{int16(kmsg.ListOffsets), 1, 6},
	{int16(kmsg.Metadata), 0, 12},
	{int16(kmsg.OffsetCommit), 2, 9},
	{int16(kmsg.OffsetFetch), 1, 9},
	{int16(kmsg.FindCoordinator), 0, 4},
	{int16(kmsg.JoinGroup), 2, 7},
	{int16(kmsg.Heartbeat), 0, 4},
	{int16(kmsg.LeaveGroup), 0, 4},
	{int16(kmsg.SyncGroup), 0, 5},
	{int16(kmsg.ConsumerGroupHeartbeat), 0, 1},
	{int16(kmsg.ApiVersions), 0, 3},
	{int16(kmsg.CreateTopics), 2, 7},
	{int16(kmsg.InitProducerID), 0, 4},
	{int16(kmsg.SASLHandshake), 1, 1},
	{int16(kmsg.SASLAuthenticate), 0, 2},

	{int16(kmsg.DeleteTopics), 1, 6},
	{int16(kmsg.DeleteRecords), 0, 2},
	{int16(kmsg.CreatePartitions), 0, 3},
	{int16(kmsg.OffsetForLeaderEpoch), 2, 4},
	{int16(kmsg.DescribeConfigs), 1, 4},
	{int16(kmsg.AlterConfigs), 0, 2},
	{int16(kmsg.IncrementalAlterConfigs), 0, 1},
	{int16(kmsg.DescribeCluster), 0, 1},
	{int16(kmsg.DescribeLogDirs), 0, 4},
	{int16(kmsg.ListGroups), 0, 5},
	{int16(kmsg.DescribeGroups), 0, 5},
	{int16(kmsg.DeleteGroups), 0, 2},
	{int16(kmsg.OffsetDelete), 0, 0},
	{int16(kmsg.ConsumerGroupDescribe), 0, 1},
	{int16(kmsg.DescribeTopicPartitions), 0, 0},

	{int16(kmsg.ElectLeaders), 0, 2},
	{int16(kmsg.AlterPartitionAssignments), 0, 1},
	{int16(kmsg.ListPartitionReassignments), 0, 0},
	{int16(kmsg.AlterReplicaLogDirs), 1, 2},
	{int16(kmsg.DescribeACLs), 1, 3},
	{int16(kmsg.CreateACLs), 1, 3},
	{int16(kmsg.DeleteACLs), 1, 3},
	{int16(kmsg.DescribeClientQuotas), 0, 1},
	{int16(kmsg.AlterClientQuotas), 0, 1},
	{int16(kmsg.DescribeUserSCRAMCredentials), 0, 0},
	{int16(kmsg.AlterUserSCRAMCredentials), 0, 0},
}

// firstProduce is the lowest version of Produce that is served. Older ones have older record formats.
const firstProduce = 3

// offered reports whether a request of that version is served.
func offered(key, version int16) bool {
	i := slices.IndexFunc(offers, func(o offer) bool { return o.key == key })
	return i >= 0 && version >= offers[i].low && version <= offers[i].high && (key != int16(kmsg.Produce) || version >= firstProduce)
}

// versions answers which requests are served. It is the first request of nearly each client.
func (c *conn) versions() *kmsg.ApiVersionsResponse {
	a := kmsg.NewPtrApiVersionsResponse()
	for _, o := range offers {
		if c.l.offers(o.key) {
			k := kmsg.NewApiVersionsResponseApiKey()
			k.ApiKey, k.MinVersion, k.MaxVersion = o.key, o.low, o.high
			a.ApiKeys = append(a.ApiKeys, k)
		}
	}
	return a
}

// offers reports whether this listener serves a request at all.
func (l *Listener) offers(key int16) bool {
	sasl := key == int16(kmsg.SASLHandshake) || key == int16(kmsg.SASLAuthenticate)
	return !sasl || len(l.mechanisms()) > 0
}

// offeredHigh returns the newest version of a request that is served.
func offeredHigh(key kmsg.Key) int16 {
	i := slices.IndexFunc(offers, func(o offer) bool { return o.key == int16(key) })
	return offers[i].high
}
