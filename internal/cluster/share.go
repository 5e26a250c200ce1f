package cluster

import (
	"context"
	"fmt"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
)

// ShareGroup sends one heartbeat or admin request to the coordinator of a share group.
func (gc GroupClient) ShareGroup(ctx context.Context, req share.Request) (share.Response, error) {
	return invokeCoordinator(ctx, gc.router, protocol.ShareGroup, req.Group, req)
}

// ShareFetch sends one fetch to the coordinator of a share group. If it succeeds, data has the batches of each partition.
func (gc GroupClient) ShareFetch(ctx context.Context, req share.FetchRequest) (resp share.FetchResponse, data [][]byte, err error) {
	t, err := gc.router.OffsetsTopic(ctx)
	if err != nil {
		return resp, nil, err
	}
	id := partition.ID{Topic: t.ID, Partition: group.PartitionOf(req.Group, len(t.Partitions))}
	st, err := gc.router.awaitLeader(ctx, id)
	if err != nil {
		return resp, nil, err
	}
	resp, data, err = invokeForData(ctx, gc.router, protocol.ShareFetch, st.Leader, req, gc.router.sameLeaderEpoch(id, st))
	if n := len(req.Partitions); err == nil && resp.Code == partition.OK && (len(resp.Partitions) != n || len(data) != n) {
		err = fmt.Errorf("samsa: broker %d answered %d partitions with %d", st.Leader, n, len(resp.Partitions))
	}
	return resp, data, err
}
