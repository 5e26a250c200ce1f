package cluster

import (
	"context"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
)

// HoldCommits sends a [txn.HoldRequest] to the leader of id, a partition of the offsets topic, with the
// leader epoch of the router's view. It retries transient errors.
func (bc BackupClient) HoldCommits(ctx context.Context, id partition.ID, sender uint64, hold bool) (resp txn.HoldResponse, err error) {
	err = bc.router.askCoordinator(ctx, bc.router.onPartitionID(id), func(ctx context.Context) (partition.Code, error) {
		st, err := bc.router.awaitLeader(ctx, id)
		if err != nil {
			return partition.OK, err
		}
		req := txn.HoldRequest{Partition: id.Partition, Epoch: st.Epoch, Sender: sender, Hold: hold}
		resp, err = invoke(ctx, bc.router, protocol.HoldCommits, st.Leader, req, bc.router.sameLeaderEpoch(id, st))
		return resp.Code, err
	})
	return resp, err
}
