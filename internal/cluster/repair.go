package cluster

import (
	"context"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/repair"
)

// Repair sends a request to the sole replica of a partition, once. The broker may read its whole log
// before it responds.
func (bc BackupClient) Repair(ctx context.Context, req repair.Request, batches []byte) (resp repair.Response, err error) {
	st, ok := bc.router.routingState(req.ID)
	if !ok || st.Leader == partition.NoBroker {
		return resp, partition.NotAvailable
	}
	f := protocol.Repair.RequestFrame(req)
	f.Data = [][]byte{batches}
	if f, err = bc.router.call(ctx, st.Leader, f, bc.router.sameLeader(req.ID, st.Leader)); err != nil {
		return resp, err
	}
	if resp, err = protocol.Repair.DecodeResponse(f.Head); err == nil && resp.Code != partition.OK {
		err = responseError(resp.Code, resp.Text)
	}
	return resp, err
}
