package consume

import (
	"context"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// A Cluster gives a consumer access to metadata and brokers. Its methods must be safe for
// concurrent use and return soon after their context is done. Each call makes a single attempt,
// because the consumer retries by itself. An error means that no response was received.
type Cluster interface {
	// Topics returns the cached metadata of the named topics, in the same order, without blocking.
	// An unknown topic has zero partitions. The channel is closed when the metadata changes.
	Topics(names []string) ([]Topic, <-chan struct{})

	// Leaders returns the last known leaders of the partitions, in the same order, without
	// blocking. The channel is closed when the metadata changes.
	Leaders(ids []partition.ID) ([]Leader, <-chan struct{})

	// Read sends a fetch session request to a broker. The data result holds each partition's
	// batches, in response order. The consumer retains them and shares them with its caller, so
	// they must never be modified. If the response contains NotLeader, FencedEpoch or UnknownEpoch,
	// the Cluster refreshes its metadata by itself.
	Read(ctx context.Context, from partition.BrokerID, req partition.SessionRequest) (resp partition.SessionResponse, data [][]byte, err error)

	// EndSession asks a broker to close a fetch session, without waiting for a response.
	EndSession(at partition.BrokerID, session int64)

	// Info requests a partition's offsets from its leader.
	Info(ctx context.Context, from partition.BrokerID, req partition.InfoRequest) (partition.InfoResponse, error)

	// FindTime asks a partition's leader to look up a record by timestamp.
	FindTime(ctx context.Context, from partition.BrokerID, req partition.FindTimeRequest) (partition.FindTimeResponse, error)

	// Heartbeat sends a heartbeat to the group's coordinator.
	Heartbeat(ctx context.Context, req group.HeartbeatRequest) (group.HeartbeatResponse, error)
	// Commit sends an offset commit to the group's coordinator.
	Commit(ctx context.Context, req offsets.CommitRequest) (offsets.CommitResponse, error)
	// FetchOffsets requests committed offsets from the group's coordinator.
	FetchOffsets(ctx context.Context, req offsets.FetchRequest) (offsets.FetchResponse, error)
}

// A Topic is the topic metadata that a consumer needs.
type Topic struct {
	Name       string
	ID         partition.UUID
	Partitions int // 0 if the topic is unknown
}

// A Leader identifies a partition's leader and its epoch.
type Leader struct {
	Broker partition.BrokerID // NoBroker if there is no known leader
	Epoch  log.Epoch
}
