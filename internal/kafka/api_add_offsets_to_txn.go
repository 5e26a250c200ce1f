package kafka

import (
	"context"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// AddOffsetsToTxn, versions 0 to 4.
//
// Adds a group to a producer's transaction, and opens one if necessary. It requires OpTransact, and
// OpJoin on the group.

func (c *conn) handleAddOffsetsToTxn(ctx context.Context, req *kmsg.AddOffsetsToTxnRequest) kmsg.Response {
	resp := kmsg.NewPtrAddOffsetsToTxnResponse()
	if resp.ErrorCode = c.checkTransactionalCommitter(ctx, req.TransactionalID, req.Group); resp.ErrorCode == 0 {
		producer := txn.Identity{ID: req.ProducerID, Epoch: req.ProducerEpoch}
		resp.ErrorCode = c.listener.joinTransaction(ctx, req, req.TransactionalID, producer, []txn.Participant{{Group: req.Group}})
	}
	return resp
}

// checkTransactionalCommitter returns an error code unless the client may commit a group's offsets
// under a transactional ID.
func (c *conn) checkTransactionalCommitter(ctx context.Context, name, group string) int16 {
	switch code := c.checkTransactionalID(ctx, c.useOf(name)); {
	case code != 0:
		return code
	case c.authorize(onGroup(acl.Read, group)) != 0:
		return errcode.GroupAuthorizationFailed
	case cluster.ValidateGroupName(group) != nil:
		return errcode.InvalidGroupID
	}
	return 0
}
