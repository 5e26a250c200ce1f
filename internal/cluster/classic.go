package cluster

import (
	"context"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
)

// ClassicGroup sends one request of Kafka's classic group protocol to the group's coordinator.
func (gc GroupClient) ClassicGroup(ctx context.Context, req classic.Request) (classic.Response, error) {
	return invokeCoordinator(ctx, gc.router, protocol.ClassicGroup, req.Group, req)
}

// AwaitCoordinator waits until a group has a coordinator. It lets a caller limit that wait
// separately from the wait for a response.
func (gc GroupClient) AwaitCoordinator(ctx context.Context, name string) error {
	t, err := gc.router.OffsetsTopic(ctx)
	if err == nil {
		_, err = gc.router.awaitLeader(ctx, partition.ID{Topic: t.ID, Partition: group.PartitionOf(name, len(t.Partitions))})
	}
	return err
}
