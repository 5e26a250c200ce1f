package kafka

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// InitProducerId, versions 0 to 5.
//
// Without a transactional ID, it gives an idempotent producer a new producer ID with epoch 0,
// and needs only an ACL to write to some topic (KIP-679). The epoch of such an ID is never bumped.
//
// With one, it makes the client the owner of that ID, aborts the previous owner's transaction, and
// requires OpTransact. From version 3 on, an owner that recovers from an error names its identity,
// and is fenced if another has come since (KIP-360).

// noProducer stands for a missing producer ID or epoch.
const noProducer = -1

func (c *conn) handleInitProducerID(ctx context.Context, req *kmsg.InitProducerIDRequest) kmsg.Response {
	resp := kmsg.NewPtrInitProducerIDResponse()
	if req.TransactionalID == nil && !c.policy.AllowsAny(c.caller, acl.Write, acl.Topic) && c.checkACL(onCluster(acl.IdempotentWrite)) != 0 {
		resp.ErrorCode, resp.ProducerEpoch = errcode.ClusterAuthorizationFailed, noProducer
		return resp
	}
	if req.TransactionalID == nil {
		resp.ProducerID = c.listener.currentMoment().newProducerID(c.listener.producerSerial.Add(1))
		return resp
	}
	producer, code := c.initTransactions(ctx, req)
	resp.ProducerID, resp.ProducerEpoch = producer.ID, producer.Epoch
	if resp.ErrorCode = code; code != 0 {
		resp.ProducerID, resp.ProducerEpoch = noProducer, noProducer
	}
	return resp
}

// initTransactions returns the client's identity as the owner of its transactional ID, or an error code.
func (c *conn) initTransactions(ctx context.Context, req *kmsg.InitProducerIDRequest) (txn.Identity, int16) {
	use := c.useOf(*req.TransactionalID)
	use.Init = true
	if code := c.checkTransactionalID(ctx, use); code != 0 {
		return txn.Identity{}, code
	}
	// Home names no broker, because the client outlives this listener's broker.
	init := txn.InitRequest{
		Name: *req.TransactionalID, TimeoutMs: req.TransactionTimeoutMillis,
		Client: fmt.Sprintf("Kafka client %.80q at %.50s", c.clientID, c.peer.Remote),
	}
	if txn.IsRandomName(init.Name) {
		init.Home = txn.Principals{User: txn.DigestOf(use.Principal)}.Home()
	}
	_, _ = rand.Read(init.Owner[:]) // all attempts share it, so that they raise the epoch only once
	switch {
	case req.Version < 3 || req.ProducerID == noProducer && req.ProducerEpoch == noProducer:
	case req.ProducerID == noProducer || req.ProducerEpoch == noProducer:
		return txn.Identity{}, errcode.InvalidRequest
	default:
		init.Previous = txn.Identity{ID: req.ProducerID, Epoch: req.ProducerEpoch}
	}
	var result txn.InitResponse
	code := c.listener.retryCoordinatorCall(ctx, func(ctx context.Context) (_ partition.Code, err error) {
		result, err = c.listener.router.Transactions().InitTransactions(ctx, init)
		return result.Code, err
	})
	if code == partition.Unsupported && c.listener.shouldWarn("transaction", c.clientID) {
		c.log(slog.LevelWarn, "transaction refused; upgrade all brokers", "error", result.Text)
	}
	return result.Producer, transactionError(req, code)
}
